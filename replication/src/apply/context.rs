//! The dependencies of the applying side, and the context in which it applies one task.

use std::sync::Arc;

use cluster_audit::AuditLog;
use cluster_core::EventBatch;
use cluster_runtime::SharedClock;
use cluster_shard::{Shard, Shards};
use namespaces::rules::same_cluster;
use namespaces::{Clusters, Namespace, Registry};
use proto_ids::{ClusterName, EventId, FailoverVersion, FormatLevel, RunKey};
use replication_ndc::Missing;
use replication_peer::{
    dropped_fields::DroppedFields, ledger::LedgerStore, remotes::Remotes, replaced::ReplacedCopies,
};
use tonic::{Code, Status};

use super::repair::RepairLimiter;
use crate::namespaces::Refresher;

/// The dependencies of the applying side.
#[derive(Clone)]
pub struct ApplyDeps {
    /// The shards of this process.
    pub shards: Shards,
    /// Namespaces.
    pub registry: Registry,
    /// The cluster directory.
    pub clusters: Clusters,
    /// Clients of remote clusters.
    pub remotes: Remotes,
    /// Fetches namespaces that are not known or old.
    pub refresher: Refresher,
    /// The time.
    pub clock: SharedClock,
    /// Where repairs are recorded.
    pub audit: AuditLog,
    /// The copies that repairs replaced.
    pub replaced: ReplacedCopies,
    /// Receives the dispositions of late writes.
    pub ledger: LedgerStore,
    /// Reports the unknown fields of received events.
    pub dropped_fields: DroppedFields,
    /// Limits and counts repairs.
    pub repairs: Arc<RepairLimiter>,
}

/// Applies tasks of other clusters. Cheap to clone.
#[derive(Clone)]
pub struct Applier(pub(super) Arc<ApplyDeps>);

/// The effects of a task so far.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Events written.
    pub(super) events: usize,
    /// Whether the run was missing when the task arrived.
    pub(super) creates_run: bool,
    /// Whether this cluster had deleted that run, and has to resend it to an older peer.
    pub(super) resends_run: bool,
    /// The run was deleted here, so the ledger may list events as discarded that the task brings back.
    pub(super) has_discarded: bool,
    /// The gap pulled last; the same gap again means that pulling does not close it.
    pub(super) gap: Option<Missing>,
    /// Set if the task failed because its events contradict the local copy.
    pub(super) mismatch: Option<Box<Mismatch>>,
    /// Whether a comparison of both copies has shown that the task's digests are outdated.
    pub(super) ignores_digests: bool,
    /// The content keys of the buffered events that were forwarded for reapplication.
    pub(super) forwarded: Vec<i64>,
}

/// Replicated events that contradict the local copy of their run, or their own digest.
#[derive(Debug)]
pub(super) struct Mismatch {
    pub(super) source: ClusterName,
    pub(super) key: RunKey,
    /// The difference is at or before this event.
    pub(super) event_id: EventId,
    pub(super) batches: Vec<EventBatch>,
}

/// The target of an incoming task: the shard and the namespace it is applied to.
pub(crate) struct ApplyTarget {
    pub(super) source: ClusterName,
    pub(super) namespace: Arc<Namespace>,
    pub(super) shard: Shard,
}

impl ApplyTarget {
    /// Whether a fetch failed because the source no longer has the task's branch: after it sent the
    /// task, its database went back in time, or it replaced the copy that it wrote afterwards.
    pub(super) fn source_lost_branch(&self, error: &Status) -> bool {
        error.code() == Code::InvalidArgument
            && self.namespace.suspect_versions.includes(&self.source)
    }
}

/// The local cluster, as the rules see it.
pub(crate) struct LocalCluster {
    pub(super) name: ClusterName,
    pub(super) initial_version: i64,
    pub(super) increment: i64,
    pub(super) format_level: FormatLevel,
    pub(super) clusters: Clusters,
}

impl LocalCluster {
    /// Whether a version is one of this cluster's own.
    pub(super) fn wrote(&self, version: FailoverVersion) -> bool {
        version.get() != 0 && same_cluster(version, self.initial_version.into(), self.increment)
    }

    /// Whether `name` is another cluster that runs Meridian.
    pub(super) fn is_meridian_peer(&self, name: &ClusterName) -> bool {
        let known = self.clusters.get(name);
        *name != self.name && known.is_some_and(|peer| peer.release.is_some())
    }
}

/// What happens to the task after its mismatch is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resolution {
    /// The local copy has changed. Apply the task again.
    Retry,
    /// Both copies agree with the events, so the task's digest is outdated. Apply the task again
    /// and compare only its events.
    RetryWithoutDigests,
    /// The events are not part of the winning copy, and whatever must survive is reapplied.
    Discard,
}
