//! Merges a message from another cluster into this cluster's copy of the namespace.
//!
//! The higher failover version decides the active cluster. Settings are merged one by one (see
//! [`super::settings`]), and so are Nexus endpoints. All clusters end with the same namespace,
//! whatever the order of the messages.

use namespaces_keys::AUTOMATIC_FAILOVER_KEY;
use proto_ids::{ClusterName, FailoverVersion, FormatLevel, NamespaceId, Timestamp};
use proto_messages::{
    temporal::{
        api::{
            enums::v1::{NamespaceState, ReplicationState},
            namespace::v1::{NamespaceConfig, NamespaceInfo},
            replication::v1::NamespaceReplicationConfig,
        },
        server::api::enums::v1::NamespaceOperation,
    },
    time,
};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use crate::{
    Fences, Pause,
    error::Refusal,
    namespace::Namespace,
    rules::{
        Authority, ProtectedChange, Topology, VERSION_MAX, authority::PROTECTED_KEYS,
        change::Stamp, endpoint, partial, replicas, settings, task_queue,
    },
    {SYSTEM_NAMESPACE, SYSTEM_NAMESPACE_ID},
};

/// The operation of a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Merge {
    /// A namespace this cluster has not.
    Create(Namespace),
    /// A newer state of one it has.
    Update(Namespace),
    /// Nothing: known already, or not for this cluster.
    Ignored,
}

/// The parts a message must have.
struct Message<'a> {
    id: NamespaceId,
    info: &'a NamespaceInfo,
    config: &'a NamespaceConfig,
    replication: &'a NamespaceReplicationConfig,
    task: &'a NamespaceTaskAttributes,
}

/// Decides about a message that `source` told; without one an operator vouches for it. `by_id` and `by_name` are
/// the namespaces that have its id and its name here. A cluster tells of namespaces that it shares, never of the server's own or of local ones.
pub fn merge(
    topology: &Topology,
    source: Option<&ClusterName>,
    by_id: Option<&Namespace>,
    by_name: Option<&Namespace>,
    task: &NamespaceTaskAttributes,
    stamp: Stamp,
) -> Result<Merge, Refusal> {
    let message = Message::read(task)?;
    if by_id.is_some_and(Namespace::is_deleted) {
        // It goes on without this cluster.
        return Ok(Merge::Ignored);
    }
    if by_id.is_none() && by_name.is_some() && !message.clusters().contains(&topology.current) {
        // Every cluster pulls every message, and other clusters may use the name independently.
        return Ok(Merge::Ignored);
    }
    let collides = by_id.is_some_and(|n| n.name.as_str() != message.info.name)
        || by_name.is_some_and(|n| n.id != message.id);
    if collides {
        return Err(Refusal::Collision {
            name: message.info.name.clone(),
            id: message.id.to_string(),
        });
    }
    message.check(topology)?;
    if by_id.is_some_and(|known| !known.is_global) {
        return Err(Refusal::Precondition(format!(
            "namespace {} is local in this cluster; changes from other clusters are rejected",
            message.info.name
        )));
    }
    let is_shared_with = |cluster: &ClusterName| match by_id {
        Some(known) => known.lives_in(cluster),
        None => message.clusters().contains(cluster),
    };
    if let Some(stranger) = source.filter(|s| !is_shared_with(s)) {
        // It was queued before its sender left the namespace.
        let is_obsolete = |known: &Namespace| {
            message.clusters().contains(stranger)
                && task.failover_version <= known.failover_version.get()
                && task.config_version < known.config_version
        };
        if by_id.is_some_and(is_obsolete) {
            return Ok(Merge::Ignored);
        }
        return Err(Refusal::NotShared {
            namespace: message.info.name.clone(),
            cluster: stranger.to_string(),
        });
    }
    let current = &topology.current;
    match (by_id, task.namespace_operation()) {
        (_, NamespaceOperation::Unspecified) => Err(Refusal::invalid(
            "Invalid namespace operation in replication task.",
        )),
        (None, _) => message.create(topology, source, stamp),
        // The namespace was fetched before the news of its registration came, which names this cluster.
        (Some(known), NamespaceOperation::Create)
            if known.is_partial() && message.clusters().contains(current) =>
        {
            Ok(Merge::Update(partial::without_mark(known, stamp)))
        }
        (Some(_), NamespaceOperation::Create) => Ok(Merge::Ignored),
        (Some(known), NamespaceOperation::Update) => message.update(topology, source, known, stamp),
    }
}

impl<'a> Message<'a> {
    fn read(task: &'a NamespaceTaskAttributes) -> Result<Self, Refusal> {
        let missing =
            |what| Refusal::Invalid(format!("{what} is not set on namespace replication task"));
        let info = task.info.as_ref().ok_or_else(|| missing("info"))?;
        if task.id.is_empty() {
            return Err(missing("id"));
        }
        if info.name.is_empty() {
            return Err(missing("name"));
        }
        let state = NamespaceState::try_from(info.state).unwrap_or_default();
        if !matches!(
            state,
            NamespaceState::Registered | NamespaceState::Deprecated
        ) {
            return Err(Refusal::invalid("Invalid namespace state attribute."));
        }
        Ok(Self {
            id: task.id.as_str().into(),
            info,
            config: task.config.as_ref().ok_or_else(|| missing("config"))?,
            replication: task
                .replication_config
                .as_ref()
                .ok_or_else(|| missing("replication config"))?,
            task,
        })
    }

    /// Whether it can be true at all, from any source.
    fn check(&self, topology: &Topology) -> Result<(), Refusal> {
        if self.info.name == SYSTEM_NAMESPACE || self.id.as_str() == SYSTEM_NAMESPACE_ID {
            return Err(Refusal::invalid("the system namespace is not replicated"));
        }
        for (what, version) in [
            ("failover version", self.task.failover_version),
            ("config version", self.task.config_version),
        ] {
            if !(0..=VERSION_MAX).contains(&version) {
                return Err(Refusal::Invalid(format!(
                    "{what} {version} of namespace {} is out of range",
                    self.info.name
                )));
            }
        }
        let active = ClusterName::from(self.replication.active_cluster_name.as_str());
        let owner = topology.cluster_of(FailoverVersion::new(self.task.failover_version));
        if topology.clusters.contains_key(&active) && owner != active {
            return Err(Refusal::Invalid(format!(
                "failover version {} of namespace {} belongs to {owner}, but the message names {active} as the active cluster",
                self.task.failover_version, self.info.name
            )));
        }
        Ok(())
    }

    fn clusters(&self) -> Vec<ClusterName> {
        let names = self.replication.clusters.iter();
        replicas::distinct(names.map(|c| ClusterName::from(c.cluster_name.as_str())))
    }

    fn create(
        &self,
        topology: &Topology,
        source: Option<&ClusterName>,
        stamp: Stamp,
    ) -> Result<Merge, Refusal> {
        let current = &topology.current;
        if !self.clusters().contains(current) {
            return Ok(Merge::Ignored);
        }
        let mut namespace = self.to_namespace(topology, source, None);
        endpoint::merge(&mut namespace, self.task.nexus_endpoints.as_ref())?;
        task_queue::merge_versioning(&mut namespace, self.task.task_queues.as_ref());
        namespace.receipts.merge(self.task.receipts.iter().cloned());
        self.merge_suspect_versions(&mut namespace);
        self.merge_rewind_version(&mut namespace, None);
        namespace.fences = Fences::merged(topology, None, &namespace, self.task);
        if self.task.namespace_operation() == NamespaceOperation::Update {
            Self::join_late(current, &mut namespace);
        }
        namespace.notification_version = stamp.notification_version;
        Ok(Merge::Create(namespace))
    }

    fn update(
        &self,
        topology: &Topology,
        source: Option<&ClusterName>,
        known: &Namespace,
        stamp: Stamp,
    ) -> Result<Merge, Refusal> {
        let current = &topology.current;
        let mut namespace = known.clone();
        if self.is_unconfirmed(topology, source, known) {
            // These never wait for a confirmation, and their merges lose nothing.
            self.merge_suspect_versions(&mut namespace);
            if let Some(told) = &self.task.nexus_endpoints {
                namespace.callback_keys.merge(&told.callback_keys);
            }
            return Ok(outcome(known, namespace, stamp));
        }
        if known.failover_version.get() < self.task.failover_version {
            self.apply_failover(&mut namespace);
            namespace.fences = Fences::merged(topology, Some(known), &namespace, self.task);
            namespace.failover_notification_version = stamp.notification_version;
            let was_writable = known.is_active_in(current) && !known.is_in_planned_handover();
            if was_writable && !namespace.is_active_in(current) {
                namespace.deposed_at = stamp.now;
            }
            // Temporal, whose messages have no task queues, never reports that it has sent every run.
            // Its operator vouches for this cluster by handing the namespace over.
            if self.task.task_queues.is_none()
                && source.is_some_and(|source| known.is_active_in(source))
                && namespace.is_active_in(current)
                && known.lacks_past_of.as_ref() == source
            {
                namespace.lacks_past_of = None;
            }
        }
        let remote = settings::Remote {
            source,
            namespace: &self.to_namespace(topology, source, Some(known)),
            has_task_queues: self.task.task_queues.is_some(),
            has_workflow_rules: self.task.workflow_rules.is_some(),
        };
        if known.is_active_in(current) && namespace.is_fenced(known.failover_version) {
            discard_unconfirmed(&mut namespace, &remote);
        }
        settings::merge(topology, &mut namespace, &remote);
        endpoint::merge(&mut namespace, self.task.nexus_endpoints.as_ref())?;
        task_queue::merge_versioning(&mut namespace, self.task.task_queues.as_ref());
        namespace.receipts.merge(self.task.receipts.iter().cloned());
        self.merge_suspect_versions(&mut namespace);
        self.merge_rewind_version(&mut namespace, Some(known));
        if namespace.lives_in(current) && !known.lives_in(current) {
            Self::join_late(current, &mut namespace);
        }
        partial::give_up_the_gone(&mut namespace, current);
        Ok(outcome(known, namespace, stamp))
    }

    /// Whether the message has changes that the cluster which took over had not confirmed. Their
    /// writer discards them when it learns of the takeover. If it has acknowledged them after all,
    /// it sends them again under the new version.
    fn is_unconfirmed(
        &self,
        topology: &Topology,
        source: Option<&ClusterName>,
        known: &Namespace,
    ) -> bool {
        let version = FailoverVersion::new(self.task.failover_version);
        let writer = topology.cluster_of(version);
        known.is_fenced(version)
            && source == Some(&writer)
            && Some(FormatLevel::V7) <= topology.format_level(&writer)
    }

    /// Ignores clusters that do not have the namespace, and versions that it has not reached.
    fn merge_suspect_versions(&self, namespace: &mut Namespace) {
        for cluster in &namespace.clusters {
            if let Some(version) = self.task.suspect_versions.get(cluster.as_str()) {
                let version = FailoverVersion::new(self.task.failover_version.min(*version));
                namespace.suspect_versions.raise(cluster, version);
            }
        }
    }

    /// Temporal and releases before 0.5.0 do not report it, so each of their failovers counts as forced.
    fn merge_rewind_version(&self, namespace: &mut Namespace, known: Option<&Namespace>) {
        let sent = FailoverVersion::new(self.task.failover_version);
        let has_failed_over = match known {
            Some(known) => known.failover_version < sent,
            None => !self.task.failover_history.is_empty(),
        };
        let version = match self.task.rewind_version {
            Some(version) => FailoverVersion::new(version).min(sent),
            None if has_failed_over => sent,
            None => return,
        };
        namespace.rewind_version = namespace.rewind_version.max(version);
    }

    /// Marks a standby as partial. The caller of [`merge`] marks an active cluster.
    fn join_late(current: &ClusterName, namespace: &mut Namespace) {
        let is_standby = !namespace.is_active_in(current);
        namespace.lacks_past_of = is_standby.then(|| namespace.active_cluster.clone());
    }

    /// Returns the authority of the sender. A Meridian cluster whose release is unknown counts as
    /// current, because a standby that ignored its `sync` or its policy would be unsafe.
    fn authority(&self, topology: &Topology, source: Option<&ClusterName>) -> Authority {
        let release = source.and_then(|name| topology.clusters.get(name)?.release.as_ref());
        // Temporal sends no task queues. The stored release lags an upgrade, but only 0.5.0 and later
        // send a rewind version.
        let is_outdated = self.task.task_queues.is_none()
            || release.is_some_and(|release| release.format_level < FormatLevel::V5);
        if is_outdated && self.task.rewind_version.is_none() {
            Authority::PeerWithoutSync
        } else if release.is_some_and(|release| release.format_level < FormatLevel::V6) {
            Authority::PeerWithoutBackups
        } else {
            Authority::Peer
        }
    }

    /// Returns the sender's settings and active cluster. A key that the sender may not change keeps
    /// its `known` value, because a refusal would also drop the rest of the message.
    fn to_namespace(
        &self,
        topology: &Topology,
        source: Option<&ClusterName>,
        known: Option<&Namespace>,
    ) -> Namespace {
        let mut namespace = Namespace::default();
        namespace.set_info(self.info.clone());
        namespace.id = self.id.clone();
        namespace.set_config(self.config.clone());
        namespace.clusters = self.clusters();
        if let Some(queues) = &self.task.task_queues {
            namespace.task_queues = task_queue::from_message(queues.clone());
        }
        if let Some(told) = &self.task.workflow_rules {
            namespace.workflow_rules = told.rules.clone();
        }
        namespace.config_version = self.task.config_version;
        namespace.is_global = true;
        self.apply_failover(&mut namespace);
        settings::accept_stamps(topology, &mut namespace, self.task.setting_stamps.as_ref());
        let authority = self.authority(topology, source);
        for key in PROTECTED_KEYS {
            if !authority.allows(ProtectedChange::Key(key)) {
                settings::copy_data(key, known, &mut namespace);
            }
        }
        namespace
    }

    fn apply_failover(&self, namespace: &mut Namespace) {
        namespace.active_cluster = self.replication.active_cluster_name.as_str().into();
        // Only Temporal reports a handover. It has no deadline, so it counts as overdue.
        if self.replication.state() != ReplicationState::Handover {
            namespace.pause = Pause::None;
        } else if !namespace.pause.is_on() {
            namespace.pause = Pause::Handover {
                until: Timestamp::ZERO,
            };
        }
        namespace.failover_version = FailoverVersion::new(self.task.failover_version);
        namespace.failover_history = self
            .task
            .failover_history
            .iter()
            .map(|f| {
                let at = f
                    .failover_time
                    .as_ref()
                    .map(time::from_proto)
                    .unwrap_or_default();
                (at, FailoverVersion::new(f.failover_version))
            })
            .collect();
    }
}

fn outcome(known: &Namespace, mut merged: Namespace, stamp: Stamp) -> Merge {
    if merged == *known {
        return Merge::Ignored;
    }
    merged.notification_version = stamp.notification_version;
    Merge::Update(merged)
}

/// Drops whatever a client can have changed in a deposed cluster. The merge that follows restores
/// everything that was confirmed, because the cluster that took over has it.
fn discard_unconfirmed(namespace: &mut Namespace, remote: &settings::Remote<'_>) {
    let own = namespace.clone();
    settings::replace(namespace, remote.namespace);
    // A change of this policy is acknowledged through the witness, without a confirmation.
    settings::copy_data(AUTOMATIC_FAILOVER_KEY, Some(&own), namespace);
    namespace.nexus_endpoints.clear();
    namespace.deployments = Default::default();
    namespace.receipts = Default::default();
}

#[cfg(test)]
mod tests;
