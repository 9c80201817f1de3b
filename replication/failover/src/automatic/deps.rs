//! What the jobs and the status of automatic failover share.

use std::{collections::BTreeSet, sync::Arc};

use cluster_audit::AuditLog;
use cluster_probe::Probe;
use namespaces::{Namespace, Registry};
use proto_ids::Timestamp;
use replication_witness::Witness;
use schema_store::record::RecordStore;

use super::member::Member;
use crate::{local::LocalCluster, operation::log::OperationLog};

/// Elects the frontend that runs both jobs.
pub(super) const RING_KEY: &str = "automatic-failover";

/// The dependencies of automatic failover.
pub(crate) struct AutomaticDeps {
    /// Changes namespaces, compares runs and calls the peer.
    pub cluster: LocalCluster,
    pub registry: Registry,
    pub probe: Probe,
    pub witness: Witness,
    /// Stores this cluster's heartbeat, and the webhook's outbox.
    pub records: Arc<dyn RecordStore>,
    pub operations: OperationLog,
    pub audit: AuditLog,
}

impl AutomaticDeps {
    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.cluster.env.clock.now_nanos())
    }

    /// The time in the unit of heartbeats.
    pub(super) fn now_seconds(&self) -> i64 {
        self.now().millis() / 1_000
    }

    /// Returns the names of the [`Self::members`], or only the name of `only` if it is one.
    pub(super) fn member_names(&self, only: Option<&Namespace>) -> BTreeSet<String> {
        let namespaces = self.members().into_iter().map(|member| member.namespace);
        namespaces
            .filter(|n| only.is_none_or(|only| only.id == n.id))
            .map(|n| n.name.to_string())
            .collect()
    }

    /// Returns the cached namespaces that fail over automatically to or from this cluster.
    pub(super) fn members(&self) -> Vec<Member> {
        let synchronous = self.registry.synchronous();
        let member = |namespace| Member::of(&self.cluster.clusters, namespace, self.now());
        synchronous.values().filter_map(member).collect()
    }
}
