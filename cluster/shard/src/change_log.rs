//! What the standing verification reads from a shard's memory.

use cluster_shard_state::{LogPage, LogPosition, LogRead, RunCount};
use proto_ids::{ClusterName, NamespaceId};

use crate::shard::Shard;

/// An operation that may remove a run, or a part of it, that other clusters keep.
///
/// If it fails or is cancelled, the run may be gone while the instance id is unchanged. The shard's
/// next owner therefore inherits no instance id, unless every removal has finished.
#[must_use]
pub struct RunRemoval<'a>(&'a Shard);

impl RunRemoval<'_> {
    /// Ends a removal that made the shard lose something. Changes [`Shard::instance_id`].
    pub fn finish_with_loss(self) {
        self.0.0.changes.renew_instance_id();
        self.finish_without_loss();
    }

    /// Ends a removal that removed nothing that other clusters keep.
    pub fn finish_without_loss(self) {
        self.0.0.changes.finish_removal();
    }
}

impl Shard {
    /// Whether the shard is being released or is lost. Its logs may then belong to the next owner.
    pub fn is_closed(&self) -> bool {
        self.check().is_err()
    }

    /// Reads the log of runs that must be compared with `cluster`. The first call starts the log.
    pub fn read_change_log(&self, cluster: &ClusterName, read: &LogRead) -> LogPage {
        let random = &self.0.host.deps.env.random;
        self.0.changes.read_log(cluster, read, random)
    }

    /// Starts a watch for [`Self::changed_runs`] that already holds the namespace's changes after
    /// a position in the log for `cluster`. Returns the number of changed runs, and by how much the
    /// number of runs changed.
    ///
    /// Returns `None`, and starts no watch, if the log does not have all of those changes.
    pub fn watch_from_change_log(
        &self,
        namespace_id: &NamespaceId,
        watch: &str,
        cluster: &ClusterName,
        after: LogPosition,
    ) -> Option<(usize, RunCount)> {
        let changes = &self.0.changes;
        changes.watch_from_log(namespace_id, watch, cluster, after)
    }

    /// A random id that changes with each owner, and whenever the shard may have lost runs.
    pub fn instance_id(&self) -> u64 {
        self.instance_ids().0
    }

    /// Returns [`Self::instance_id`], and the earlier ids since which the shard has lost no run.
    /// A cluster that knows none of these ids compares the shard's runs again.
    pub fn instance_ids(&self) -> (u64, Vec<u64>) {
        self.0.changes.instance_ids(&self.0.host.deps.env.random)
    }

    /// Call it before a write that may remove what other clusters keep.
    pub fn begin_removal(&self) -> RunRemoval<'_> {
        self.0.changes.begin_removal();
        RunRemoval(self)
    }
}
