//! Replicates the deletion of a global namespace from its active cluster to its standbys.
//!
//! Each cluster that applies a deletion publishes it again. Its queue therefore has the deletion
//! before any message about a new namespace of the same name, whichever queue a peer reads first.
//! A tombstone in the system namespace's record keeps late messages from creating the namespace
//! again.

use std::time::Duration;

use prost::Message;
use proto_ids::{ClusterName, NamespaceName, Timestamp};
use proto_messages::temporal::{
    api::{
        enums::v1::NamespaceState,
        namespace::v1::NamespaceInfo,
        replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    },
    server::api::enums::v1::NamespaceOperation,
};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use crate::{
    error::Refusal,
    namespace::Namespace,
    rules::{Change, Stamp, Topology, VERSION_MAX, delete::mark_deleted, settings},
};

/// The number of removed namespaces whose tombstones are kept.
const TOMBSTONES_MAX: usize = 1_000;

/// The deletion of a global namespace by its active cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ReplicatedDeletion {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, repeated, tag = "3")]
    clusters: Vec<String>,
    #[prost(int64, tag = "4")]
    failover_version: i64,
    /// Nanoseconds since the epoch, by the clock of the active cluster.
    #[prost(int64, tag = "5")]
    deleted_at: i64,
}

impl ReplicatedDeletion {
    pub(super) fn of(namespace: &Namespace, deleted_at: Timestamp) -> Self {
        Self {
            id: namespace.id.to_string(),
            name: namespace.name.to_string(),
            clusters: namespace.clusters.iter().map(ToString::to_string).collect(),
            failover_version: namespace.failover_version.get(),
            deleted_at: deleted_at.nanos(),
        }
    }

    /// Returns the write of the deleted namespace, which from format level 3 publishes the deletion.
    pub(super) fn announce(self, topology: &Topology, mut deleted: Namespace) -> Change {
        let is_published = settings::stores_stamps(topology);
        if is_published {
            deleted.replicated_deletions = vec![self];
        }
        Change {
            namespace: deleted,
            publish: is_published.then_some(NamespaceOperation::Update),
        }
    }

    /// Returns true if the namespace was replicated to `cluster`.
    pub(crate) fn concerns(&self, cluster: &ClusterName) -> bool {
        self.clusters.iter().any(|name| name == cluster.as_str())
    }

    pub(crate) fn to_message(&self) -> NamespaceTaskAttributes {
        let clusters = self.clusters.iter().map(|name| ClusterReplicationConfig {
            cluster_name: name.clone(),
            ..Default::default()
        });
        NamespaceTaskAttributes {
            namespace_operation: NamespaceOperation::Update as i32,
            id: self.id.clone(),
            info: Some(NamespaceInfo {
                id: self.id.clone(),
                name: self.name.clone(),
                state: NamespaceState::Deleted as i32,
                ..Default::default()
            }),
            replication_config: Some(NamespaceReplicationConfig {
                clusters: clusters.collect(),
                ..Default::default()
            }),
            failover_version: self.failover_version,
            deleted_at: Some(self.deleted_at),
            ..Default::default()
        }
    }
}

/// Applies another cluster's deletion to `known`, which gets the name `name`. A message without a
/// `source` is replayed by an operator.
///
/// Returns `None` if the namespace stays: it has failed over since, or this cluster has left it.
///
/// # Errors
///
/// Fails if this cluster may have acknowledged writes after the deletion, unless an operator replays
/// the message. The clocks only decide whether the operator is asked.
pub(crate) fn merge_deletion(
    topology: &Topology,
    source: Option<&ClusterName>,
    known: &Namespace,
    task: &NamespaceTaskAttributes,
    name: NamespaceName,
    stamp: Stamp,
) -> Result<Option<Change>, Refusal> {
    let here = &topology.current;
    if !known.is_global || !(0..=VERSION_MAX).contains(&task.failover_version) {
        let text = format!("invalid deletion of namespace {}", known.name);
        return Err(Refusal::Invalid(text));
    }
    let mut clusters = task.replication_config.iter().flat_map(|c| &c.clusters);
    let is_addressed = clusters.any(|cluster| cluster.cluster_name == here.as_str());
    let is_outdated = task.failover_version < known.failover_version.get();
    if known.deletion.is_some() || !is_addressed || !known.lives_in(here) || is_outdated {
        return Ok(None);
    }
    if let Some(stranger) = source.filter(|source| !known.lives_in(source)) {
        return Err(Refusal::NotShared {
            namespace: known.name.to_string(),
            cluster: stranger.to_string(),
        });
    }
    let deleted_at = Timestamp::from_nanos(task.deleted_at.unwrap_or_default());
    let is_writable = known.is_active_in(here) && !known.is_in_planned_handover();
    if source.is_some() && (is_writable || deleted_at < known.deposed_at) {
        return Err(Refusal::Precondition(format!(
            "namespace {} was deleted in another cluster while it was still active in cluster \
             {here}, which may have the only copy of some workflows. Save what you need, then run \
             `meridian dlq replay --kind namespace` to delete it in {here}",
            known.name
        )));
    }
    let deletion = ReplicatedDeletion {
        failover_version: task.failover_version,
        ..ReplicatedDeletion::of(known, deleted_at)
    };
    let deleted = mark_deleted(known, name, Duration::ZERO, stamp);
    Ok(Some(deletion.announce(topology, deleted)))
}

/// Returns the system namespace with the tombstone of `gone`, or `None` if it has the tombstone.
pub(crate) fn remember_deletions(
    system: &Namespace,
    gone: &Namespace,
    stamp: Stamp,
) -> Option<Change> {
    let deletion = gone.replicated_deletions.first()?;
    if system.replicated_deletions.contains(deletion) {
        return None;
    }
    let mut after = system.clone();
    let tombstones = &mut after.replicated_deletions;
    tombstones.push(deletion.clone());
    tombstones.drain(..tombstones.len().saturating_sub(TOMBSTONES_MAX));
    after.notification_version = stamp.notification_version;
    Some(Change::of(Some(system), after))
}

/// Returns true if a tombstone covers the message. It does not cover a later failover, after which
/// the namespace continues in another cluster.
pub(crate) fn is_obsolete(system: &Namespace, task: &NamespaceTaskAttributes) -> bool {
    let mut tombstones = system.replicated_deletions.iter();
    tombstones.any(|gone| gone.id == task.id && task.failover_version <= gone.failover_version)
}
