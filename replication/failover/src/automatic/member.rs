//! A namespace with automatic failover, in the terms of the rules.

use std::{sync::Arc, time::Duration};

use namespaces::{Clusters, Namespace, Policy, SyncPhase};
use proto_failover::meridian::failover::v1::ServingReport;
use proto_ids::{ClusterName, Timestamp};
use replication_witness_rules::{Fitness, Mode, Row};

use crate::durability;

/// A namespace whose synchronous pair includes this cluster, at one time.
#[derive(Clone)]
pub(crate) struct Member {
    pub namespace: Arc<Namespace>,
    pub policy: Policy,
    pub here: ClusterName,
    pub peer: ClusterName,
    /// `None` if the peer is not in the cluster directory.
    pub peer_database: Option<String>,
    pub phase: SyncPhase,
    next_version: i64,
    now: Timestamp,
}

impl Member {
    pub fn of(clusters: &Clusters, namespace: &Arc<Namespace>, now: Timestamp) -> Option<Self> {
        let policy = namespace.automatic_policy()?;
        let here = clusters.current_name();
        let peer = namespace.synchronous_peer(&here)?;
        let next = (clusters.topology()).next_version(&here, namespace.failover_version);
        // A replaced database ends the guarantee before the stored phase shows it.
        let is_intact = if namespace.is_active_in(&here) {
            durability::is_verified(clusters, namespace)
        } else {
            durability::is_intact(clusters, namespace)
        };
        Some(Self {
            namespace: namespace.clone(),
            policy,
            here,
            peer: peer.clone(),
            peer_database: clusters
                .get(peer)
                .map(|known| known.database_id().to_owned()),
            phase: match namespace.synchronous()?.phase {
                SyncPhase::Guaranteed if !is_intact => SyncPhase::Enforced,
                phase => phase,
            },
            next_version: next.ok()?.get(),
            now,
        })
    }

    pub fn is_active(&self) -> bool {
        self.namespace.is_active_in(&self.here)
    }

    pub fn standby(&self) -> &ClusterName {
        if self.is_active() {
            &self.peer
        } else {
            &self.here
        }
    }

    pub fn row(&self) -> Row<'_> {
        Row {
            here: self.here.as_str(),
            peer: self.peer.as_str(),
            is_active: self.is_active(),
            version: self.namespace.failover_version.get(),
            next_version: self.next_version,
            phase: self.phase,
            epoch: self.namespace.sync_epoch(),
            policy: self.namespace.stored_policy().unwrap_or_default(),
            mode: self.mode(),
            may_continue_alone: !self.policy.waits,
            is_cooling_down: self.cooldown().is_some(),
            is_paused: self.namespace.pause.is_on(),
        }
    }

    /// Returns how well this cluster can run the namespace, given the report of its probe.
    pub fn fitness(&self, serving: &ServingReport) -> Fitness {
        if self.namespace.is_held_since_restore() || cluster_probe::outage(serving).is_some() {
            Fitness::Down
        } else if cluster_probe::failure(serving).is_some() {
            Fitness::Degraded
        } else {
            Fitness::Healthy
        }
    }

    /// Returns the end of a suspension.
    pub fn suspended_until(&self) -> Option<Timestamp> {
        let from = Timestamp::from_nanos(self.policy.from.saturating_mul(1_000_000_000));
        (self.now < from).then_some(from)
    }

    /// Returns how long the last forced failover still prevents an automatic one.
    pub fn cooldown(&self) -> Option<Duration> {
        self.namespace.automatic_cooldown(self.now)
    }

    fn mode(&self) -> Mode {
        if self.suspended_until().is_some() {
            Mode::Suspended
        } else if self.policy.observes {
            Mode::Observing
        } else {
            Mode::Acting
        }
    }
}
