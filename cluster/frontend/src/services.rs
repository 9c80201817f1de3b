//! The frontend of one process: its dependencies and the gRPC services it offers.

use std::{fmt, sync::Arc};

use cluster_archive::LiveArchives;
use cluster_audit::{AuditLog, Copies};
use cluster_jobs::Jobs;
use cluster_membership::Membership;
use cluster_rpc::{Gate, HistoryClient, MatchingClient};
use cluster_runtime::{Env, Metrics, Overload, Settings};
use namespaces::{Clusters, Manager, Outbox, ReconnectedWorkers, Registry};
use proto_services::{
    meridian::{
        audit::v1::audit_service_server::AuditService,
        nexus::v1::nexus_service_server::NexusService,
        taskqueue::v1::task_queue_service_server::TaskQueueService,
    },
    temporal::{
        api::{
            operatorservice::v1::operator_service_server::OperatorService,
            workflowservice::v1::workflow_service_server::WorkflowService,
        },
        server::api::adminservice::v1::admin_service_server::AdminService,
    },
};
use schema_store::{queue::QueueStore, visibility::VisibilityStore};

use crate::{
    admin_service::{Admin, Delegates},
    audit::Audit,
    failover_hooks::FailoverHooks,
    frontend::{About, Host, Ids},
    gate::StartGate,
    health::Readiness,
    metrics::FrontendMetrics,
    nexus_service::Nexus,
    operator_service::Operator,
    quota::Quota,
    redirect::ForwardingPolicy,
    remotes::RemoteFrontends,
    workflow_service::{Workflows, start_drainage_job},
};

/// The dependencies of the frontend.
pub struct FrontendDeps {
    /// Namespaces.
    pub registry: Registry,
    /// Changing them.
    pub manager: Manager,
    /// The cluster directory.
    pub clusters: Clusters,
    /// Tells who changed what.
    pub audit: AuditLog,
    /// Lists and counts.
    pub visibility: Arc<dyn VisibilityStore>,
    /// The archives of closed runs.
    pub archives: LiveArchives,
    /// The queue that other clusters pull namespaces from.
    pub queue: Arc<dyn QueueStore>,
    /// Workflows.
    pub history: HistoryClient,
    /// The workers that have called this cluster since a takeover.
    pub reconnected_workers: ReconnectedWorkers,
    /// Task queues.
    pub matching: MatchingClient,
    /// The other clusters.
    pub remotes: RemoteFrontends,
    /// The processes of this cluster.
    pub membership: Membership,
    /// The services behind the admin RPCs that are not the frontend's own.
    pub delegates: Delegates,
    /// Receives polls and failovers.
    pub failover_hooks: Arc<dyn FailoverHooks>,
    /// Which calls are passed on to the active cluster.
    pub policy: ForwardingPolicy,
    /// Whether calls come through an authorization, without which none is served then.
    pub is_authorized: bool,
    /// Whether calls may be served.
    pub readiness: Readiness,
    /// Information about the installation.
    pub about: About,
    /// Refuses calls when this process has more to do than it can.
    pub overload: Overload,
    /// Live settings.
    pub settings: Settings,
    /// The wall clock and ids.
    pub env: Env,
    /// Metrics.
    pub metrics: Metrics,
}

/// The frontend of one process. Cheap to clone.
#[derive(Clone)]
pub struct Frontend {
    host: Arc<Host>,
    delegates: Delegates,
}

impl Frontend {
    /// A frontend over its parts.
    pub fn new(deps: FrontendDeps) -> Self {
        let outbox = Outbox::new(
            deps.queue.clone(),
            deps.clusters.clone(),
            deps.registry.clone(),
        );
        let host = Host {
            audit_copies: Copies::new(deps.queue, deps.settings.clone()),
            registry: deps.registry,
            manager: deps
                .manager
                .confirming(outbox.clone(), Arc::new(deps.remotes.clone())),
            outbox,
            clusters: deps.clusters,
            audit: deps.audit,
            visibility: deps.visibility,
            archives: deps.archives,
            history: deps.history,
            reconnected_workers: deps.reconnected_workers,
            matching: deps.matching,
            history_hosts: deps.delegates.replication.clone(),
            remotes: deps.remotes,
            membership: deps.membership,
            failover_hooks: deps.failover_hooks,
            policy: deps.policy,
            is_authorized: deps.is_authorized,
            readiness: deps.readiness,
            about: deps.about,
            release: deps.env.release,
            overload: deps.overload,
            metrics: FrontendMetrics::new(&deps.metrics),
            clock: deps.env.clock.clone(),
            registrations: Default::default(),
            quota: Quota::new(deps.settings.clone(), deps.env.clock.clone()),
            settings: deps.settings,
            ids: Ids(deps.env.random),
        };
        Self {
            host: Arc::new(host),
            delegates: deps.delegates,
        }
    }

    /// Starts the background jobs.
    pub fn start_jobs(&self, jobs: &Jobs) {
        start_drainage_job(&self.host, jobs);
    }

    /// The public API.
    pub fn workflow_service(&self) -> Arc<impl WorkflowService + use<>> {
        Arc::new(Workflows(self.host.clone()))
    }

    /// The operators' API.
    pub fn operator_service(&self) -> Arc<impl OperatorService + use<>> {
        Arc::new(Operator(self.host.clone()))
    }

    /// The admin service for peer clusters and debugging tools.
    pub fn admin_service(&self) -> Arc<impl AdminService + use<>> {
        Arc::new(Admin::new(self.host.clone(), self.delegates.clone()))
    }

    /// What Nexus calls over HTTP become.
    pub fn nexus_service(&self) -> Arc<impl NexusService + use<>> {
        Arc::new(Nexus(self.host.clone()))
    }

    /// The audit log, for operators.
    pub fn audit_service(&self) -> Arc<impl AuditService + use<>> {
        Arc::new(Audit(self.host.clone()))
    }

    /// The concurrency limits of task queues, for operators.
    pub fn task_queue_service(&self) -> Arc<impl TaskQueueService + use<>> {
        Arc::new(crate::task_queue_service::TaskQueues(self.host.clone()))
    }

    /// The gate that admits a call of the public port before it is read.
    pub fn gate(&self) -> Arc<dyn Gate> {
        Arc::new(StartGate::new(self.host.overload.clone()))
    }

    /// Whether calls may be served.
    pub fn readiness(&self) -> &Readiness {
        &self.host.readiness
    }
}

impl fmt::Debug for Frontend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Frontend of {:?}", self.host.clusters)
    }
}
