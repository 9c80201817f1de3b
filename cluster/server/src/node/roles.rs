//! The roles: what each builds and mounts. Clients are made first, since the services call one another in a
//! circle; each learns of the service in this process when that is built.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cluster_frontend::{
    About, Delegates, ForwardingPolicy, Frontend, FrontendDeps, Readiness, RemoteFrontends,
};
use cluster_history::{
    Batches, ExecutorDeps, HistoryDeps, HistoryService, HostAdmin, Outbound, OutboundDeps,
    ScheduledStarts,
};
use cluster_matching::{MatchingDeps, MatchingService};
use cluster_membership::{Membership, Role};
use cluster_rpc::{Gate, INTERNAL_MESSAGE_BYTES_MAX, serve::PUBLIC_MESSAGE_BYTES_MAX, tuned};
use cluster_runtime::task::Tasks;
use cluster_shard::{Shards, ShardsDeps, ShardsOptions};
use namespaces::ReconnectedWorkers;
use proto_services::{
    meridian::{
        audit::v1::audit_service_server::AuditServiceServer,
        history::v1::history_service_server::HistoryServiceServer,
        matching::v1::matching_service_server::MatchingServiceServer,
        nexus::v1::nexus_service_server::NexusServiceServer,
        replication::v1::{
            replication_apply_service_server::ReplicationApplyServiceServer,
            write_sample_service_server::WriteSampleServiceServer,
        },
        taskqueue::v1::task_queue_service_server::TaskQueueServiceServer,
    },
    temporal::{
        api::{
            operatorservice::v1::operator_service_server::OperatorServiceServer,
            workflowservice::v1::workflow_service_server::WorkflowServiceServer,
        },
        server::api::adminservice::v1::admin_service_server::AdminServiceServer,
    },
};
use replication::{
    edge::{DlqService, DlqServiceDeps},
    namespaces::{NamespacePullerDeps, Refresher},
    puller::{PullerDeps, Pullers},
    recovery::{RecoveryDeps, peer_check},
    sender::HeldTasks,
    service::{HostDeps, ReplicationHost},
};
use replication_peer::{
    dlq::ReplicationDlq, dropped_fields::DroppedFields, ledger::LedgerStore,
    replaced::ReplacedCopies,
};
use replication_verify::{results::VerificationStore, resync::ResyncDeps};
use tonic::service::RoutesBuilder;

use super::parallelism::{self, BACKLOG_WRITERS, VISIBILITY_WRITERS};
use crate::{
    config::{NodeConfig, RedirectionPolicy},
    node::{
        clients::{self, Clients},
        context::NodeContext,
        failover::{self, FailoverState},
    },
};

/// Roles that run.
pub(super) struct Running {
    pub(super) routes: BTreeMap<Role, RoutesBuilder>,
    pub(super) readiness: Readiness,
    pub(super) shards: Option<Shards>,
    pub(super) gate: Option<Arc<dyn Gate>>,
    pub(super) monitor: Option<replication_failover::Monitor>,
}

pub(super) async fn run(
    config: &NodeConfig,
    roles: &BTreeSet<Role>,
    context: &NodeContext,
    membership: &Membership,
    tasks: &Tasks,
) -> anyhow::Result<Running> {
    let clients = clients::connect(config, context, membership);
    let mut running = Running {
        routes: BTreeMap::new(),
        readiness: Readiness::new(),
        shards: None,
        gate: None,
        monitor: None,
    };
    if roles.contains(&Role::Matching) {
        let clusters = context.clusters.clone();
        let service = MatchingService::new(MatchingDeps {
            format_level: Arc::new(move || clusters.format_level()),
            orders_backlogs_from: crate::datastore::backlog_order_level(&config.datastore),
            store: context.store.task_queue.clone(),
            backlog_writers: parallelism::writers(&BACKLOG_WRITERS, &config.datastore, context),
            history: clients.history.clone(),
            matching: clients.matching.clone(),
            membership: membership.clone(),
            overload: context.overload.clone(),
            env: context.env.clone(),
            registry: context.registry.clone(),
            settings: context.settings.clone(),
            metrics: context.metrics.clone(),
            tasks: tasks.child("matching"),
        });
        clients.matching.set_local(service.clone());
        let mut mount = RoutesBuilder::default();
        mount.add_service(tuned!(
            MatchingServiceServer::from_arc(service),
            INTERNAL_MESSAGE_BYTES_MAX
        ));
        running.routes.insert(Role::Matching, mount);
    }
    if roles.contains(&Role::History) {
        history(
            config,
            context,
            membership,
            &clients,
            &mut running,
            tasks,
            roles,
        );
    }
    if roles.contains(&Role::Worker) {
        worker(context, &clients, membership, &mut running, tasks);
    }
    if roles.contains(&Role::Frontend) {
        frontend(config, context, membership, &clients, &mut running, tasks);
    }
    if !config.membership.alone {
        let watch = super::database_watch::DatabaseWatch {
            membership: membership.clone(),
            history: clients.history,
            store: context.store.cluster.clone(),
            shards: running.shards.clone(),
        };
        watch.start(tasks);
    }
    Ok(running)
}

fn history(
    config: &NodeConfig,
    context: &NodeContext,
    membership: &Membership,
    clients: &Clients,
    running: &mut Running,
    tasks: &Tasks,
    roles: &BTreeSet<Role>,
) {
    let tasks = tasks.child("history");
    let shards = Shards::start(
        shards_options(config, context),
        ShardsDeps {
            store: context.store.clone(),
            membership: membership.clone(),
            registry: context.registry.clone(),
            clusters: context.clusters.clone(),
            env: context.env.clone(),
            tasks: tasks.clone(),
            overload: context.overload.clone(),
            settings: context.settings.clone(),
            metrics: context.metrics.clone(),
        },
    );
    let (recovery, settings) = (recovery(context), context.settings.clone());
    peer_check::start(recovery, shards.clone(), settings, &tasks);
    let archiver = context.start_archiver(&shards, &tasks);
    let has_frontend = roles.contains(&Role::Frontend);
    let service = HistoryService::new(HistoryDeps {
        shards: shards.clone(),
        registry: context.registry.clone(),
        clusters: context.clusters.clone(),
        matching: clients.matching.clone(),
        history: clients.history.clone(),
        clock: context.env.clock.clone(),
        overload: (!has_frontend).then(|| context.overload.clone()),
        settings: context.settings.clone(),
        metrics: context.metrics.clone(),
        tasks: tasks.clone(),
    });
    clients.history.set_local(service.clone());
    let host_admin = host_admin(context, &shards, membership);
    let jobs = context.jobs(membership, Role::History, &tasks);
    let records = &context.store.record;
    let clock = &context.env.clock;
    let deps = HostDeps {
        dropped_fields: DroppedFields::new(records.clone(), clock.clone(), &context.metrics),
        replaced: ReplacedCopies::new(records.clone()),
        ledger: LedgerStore::new(records.clone()),
        held: HeldTasks::new(records.clone(), context.clusters.clone(), clock.clone()),
        shards: shards.clone(),
        registry: context.registry.clone(),
        clusters: context.clusters.clone(),
        remotes: context.remotes().for_bulk(),
        refresher: Refresher::new(context.remotes(), context.manager.clone()),
        audit: context.audit.clone(),
        dead_letters: ReplicationDlq::new(
            context.store.queue.clone(),
            context.clusters.current_name(),
        ),
        clock: clock.clone(),
        settings: context.settings.clone(),
        metrics: context.metrics.clone(),
        tasks,
        address: host_admin.address.clone(),
        host_admin,
    };
    let host = ReplicationHost::new(deps, &jobs);
    clients.replication.set_local(host.clone(), host.clone());
    clients.replication.set_local_sampler(host.clone());
    let executors = cluster_history::executors(ExecutorDeps {
        registry: context.registry.clone(),
        reconnected_workers: Arc::new(ReconnectedWorkers::new(records.clone(), clock.clone())),
        matching: clients.matching.clone(),
        history: clients.history.clone(),
        scheduled_starts: ScheduledStarts::new(context.settings.clone(), clock.clone()),
        batches: Batches::new(
            context.store.visibility.clone(),
            context.settings.clone(),
            clock.clone(),
        ),
        outbound: outbound(context),
        archiver,
        clock: clock.clone(),
        metrics: context.metrics.clone(),
    });
    shards.run_queues(host.extend_executors(executors, clients.replication.clone()));
    let mut mount = RoutesBuilder::default();
    mount.add_service(tuned!(
        HistoryServiceServer::from_arc(service),
        INTERNAL_MESSAGE_BYTES_MAX
    ));
    mount.add_service(tuned!(
        ReplicationApplyServiceServer::from_arc(host.clone()),
        INTERNAL_MESSAGE_BYTES_MAX
    ));
    mount.add_service(WriteSampleServiceServer::from_arc(host.clone()));
    mount.add_service(tuned!(
        AdminServiceServer::from_arc(host),
        INTERNAL_MESSAGE_BYTES_MAX
    ));
    running.routes.insert(Role::History, mount);
    running.shards = Some(shards);
}

pub(super) fn forwarding_policy(config: &NodeConfig) -> ForwardingPolicy {
    match config.redirection {
        RedirectionPolicy::Noop => ForwardingPolicy::Noop,
        RedirectionPolicy::SelectedApisForwarding => ForwardingPolicy::Selected,
        RedirectionPolicy::AllApisForwarding => ForwardingPolicy::All,
    }
}

fn shards_options(config: &NodeConfig, context: &NodeContext) -> ShardsOptions {
    let options = ShardsOptions {
        shard_count: context.clusters.current().shard_count,
        lanes: super::lanes::count(&config.datastore, &context.settings),
        visibility_writers: parallelism::writers(&VISIBILITY_WRITERS, &config.datastore, context),
        ..Default::default()
    };
    if !context.env.is_simulated {
        return parallelism::with_task_limits(context.memory.shards(options), &context.settings);
    }
    // A simulated benchmark sets the lanes, and needs the sizes of production.
    match context.settings.get(&cluster_shard::COMMIT_LANES) {
        0 => options.cramped(&context.env.random),
        _ => options,
    }
}

fn host_admin(context: &NodeContext, shards: &Shards, membership: &Membership) -> Arc<HostAdmin> {
    let address = membership.me().rpc(Role::History);
    Arc::new(HostAdmin {
        shards: shards.clone(),
        registry: context.registry.clone(),
        clusters: context.clusters.clone(),
        settings: context.settings.clone(),
        address: address.map(|at| at.to_string()).unwrap_or_default(),
    })
}

fn recovery(context: &NodeContext) -> RecoveryDeps {
    RecoveryDeps {
        guard: context.rollback_guard(),
        remotes: context.remotes(),
        manager: context.manager.clone(),
        audit: context.audit.clone(),
    }
}

fn outbound(context: &NodeContext) -> Outbound {
    Outbound::new(OutboundDeps {
        web: context.web.clone(),
        clusters: context.clusters.clone(),
        registry: context.registry.clone(),
        channels: context.remote_channels.clone(),
        token: context.cluster_token.clone(),
        clock: context.env.clock.clone(),
        settings: context.settings.clone(),
        metrics: context.metrics.clone(),
    })
}

fn worker(
    context: &NodeContext,
    clients: &Clients,
    membership: &Membership,
    running: &mut Running,
    tasks: &Tasks,
) {
    let tasks = tasks.child("worker");
    let jobs = context.jobs(membership, Role::Worker, &tasks);
    let deps = cluster_worker::WorkerDeps {
        registry: context.registry.clone(),
        manager: context.manager.clone(),
        clusters: context.clusters.clone(),
        clock: context.env.clock.clone(),
        settings: context.settings.clone(),
        store: context.store.clone(),
        history: clients.history.clone(),
    };
    cluster_worker::start(&deps, &jobs);
    let deps = PullerDeps {
        unreachable: super::workers::unreachable(
            membership.clone(),
            clients.channels.clone(),
            &tasks,
        ),
        remotes: context.remotes(),
        membership: membership.clone(),
        registry: context.registry.clone(),
        replication: clients.replication.clone(),
        dead_letters: ReplicationDlq::new(
            context.store.queue.clone(),
            context.clusters.current_name(),
        ),
        clock: context.env.clock.clone(),
        settings: context.settings.clone(),
        metrics: context.metrics.clone(),
        tasks: tasks.clone(),
    };
    Pullers::start(deps, &jobs);
    let deps = NamespacePullerDeps {
        remotes: context.remotes(),
        manager: context.manager.clone(),
        queues: context.store.queue.clone(),
        audit_copies: cluster_audit::Copies::new(
            context.store.queue.clone(),
            context.settings.clone(),
        ),
    };
    replication::namespaces::start(deps, &jobs);
    failover::start_jobs(context, membership, &jobs);
    replication::recovery::start(recovery(context), &jobs);
    context.start_backup_jobs(clients, &jobs, &tasks);
    let deps = ResyncDeps {
        store: VerificationStore::new(context.store.queue.clone()),
        remotes: context.remotes().for_bulk(),
        shards: clients.replication.clone(),
        registry: context.registry.clone(),
        env: context.env.clone(),
        settings: context.settings.clone(),
        metrics: context.metrics.clone(),
        tasks,
    };
    replication_verify::resync::start(deps, &jobs);
    running
        .routes
        .insert(Role::Worker, RoutesBuilder::default());
}

fn frontend(
    config: &NodeConfig,
    context: &NodeContext,
    membership: &Membership,
    clients: &Clients,
    running: &mut Running,
    tasks: &Tasks,
) {
    let hosts = super::probe::Hosts {
        membership: membership.clone(),
        channels: clients.channels.clone(),
        history: clients.history.clone(),
        matching: clients.matching.clone(),
        visibility: context.store.visibility.clone(),
    };
    let probe = hosts.start_probe(&context.metrics, tasks);
    let failover = FailoverState::start(context, membership, probe, tasks);
    running.monitor = Some(failover.monitor.clone());
    let frontend = Frontend::new(FrontendDeps {
        registry: context.registry.clone(),
        manager: context.manager.clone(),
        clusters: context.clusters.clone(),
        audit: context.audit.clone(),
        archives: context.archives.clone(),
        visibility: context.store.visibility.clone(),
        queue: context.store.queue.clone(),
        history: clients.history.clone(),
        reconnected_workers: ReconnectedWorkers::new(
            context.store.record.clone(),
            context.env.clock.clone(),
        ),
        matching: clients.matching.clone(),
        remotes: RemoteFrontends::new(
            context.remote_channels.clone(),
            context.clusters.clone(),
            context.cluster_token.clone(),
        ),
        membership: membership.clone(),
        delegates: Delegates {
            replication: clients.replication.clone(),
            dead_letters: Some(DlqService::new(DlqServiceDeps {
                queues: context.store.queue.clone(),
                clusters: context.clusters.clone(),
                shards: clients.replication.clone(),
                manager: context.manager.clone(),
                settings: context.settings.clone(),
            })),
        },
        failover_hooks: failover.clone(),
        policy: forwarding_policy(config),
        is_authorized: context.authorization.is_some(),
        readiness: running.readiness.clone(),
        about: About {
            persistence_store: context.store_name.into(),
            visibility_store: context.visibility_name.into(),
            indexes_every_field: context.visibility_name.contains("elasticsearch"),
        },
        overload: context.overload.clone(),
        settings: context.settings.clone(),
        env: context.env.clone(),
        metrics: context.metrics.clone(),
    });
    frontend.start_jobs(&context.jobs(membership, Role::Frontend, tasks));
    running.gate = Some(frontend.gate());
    let mut mount = RoutesBuilder::default();
    mount.add_service(tuned!(
        WorkflowServiceServer::from_arc(frontend.workflow_service()),
        PUBLIC_MESSAGE_BYTES_MAX
    ));
    mount.add_service(tuned!(
        OperatorServiceServer::from_arc(frontend.operator_service()),
        PUBLIC_MESSAGE_BYTES_MAX
    ));
    mount.add_service(tuned!(
        NexusServiceServer::from_arc(frontend.nexus_service()),
        PUBLIC_MESSAGE_BYTES_MAX
    ));
    let admin = frontend.admin_service();
    mount.add_service(super::request_limit::ByMethod::new(|limit| {
        tuned!(AdminServiceServer::from_arc(admin.clone()), limit)
    }));
    mount.add_service(tuned!(
        AuditServiceServer::from_arc(frontend.audit_service()),
        PUBLIC_MESSAGE_BYTES_MAX
    ));
    mount.add_service(tuned!(
        TaskQueueServiceServer::from_arc(frontend.task_queue_service()),
        PUBLIC_MESSAGE_BYTES_MAX
    ));
    failover.mount(context, membership, &clients.replication, &mut mount, tasks);
    context.mount_backups(clients, &mut mount, tasks);
    running.routes.insert(Role::Frontend, mount);
}
