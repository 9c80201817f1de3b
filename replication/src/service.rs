//! The services of a history host for replication. [`ReplicationHost`] implements three gRPC services, to be
//! mounted on the history port beside the history service: the internal apply and sample services, and the part
//! of the admin service that is bound to a shard, to which frontends pass on what peers and tools call.
//!
//! ```text
//! let host = ReplicationHost::new(deps, &jobs);
//! client.set_local(host.clone(), host.clone());              // ReplicationClient of the same process
//! server.add_service(ReplicationApplyServiceServer::from_arc(host.clone()))
//!       .add_service(AdminServiceServer::from_arc(host));    // on the history port, not the frontend's
//! ```

use std::sync::Arc;

use cluster_audit::AuditLog;
use cluster_runtime::{Metrics, Settings, SharedClock, Tasks};
use cluster_shard::{Shard, Shards};
use namespaces::{Clusters, Namespace, Registry};
use proto_ids::{NamespaceName, RunKey, ShardId, Timestamp};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_services::temporal::server::api::adminservice::v1::admin_service_server::AdminService;
use replication_peer::{
    dlq::ReplicationDlq, dropped_fields::DroppedFields, ledger::LedgerStore, remotes::Remotes,
    replaced::ReplacedCopies,
};
use tonic::Status;

use crate::{
    apply::{Applier, status},
    namespaces::Refresher,
    sender::{HeldTasks, Senders, ShardSource, UnsentRows},
};

mod admin;
mod aside;
mod change_log;
mod checkpoints;
mod compare;
mod held;
mod import;
mod internal;
mod pace;
mod peer;
mod raw_history;
mod runs;
mod standing;
mod start;
mod stores;
mod write_sample;

pub(crate) use aside::AGAIN_EVERY as UNSENT_AGAIN_EVERY;

/// The dependencies of the services.
#[derive(Clone)]
pub struct HostDeps {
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
    /// Where rows go that cannot be sent.
    pub dead_letters: ReplicationDlq,
    /// Where repairs of runs are recorded.
    pub audit: AuditLog,
    /// The copies that repairs replaced.
    pub replaced: ReplacedCopies,
    /// Receives the dispositions of late writes.
    pub ledger: LedgerStore,
    /// Reports the unknown fields of received events.
    pub dropped_fields: DroppedFields,
    /// Keeps the tasks of namespaces whose replication is paused.
    pub held: HeldTasks,
    /// The time.
    pub clock: SharedClock,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
    /// The group of the streams.
    pub tasks: Tasks,
    /// This process, as the tools name it.
    pub address: String,
    /// Serves the shard and host admin RPCs that are unrelated to replication.
    pub host_admin: Arc<dyn AdminService>,
}

/// Replication's services of a history host. Always in an `Arc`.
pub struct ReplicationHost {
    deps: HostDeps,
    applier: Applier,
    senders: Senders,
    confirmed_lists: crate::confirmed_list::ConfirmedLists,
    aside: UnsentRows,
    stores: stores::Stores,
    sent_again: pace::Pace,
}

impl ReplicationHost {
    fn source(&self, shard: Shard) -> ShardSource {
        let HostDeps {
            registry,
            clusters,
            settings,
            ..
        } = &self.deps;
        ShardSource::new(
            shard,
            registry.clone(),
            clusters.clone(),
            self.aside.clone(),
            self.deps.held.clone(),
            self.deps.replaced.clone(),
            settings.clone(),
        )
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.deps.clock.now_nanos())
    }

    async fn shard(&self, id: i32) -> Result<Shard, Status> {
        let count = self.deps.clusters.current().shard_count;
        if !(1..=count).contains(&id) {
            return Err(cluster_rpc::status::invalid_argument(format!(
                "shard {id} does not exist; shards are numbered from 1 to {count}"
            )));
        }
        self.deps
            .shards
            .shard(ShardId::new(id))
            .await
            .map_err(status::shard)
    }

    async fn shard_of(&self, key: &RunKey) -> Result<Shard, Status> {
        let found = self
            .deps
            .shards
            .for_workflow(&key.namespace_id, &key.workflow_id)
            .await;
        found.map_err(status::shard)
    }

    fn namespace_named(&self, name: &str) -> Result<Arc<Namespace>, Status> {
        self.deps
            .registry
            .by_name(&NamespaceName::new(name))
            .ok_or_else(|| cluster_rpc::status::namespace_not_found(name))
    }
}

/// The run a request names.
fn run_key(namespace_id: &str, execution: Option<&WorkflowExecution>) -> Result<RunKey, Status> {
    let execution =
        execution.ok_or_else(|| Status::invalid_argument("Execution is not set on request."))?;
    if execution.workflow_id.is_empty() {
        return Err(Status::invalid_argument(
            "WorkflowId is not set on request.",
        ));
    }
    Ok(RunKey::new(
        namespace_id,
        execution.workflow_id.as_str(),
        execution.run_id.as_str(),
    ))
}
