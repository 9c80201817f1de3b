//! What the standing verification reads from a shard's memory.

use cluster_shard_state::{LogPage, LogPosition, LogRead, RunCount};
use proto_ids::{ClusterName, NamespaceId};

use crate::shard::Shard;

impl Shard {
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

    /// A random id that changes whenever the shard may have lost runs. Other clusters compare the
    /// shard's runs again when it changes.
    pub fn instance_id(&self) -> u64 {
        self.0.changes.instance_id(&self.0.host.deps.env.random)
    }

    /// Changes [`Self::instance_id`]. Call it after removing a run that other clusters keep.
    pub fn renew_instance_id(&self) {
        let random = &self.0.host.deps.env.random;
        self.0.changes.renew_instance_id(random);
    }
}
