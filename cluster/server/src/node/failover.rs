//! Wires the failover service to the frontend and worker roles.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use cluster_audit::Actor;
use cluster_frontend::FailoverHooks;
use cluster_jobs::Jobs;
use cluster_membership::{Membership, Role};
use cluster_probe::Probe;
use cluster_rpc::{PUBLIC_MESSAGE_BYTES_MAX, ReplicationClient, tuned};
use cluster_runtime::Tasks;
use futures::future::BoxFuture;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::TaskQueueFacts;
use proto_failover_service::meridian::{
    failover::v1::failover_service_server::FailoverServiceServer,
    gateway::v1::routing_service_server::RoutingServiceServer,
};
use proto_messages::temporal::api::workflowservice::v1::UpdateNamespaceResponse;
use proto_services::meridian::replication::v1::replication_extension_service_server::ReplicationExtensionServiceServer;
use replication_failover::{
    ArchivalFailures, CoverageStore, Extension, ExtensionDeps, FailoverDeps, Failovers,
    LocalCluster, Monitor, OperationLog, PlanStore, PolledQueues, Routing,
    watermark::{WatermarkPoller, WatermarkStore},
    webhook::Webhook,
    worker_versions_check,
};
use replication_peer::{dlq::ReplicationDlq, ledger::LedgerStore, replaced::ReplacedCopies};
use replication_verify::results::VerificationStore;
use tonic::{Status, service::RoutesBuilder};

use super::{archival, context::NodeContext, request_limit::ByMethod};
use witness_certificates::WitnessCertificates;

mod witness_certificates;

/// The state that the frontend shares with the failover service.
pub(super) struct FailoverState {
    operations: OperationLog,
    polled_queues: PolledQueues,
    probe: Probe,
    pub(super) monitor: Monitor,
    /// Set when the service is mounted, which owns it.
    service: OnceLock<Weak<Failovers>>,
}

impl FailoverState {
    pub(super) fn start(
        context: &NodeContext,
        membership: &Membership,
        probe: Probe,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let (records, env) = (&context.store.record, &context.env);
        let tasks = tasks.child("failover");
        Arc::new(Self {
            monitor: Monitor::new(
                context.remotes(),
                probe.clone(),
                context.env.release.clone(),
                context.settings.clone(),
                tasks.clone(),
            ),
            probe,
            service: OnceLock::new(),
            polled_queues: PolledQueues::start(
                records.clone(),
                membership.clone(),
                env.clock.clone(),
                &context.jobs(membership, Role::Frontend, &tasks),
            ),
            operations: OperationLog::new(
                records.clone(),
                ReplicationDlq::new(context.store.queue.clone(), context.clusters.current_name()),
                context.registry.clone(),
                context.remotes().for_bulk(),
                env.clone(),
                tasks,
            ),
        })
    }

    /// Adds the replication extension service and the failover service to a frontend's routes.
    pub(super) fn mount(
        &self,
        context: &NodeContext,
        membership: &Membership,
        shards: &ReplicationClient,
        mount: &mut RoutesBuilder,
        tasks: &Tasks,
    ) {
        let jobs = context.jobs(membership, Role::Frontend, tasks);
        let archival_failures = context.watch_archival(tasks);
        let extension = Extension::new(ExtensionDeps {
            operations: self.operations.clone(),
            replaced: ReplacedCopies::new(context.store.record.clone()),
            roster: context.roster(membership),
            cluster: self.local_cluster(context, shards),
            registry: context.registry.clone(),
            audit: context.audit.clone(),
            tasks: tasks.child("frontend"),
            warnings: {
                let certificates = context.certificates.in_use.clone();
                let archival_failures = archival_failures.clone();
                let coverage =
                    CoverageStore::new(context.store.record.clone(), context.env.clock.clone());
                let ledgers = coverage.watch(
                    context.remotes(),
                    context.registry.clone(),
                    shards.clone(),
                    &jobs,
                );
                let pauses = context.pause_warnings();
                Arc::new(move || {
                    [
                        certificates.ending(),
                        archival::warnings(&archival_failures),
                        ledgers.borrow().clone(),
                        pauses(),
                    ]
                    .concat()
                })
            },
        });
        context.log_pauses(tasks);
        mount.add_service(ByMethod::new(|limit| {
            tuned!(
                ReplicationExtensionServiceServer::from_arc(extension.clone()),
                limit
            )
        }));
        let deps = self.deps(
            context,
            membership,
            shards,
            extension,
            archival_failures,
            &jobs,
        );
        let service = Failovers::start(deps, context.metrics.clone(), &jobs);
        self.service.get_or_init(|| Arc::downgrade(&service));
        // Nothing scrapes a simulated cluster.
        if !context.env.is_simulated {
            service.export_metrics(&context.metrics, &jobs);
        }
        mount.add_service(ByMethod::new(|limit| {
            tuned!(FailoverServiceServer::from_arc(service.clone()), limit)
        }));
        self.mount_routing(context, mount, tasks);
    }

    fn mount_routing(&self, context: &NodeContext, mount: &mut RoutesBuilder, tasks: &Tasks) {
        let routing = Arc::new(Routing {
            clusters: context.clusters.clone(),
            registry: context.registry.clone(),
            polled: self.polled_queues.clone(),
            stopping: tasks.stopping(),
        });
        mount.add_service(tuned!(
            RoutingServiceServer::from_arc(routing),
            PUBLIC_MESSAGE_BYTES_MAX
        ));
    }

    fn local_cluster(&self, context: &NodeContext, shards: &ReplicationClient) -> LocalCluster {
        LocalCluster {
            verifications: VerificationStore::new(context.store.queue.clone()),
            dead_letters: ReplicationDlq::new(
                context.store.queue.clone(),
                context.clusters.current_name(),
            ),
            settings: context.settings.clone(),
            manager: context.manager.clone(),
            clusters: context.clusters.clone(),
            shards: shards.clone(),
            remotes: context.remotes(),
            monitor: self.monitor.clone(),
            env: context.env.clone(),
        }
    }

    fn deps(
        &self,
        context: &NodeContext,
        membership: &Membership,
        shards: &ReplicationClient,
        extension: Arc<Extension>,
        archival_failures: ArchivalFailures,
        jobs: &Jobs,
    ) -> FailoverDeps {
        let of_witness = WitnessCertificates::start(context, jobs);
        let certificates = context.certificates.in_use.clone();
        FailoverDeps {
            cluster: self.local_cluster(context, shards),
            registry: context.registry.clone(),
            operations: self.operations.clone(),
            audit: context.audit.clone(),
            replication: extension,
            archival_failures,
            ledger: LedgerStore::new(context.store.record.clone()),
            plans: PlanStore::new(context.store.record.clone()),
            queues: context.store.queue.clone(),
            watermarks: WatermarkStore::new(context.store.record.clone()),
            membership: membership.clone(),
            polled_queues: self.polled_queues.clone(),
            probe: self.probe.clone(),
            witness: context.witness.clone(),
            records: context.store.record.clone(),
            certificates: Box::new(move || {
                [certificates.expiries(), of_witness.expiries()].concat()
            }),
            authorization: context.authorization.clone(),
            target_checks: vec![
                context.archive_check(),
                context.pause_check(),
                worker_versions_check(
                    self.polled_queues.clone(),
                    context.store.visibility.clone(),
                    context.settings.clone(),
                ),
            ],
        }
    }
}

#[async_trait]
impl FailoverHooks for FailoverState {
    fn poll_started(&self, queue: TaskQueueFacts) -> Option<Arc<()>> {
        self.polled_queues.poll_started(queue)
    }

    async fn check_target(
        &self,
        actor: &Actor,
        namespace: Arc<Namespace>,
        target: &str,
    ) -> Result<(), Status> {
        let service = self.service.get().and_then(Weak::upgrade);
        let service =
            service.ok_or_else(|| Status::unavailable("the failover service is not running"))?;
        service.check_stock_failover(actor, namespace, target).await
    }

    async fn fail_over(
        &self,
        actor: &Actor,
        before: &Namespace,
        target: &str,
        update: BoxFuture<'_, Result<UpdateNamespaceResponse, Status>>,
    ) -> Result<UpdateNamespaceResponse, Status> {
        self.operations
            .record_update(actor, before, target, update)
            .await
    }
}

/// Starts the jobs of the worker role.
pub(super) fn start_jobs(context: &NodeContext, membership: &Membership, jobs: &Jobs) {
    let watermarks = WatermarkPoller {
        store: WatermarkStore::new(context.store.record.clone()),
        remotes: context.remotes(),
        registry: context.registry.clone(),
        membership: membership.clone(),
        clock: context.env.clock.clone(),
    };
    // Nothing scrapes a simulated cluster.
    if !context.env.is_simulated {
        watermarks.clone().export_metrics(&context.metrics, jobs);
    }
    watermarks.start(jobs);
    let webhook = Webhook {
        records: context.store.record.clone(),
        registry: context.registry.clone(),
        clusters: context.clusters.clone(),
        web: context.web.clone(),
        settings: context.settings.clone(),
        clock: context.env.clock.clone(),
    };
    webhook.start(jobs);
}
