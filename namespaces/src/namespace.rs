//! A namespace as the running server sees it.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use cluster_deployments::Deployments;
use proto_ids::{ClusterName, FailoverVersion, NamespaceId, NamespaceName, Timestamp};
use proto_messages::{
    attributes::Aliases,
    meridian::record::v1::{KeptEndpoint, SettingStamps},
    temporal::api::{
        enums::v1::NamespaceState, namespace::v1::BadBinaryInfo, rules::v1::WorkflowRule,
        taskqueue::v1::TaskQueueConfig,
    },
    temporal::server::api::taskqueue::v1::TaskQueueUserData,
};

use crate::{
    CallbackKeys, DeploymentRecords, Fences, NamespaceCopy, Pause, Receipts, SuspectVersions,
    rules::{ReplicatedDeletion, ShadowedEndpoints},
};

/// A namespace. Its version numbers order changes: `config_version` rises with settings,
/// `failover_version` with the active cluster, `notification_version` with every write of the row.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Namespace {
    /// Its id, for ever.
    pub id: NamespaceId,
    /// Its name.
    pub name: NamespaceName,
    /// The public `NamespaceState`'s number.
    pub state: i32,
    /// Its description.
    pub description: String,
    /// Whom to ask.
    pub owner_email: String,
    /// Free text by key.
    pub data: HashMap<String, String>,
    /// How long closed runs are kept.
    pub retention: Duration,
    /// Whether and where closed runs are archived.
    pub archival: Archival,
    /// Worker binaries whose workflow tasks are refused, by checksum.
    pub bad_binaries: HashMap<String, BadBinaryInfo>,
    /// The names of its custom search attributes.
    pub custom_search_attribute_aliases: Aliases,
    /// Whether it can be replicated; local ones stay at failover version 0.
    pub is_global: bool,
    /// Where it may be written.
    pub active_cluster: ClusterName,
    /// Where it lives.
    pub clusters: Vec<ClusterName>,
    /// The version of events written now.
    pub failover_version: FailoverVersion,
    /// Rises with settings and the cluster list.
    pub config_version: i64,
    /// The `notification_version` of the last failover.
    pub failover_notification_version: i64,
    /// The counter's value when the row was written last.
    pub notification_version: i64,
    /// Why its writes are paused in this cluster. Not replicated.
    pub pause: Pause,
    /// The failover versions that its clusters may have used twice.
    pub suspect_versions: SuspectVersions,
    /// The highest failover version that was reached without a handover; 0 for none. Workers may have
    /// cached lost events of the runs that began under a lower version. The higher value wins a merge.
    pub rewind_version: FailoverVersion,
    /// The failover versions that ended with a takeover without loss.
    pub fences: Fences,
    /// The latest calls of gateways that have changed this record.
    pub receipts: Receipts,
    /// The last failovers, oldest first.
    pub failover_history: Vec<(Timestamp, FailoverVersion)>,
    /// The configuration of its task queues, of those that have one.
    pub task_queues: TaskQueueConfigs,
    /// By the name of a task queue, what a Temporal Server has told of it beside its configuration: the versions of its workers.
    /// Deployments are imported from it, and it is kept unchanged for the Temporal Servers of the namespace.
    pub worker_versioning: BTreeMap<String, TaskQueueUserData>,
    /// Its Worker Deployments.
    pub deployments: Deployments,
    /// Where this cluster stores them.
    pub deployment_records: DeploymentRecords,
    /// Its workflow rules, oldest first.
    pub workflow_rules: Vec<WorkflowRule>,
    /// The Nexus endpoints that it keeps, and tombstones of those that have left, by id; see [`crate::rules::Endpoints`].
    pub nexus_endpoints: BTreeMap<String, KeptEndpoint>,
    /// Those of its endpoints that yield to other endpoints in this cluster. Not replicated.
    pub shadowed_endpoints: ShadowedEndpoints,
    /// The keys that sign the callback tokens of its Nexus operations.
    pub callback_keys: CallbackKeys,
    /// Set when an operator deleted it: everything that it holds has to go, and then the record itself.
    pub deletion: Option<Deletion>,
    /// The cluster that was active when this one got the namespace late, until this one is found to have what was there
    /// before. A matter of this cluster alone: it has to know it when the other one is gone.
    pub lacks_past_of: Option<ClusterName>,
    /// The last change of each setting. `None` for a local namespace and below format level 3.
    pub setting_stamps: Option<SettingStamps>,
    /// When this cluster last learned that another one had taken over without a handover. Until then
    /// it may have acknowledged writes. Not replicated.
    pub deposed_at: Timestamp,
    /// The deletions that other clusters must apply. A deleted namespace has its own. The system
    /// namespace has those of the namespaces whose records were removed last.
    pub replicated_deletions: Vec<ReplicatedDeletion>,
    /// Set if a restore or a rehearsal has created it. Not replicated.
    pub copy: Option<NamespaceCopy>,
}

/// Configurations by the name of the task queue and the number of its type.
pub type TaskQueueConfigs = BTreeMap<(String, i32), TaskQueueConfig>;

/// How far the deletion of a namespace is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deletion {
    /// When it was asked for.
    pub since: Timestamp,
    /// How long the record stays when everything else has gone.
    pub delay: Duration,
    /// When everything else had gone; zero before.
    pub wiped: Timestamp,
}

/// Archival settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Archival {
    /// The public `ArchivalState`'s number, for histories.
    pub history_state: i32,
    /// Where histories go.
    pub history_uri: String,
    /// The public `ArchivalState`'s number, for visibility.
    pub visibility_state: i32,
    /// Where visibility goes.
    pub visibility_uri: String,
}

impl Namespace {
    /// Whether the cluster may write to it. A local namespace is active wherever it is.
    pub fn is_active_in(&self, cluster: &ClusterName) -> bool {
        !self.is_global || self.active_cluster == *cluster
    }

    /// The configuration of a task queue, if it has one.
    pub fn task_queue_config(&self, name: &str, kind: i32) -> Option<&TaskQueueConfig> {
        if self.task_queues.is_empty() {
            return None;
        }
        self.task_queues.get(&(name.to_owned(), kind))
    }

    /// The workflow rule with this id.
    pub fn workflow_rule(&self, id: &str) -> Option<&WorkflowRule> {
        let mut rules = self.workflow_rules.iter();
        rules.find(|rule| rule.spec.as_ref().is_some_and(|spec| spec.id == id))
    }

    /// Whether other clusters have a copy.
    pub fn is_replicated(&self) -> bool {
        self.is_global && self.clusters.len() > 1
    }

    /// Whether the cluster is one of its clusters.
    pub fn lives_in(&self, cluster: &ClusterName) -> bool {
        self.clusters.contains(cluster)
    }

    /// Whether it is held because this cluster's database was put back from a copy: until a failover has raised its
    /// version, nothing is written here.
    pub fn is_held_since_restore(&self) -> bool {
        matches!(self.pause, Pause::Rollback { .. })
    }

    /// Whether it is active in this cluster, `here`, and paused because of a database rollback.
    pub fn is_paused_in(&self, here: &ClusterName) -> bool {
        self.is_held_since_restore() && self.is_active_in(here) && !self.is_deleted()
    }

    /// Whether a failover has made it writable in this cluster since the last database rollback.
    pub(crate) fn is_resumed_in(&self, here: &ClusterName) -> bool {
        self.is_shared_by(here)
            && self.is_active_in(here)
            && !self.is_held_since_restore()
            && (self.suspect_versions).ends_before(here, self.failover_version)
    }

    /// Whether the cluster and at least one other have a copy of it, and it is not deleted.
    pub fn is_shared_by(&self, cluster: &ClusterName) -> bool {
        self.is_replicated() && !self.is_deleted() && self.lives_in(cluster)
    }

    /// Whether writes are paused for a planned failover, which drains replication. The pause after
    /// a restore or rollback does not.
    pub fn is_in_planned_handover(&self) -> bool {
        matches!(self.pause, Pause::Handover { .. })
    }

    /// Whether this cluster may lack runs from before it had the namespace.
    pub fn is_partial(&self) -> bool {
        self.lacks_past_of.is_some()
    }

    /// Whether this cluster, `here`, may clear the partial mark of a `peer` that has all its runs.
    /// A partial active cluster may do so for the peer it awaits, or each would wait for the other.
    pub fn can_vouch_for(&self, here: &ClusterName, peer: &ClusterName) -> bool {
        let awaited = self.lacks_past_of.as_ref();
        awaited.is_none_or(|awaited| awaited == peer && self.is_active_in(here))
    }

    /// Returns the time of the last failover without a handover, if the history still has it.
    pub fn last_forced_failover(&self) -> Option<Timestamp> {
        let mut history = self.failover_history.iter();
        let (at, _) = history.find(|(_, version)| *version == self.rewind_version)?;
        Some(*at)
    }

    /// Whether it has been deleted.
    pub fn is_deleted(&self) -> bool {
        self.state == NamespaceState::Deleted as i32
    }

    /// Its state, as the public API names it.
    pub fn api_state(&self) -> NamespaceState {
        NamespaceState::try_from(self.state).unwrap_or_default()
    }
}
