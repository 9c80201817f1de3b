//! The handles that backups and copies use.

use std::sync::Arc;

use cluster_archive::Archives;
use cluster_audit::AuditLog;
use cluster_rpc::ReplicationClient;
use cluster_runtime::{Env, Settings, Tasks};
use namespaces::{Clusters, Manager, Registry};
use proto_ids::Timestamp;
use schema_store::Store;

/// The dependencies of the jobs and of the service.
#[derive(Clone)]
pub struct BackupDeps {
    /// The storage providers.
    pub archives: Arc<Archives>,
    /// Namespaces.
    pub registry: Registry,
    /// Registers, advances and deletes copies.
    pub manager: Manager,
    /// Which cluster this is.
    pub clusters: Clusters,
    /// The owners of the shards.
    pub shards: ReplicationClient,
    /// For the keys of runs, and for records.
    pub store: Store,
    /// Records the operators' calls.
    pub audit: AuditLog,
    /// Live settings.
    pub settings: Settings,
    /// The clock and randomness.
    pub env: Env,
    /// The group of the service's tasks.
    pub tasks: Tasks,
}

impl BackupDeps {
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.env.clock.now_nanos())
    }

    /// Returns an id for the names of objects.
    pub(crate) fn random_id(&self) -> String {
        format!("{:016x}", self.env.random.number())
    }
}
