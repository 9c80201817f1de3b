//! A namespace with automatic failover, in the terms of the rules.

use std::{sync::Arc, time::Duration};

use namespaces::{Clusters, Namespace, Policy, SyncPhase};
use proto_ids::{ClusterName, Timestamp};
use replication_witness_rules::Row;

/// A namespace whose synchronous pair includes this cluster.
#[derive(Clone)]
pub(super) struct Member {
    pub namespace: Arc<Namespace>,
    pub policy: Policy,
    pub here: ClusterName,
    pub peer: ClusterName,
    next_version: i64,
    phase: SyncPhase,
}

impl Member {
    pub fn of(clusters: &Clusters, namespace: &Arc<Namespace>) -> Option<Self> {
        let (policy, here) = (namespace.automatic_policy()?, clusters.current_name());
        let next = (clusters.topology()).next_version(&here, namespace.failover_version);
        // A replaced database ends the guarantee before the stored phase shows it.
        let is_intact = match namespace.is_active_in(&here) {
            true => crate::durability::is_verified(clusters, namespace),
            false => crate::durability::is_intact(clusters, namespace),
        };
        Some(Self {
            namespace: namespace.clone(),
            policy,
            peer: namespace.synchronous_peer(&here)?.clone(),
            here,
            next_version: next.ok()?.get(),
            phase: match namespace.synchronous()?.phase {
                SyncPhase::Guaranteed if !is_intact => SyncPhase::Enforced,
                phase => phase,
            },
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
            may_continue_alone: !self.policy.waits,
        }
    }

    /// Returns the end of a suspension.
    pub fn suspended_until(&self, now: Timestamp) -> Option<Timestamp> {
        let from = Timestamp::from_nanos(self.policy.from.saturating_mul(1_000_000_000));
        (now < from).then_some(from)
    }

    /// Returns how long the last forced failover still prevents an automatic one.
    pub fn cooldown(&self, now: Timestamp) -> Option<Duration> {
        let at = self.namespace.last_forced_failover()?;
        let left = self.policy.interval.saturating_sub(now.since(at));
        (!left.is_zero()).then_some(left)
    }
}
