//! Two clusters in one process, each with shards on a store in memory, its services on a port of its own,
//! and pullers that can be stopped and started like a network.
//!
//! They are no nodes, which have no way in for what is done here: tests decide on runs step by step and under ids of
//! their choice, read what shards have in memory, and let the clusters disagree about a namespace. Whole nodes
//! replicate in simulated drills (`scenarios/sim`).

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use cluster_audit::AuditLog;
use cluster_core::{
    MutableState, Request, Start, Task, TaskKind,
    component::{
        signal::Signal,
        workflow_task::{CompleteWorkflowTask, StartWorkflowTask},
    },
};
use cluster_history::HostAdmin;
use cluster_jobs::{Election, Jobs};
use cluster_membership::{Member, Membership, Role, Roster};
use cluster_probe::{HostResponse, Probe};
use cluster_rpc::{
    ChannelOptions, Channels, ReplicationClient, Security,
    serve::{Listener, ServeOptions},
};
use cluster_runtime::{Clock, Metrics, Random, Settings, SharedClock, Tasks};
use cluster_shard::{
    CurrentChange, CurrentRecord, ReadError, Shard, Shards, ShardsDeps, ShardsOptions, TaskDlq, Txn,
};
use futures::future::BoxFuture;
use namespaces::{ClusterInfo, Clusters, Manager, ManagerOptions, Namespace, Registry};
use prost::Message;
use proto_ids::{NamespaceId, Release, RunId, RunKey};
use proto_messages::temporal::api::{
    command::v1::Command,
    common::v1::{Callback, WorkflowExecution, WorkflowType},
    history::v1::{History, HistoryEvent},
    taskqueue::v1::TaskQueue,
    workflowservice::v1::{RespondWorkflowTaskCompletedRequest, StartWorkflowExecutionRequest},
};
use proto_messages::time;
use proto_replication::meridian::replication::v1::FreezeNamespaceRequest;
use proto_replication::temporal::server::api::adminservice::v1::GenerateLastHistoryReplicationTasksRequest;
use proto_services::{
    meridian::replication::v1::replication_extension_service_server::ReplicationExtensionServiceServer,
    temporal::server::api::adminservice::v1::admin_service_server::AdminServiceServer,
};
use replication::{
    edge::{DlqService, DlqServiceDeps},
    namespaces::Refresher,
    puller::{PullerDeps, Pullers},
    sender::HeldTasks,
    service::{HostDeps, ReplicationHost},
};
use replication_failover::{Extension, ExtensionDeps, LocalCluster, Monitor, OperationLog};
use replication_peer::{
    dlq::ReplicationDlq, dropped_fields::DroppedFields, ledger::LedgerStore, remotes::Remotes,
    replaced::ReplacedCopies,
};
use replication_verify::{
    completeness::Check,
    results::VerificationStore,
    resync::{self, ResyncDeps},
};
use scenarios_sim::test_env::env;
use schema_conformance::faults::Faults;
use schema_conformance::memory_store;
use schema_store::{memory::MemoryStore, shard::ShardStore};
use tonic::service::Routes;

pub const NAMESPACE: &str = "3a4c8d6e-90c2-4b61-8d3a-7d7f0c6b2a11";

pub struct Cluster {
    pub shards: Shards,
    pub host: Arc<ReplicationHost>,
    pub client: ReplicationClient,
    pub registry: Registry,
    pub dlq: ReplicationDlq,
    pub dlq_service: Arc<DlqService>,
    pub tasks_aside: TaskDlq,
    pub remotes: Remotes,
    pub verifications: VerificationStore,
    pub faults: Arc<Faults>,
    pub audit: AuditLog,
    pub replaced: ReplacedCopies,
    /// Those of its senders.
    pub settings: Settings,
    /// Its rows, to be damaged.
    pub rows: MemoryStore,
    /// Those of its shards.
    pub metrics: Metrics,
    shard_store: Arc<dyn ShardStore>,
    membership: Membership,
    tasks: Tasks,
    clock: Arc<Skewed>,
}

/// A wall clock that can be set wrong.
struct Skewed {
    correct: SharedClock,
    skew_nanos: AtomicI64,
}

impl Clock for Skewed {
    fn now_nanos(&self) -> i64 {
        self.correct.now_nanos() + self.skew_nanos.load(Ordering::SeqCst)
    }
}

pub struct World {
    pub west: Cluster,
    pub east: Cluster,
}

/// What a cluster does in the background, such as streams into it; it ends when this is dropped.
pub struct Pulling(Tasks);

fn info(name: &str, number: i64, shard_count: i32, address: String) -> ClusterInfo {
    ClusterInfo {
        name: name.into(),
        initial_failover_version: number,
        failover_version_increment: 10,
        shard_count,
        address,
        connection_enabled: true,
        replication_enabled: true,
        cluster_id: format!("store-of-{name}"),
        format_level: Some(proto_ids::FormatLevel::LATEST),
        ..Default::default()
    }
}

/// These clusters run no service that responds to the probe, and no test reads its report.
struct Unprobed;

impl cluster_probe::Targets for Unprobed {
    fn ask(&self, _: Role, _: Arc<Member>) -> BoxFuture<'_, Result<HostResponse, String>> {
        Box::pin(std::future::pending())
    }

    fn read_visibility(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(std::future::pending())
    }
}

pub fn namespace(active: &str, version: i64) -> Namespace {
    Namespace {
        id: NAMESPACE.into(),
        name: "orders".into(),
        state: 1,
        is_global: true,
        active_cluster: active.into(),
        clusters: vec!["west".into(), "east".into()],
        failover_version: version.into(),
        retention: Duration::from_secs(86_400),
        ..Default::default()
    }
}

/// Removes a run as if a client had just asked for that, but sends nothing.
pub async fn delete(shard: &Shard, key: &RunKey) -> Result<(), cluster_shard::ShardError> {
    let version = async |txn: &mut cluster_shard::Txn| {
        Ok::<_, cluster_shard::ShardError>(txn.namespace().failover_version)
    };
    let version = shard.replicate(&key.namespace_id, &key.workflow_id, version);
    shard.delete_run_for_good(key, version.await.unwrap()).await
}

/// Opens a port on the test's network.
pub async fn listen() -> Listener {
    let any = ([127, 0, 0, 1], 0).into();
    let options = ServeOptions::public();
    Listener::bind(&env().network, any, None, options)
        .await
        .unwrap()
}

async fn cluster(
    listener: Listener,
    own: ClusterInfo,
    other: ClusterInfo,
    is_temporal: bool,
) -> Cluster {
    let at = listener.address();
    let tasks = Tasks::new(own.name.to_string());
    let settings = Settings::new();
    let (rows, metrics) = (memory_store(), Metrics::new());
    let mut store = rows.store();
    let faults = Faults::wrap(&mut store);
    let shard_store = store.shard.clone();
    let clock = Arc::new(Skewed {
        correct: env().clock,
        skew_nanos: AtomicI64::new(0),
    });
    let own_clock = clock.clone();
    let env = env().with_clock(clock);
    let membership = Membership::alone(Member {
        id: own.name.to_string(),
        gossip: at,
        roles: Role::ALL.into_iter().map(|role| (role, at)).collect(),
        incarnation: 1,
    });
    let registry = Registry::fixed(vec![namespace("west", 1)]);
    let shard_count = own.shard_count;
    let name = own.name.clone();
    let clusters = Clusters::fixed(own, vec![other]);
    let options = ShardsOptions {
        shard_count,
        ..Default::default()
    };
    let shards = Shards::start(
        options,
        ShardsDeps {
            store: store.clone(),
            membership: membership.clone(),
            registry: registry.clone(),
            clusters: clusters.clone(),
            overload: Default::default(),
            env: env.clone(),
            tasks: tasks.clone(),
            settings: Settings::new(),
            metrics: metrics.clone(),
        },
    );
    let audit = AuditLog::new(
        store.audit.clone(),
        name.as_str(),
        env.clock.clone(),
        Settings::new(),
    );
    let manager = Manager::new(
        ManagerOptions {
            master_cluster: "west".into(),
        },
        store.namespace.clone(),
        registry.clone(),
        clusters.clone(),
        audit.clone(),
        env.clone(),
    );
    let channels = Channels::new(
        env.network.clone(),
        Security::Plain,
        ChannelOptions::between_clusters(),
    );
    let remotes = Remotes::new(clusters.clone(), channels);
    let dlq = ReplicationDlq::new(store.queue.clone(), name.clone());
    let replaced = ReplacedCopies::new(store.record.clone());
    let deps = HostDeps {
        dropped_fields: DroppedFields::new(
            store.record.clone(),
            env.clock.clone(),
            &Metrics::new(),
        ),
        replaced: replaced.clone(),
        ledger: LedgerStore::new(store.record.clone()),
        held: HeldTasks::new(store.record.clone(), clusters.clone(), env.clock.clone()),
        shards: shards.clone(),
        registry: registry.clone(),
        clusters: clusters.clone(),
        remotes: remotes.clone(),
        refresher: Refresher::new(remotes.clone(), manager.clone()),
        dead_letters: dlq.clone(),
        audit: audit.clone(),
        clock: env.clock.clone(),
        settings: settings.clone(),
        metrics: Metrics::new(),
        tasks: tasks.clone(),
        address: at.to_string(),
        host_admin: Arc::new(HostAdmin {
            shards: shards.clone(),
            registry: registry.clone(),
            clusters: clusters.clone(),
            settings: settings.clone(),
            address: at.to_string(),
        }),
    };
    let host = ReplicationHost::new(deps, &jobs(&membership, Role::History, &tasks));
    let client = ReplicationClient::local(shard_count);
    client.set_local(host.clone(), host.clone());
    let verifications = VerificationStore::new(store.queue.clone());
    let extension = Extension::new(ExtensionDeps {
        operations: OperationLog::new(
            store.record.clone(),
            dlq.clone(),
            registry.clone(),
            remotes.clone(),
            env.clone(),
            tasks.child("operations"),
        ),
        replaced: replaced.clone(),
        roster: Roster::new(membership.clone(), env.release.clone(), None),
        cluster: LocalCluster {
            monitor: Monitor::new(
                remotes.clone(),
                Probe::start(membership.clone(), Unprobed, &Metrics::default(), &tasks),
                env.release.clone(),
                settings.clone(),
                tasks.clone(),
            ),
            verifications: verifications.clone(),
            dead_letters: dlq.clone(),
            settings: settings.clone(),
            manager: manager.clone(),
            clusters: clusters.clone(),
            shards: client.clone(),
            remotes: remotes.clone(),
            env,
        },
        registry: registry.clone(),
        audit: audit.clone(),
        tasks: tasks.child("extension"),
        warnings: Arc::new(Vec::new),
    });
    let mut routes = Routes::new(AdminServiceServer::from_arc(host.clone()));
    if !is_temporal {
        routes = routes.add_service(ReplicationExtensionServiceServer::from_arc(extension));
    }
    listener.serve(&tasks, "frontend", routes);
    let dlq_service = DlqService::new(DlqServiceDeps {
        queues: store.queue.clone(),
        clusters,
        shards: client.clone(),
        manager,
        settings: Settings::new(),
    });
    let tasks_aside = TaskDlq::new(store.queue, name);
    Cluster {
        shards,
        host,
        client,
        registry,
        dlq,
        dlq_service,
        tasks_aside,
        remotes,
        verifications,
        faults,
        audit,
        replaced,
        settings,
        rows,
        metrics,
        shard_store,
        membership,
        tasks,
        clock: own_clock,
    }
}

impl World {
    /// West with `west` shards and east with `east`; the namespace is active in west. Nothing is pulled yet.
    pub async fn new(west: i32, east: i32) -> Self {
        Self::of(west, east, false, None).await
    }

    /// The same, with an east that offers other clusters no more than a Temporal Server does.
    pub async fn beside_temporal(west: i32, east: i32) -> Self {
        Self::of(west, east, true, None).await
    }

    /// Two clusters with one shard, which know that the other one runs this release.
    pub async fn of_this_release() -> Self {
        Self::of(1, 1, false, Some(Release::clone(&env().release))).await
    }

    async fn of(west: i32, east: i32, is_temporal: bool, release: Option<Release>) -> Self {
        let at_west = listen().await;
        let at_east = listen().await;
        let address = |l: &Listener| l.address().to_string();
        let mut west_info = info("west", 1, west, address(&at_west));
        let mut east_info = info("east", 2, east, address(&at_east));
        (west_info.release, east_info.release) = (release.clone(), release);
        Self {
            west: cluster(at_west, west_info.clone(), east_info.clone(), false).await,
            east: cluster(at_east, east_info, west_info, is_temporal).await,
        }
    }

    pub fn fail_over(&self, active: &str, version: i64) {
        for cluster in [&self.west, &self.east] {
            cluster.registry.set(vec![namespace(active, version)]);
        }
    }

    /// A comparison of the namespace in west with east's.
    pub fn check(&self) -> Check {
        let (client, remotes) = (self.west.client.clone(), self.west.remotes.clone());
        Check::new(
            client,
            remotes,
            &namespace("west", 1),
            "east".into(),
            &Random::system(),
        )
    }

    /// Holds writes back in west, as what is stored says and as a barrier.
    pub async fn hold(&self) {
        let held = Namespace {
            pause: namespaces::Pause::Handover {
                until: Default::default(),
            },
            ..namespace("west", 1)
        };
        self.west.registry.set(vec![held]);
        let request = FreezeNamespaceRequest {
            namespace_id: NAMESPACE.to_owned(),
            hold: Some(time::duration_to_proto(Duration::from_secs(60))),
            ..Default::default()
        };
        self.west.client.freeze_all(&request).await.unwrap();
    }

    /// Streams both ways, and the first of their messages.
    pub async fn connect(&self) -> (Pulling, Pulling) {
        (self.west.pull().await, self.east.pull().await)
    }
}

impl Cluster {
    /// Starts to pull, and waits until all streams stand.
    pub async fn pull(&self) -> Pulling {
        let tasks = self.tasks.child("pulling");
        let deps = PullerDeps {
            unreachable: tokio::sync::watch::Sender::default().subscribe(),
            remotes: self.remotes.clone(),
            registry: self.registry.clone(),
            membership: self.membership.clone(),
            replication: self.client.clone(),
            dead_letters: self.dlq.clone(),
            clock: env().clock,
            settings: Settings::new(),
            metrics: Metrics::new(),
            tasks: tasks.clone(),
        };
        let pullers = Pullers::start(deps, &jobs(&self.membership, Role::Worker, &tasks));
        until("streams stand", || async {
            let all = pullers.status();
            !all.is_empty() && all.iter().all(|s| s.connected)
        })
        .await;
        Pulling(tasks)
    }

    /// Sends other clusters what they lack, until the answer is dropped.
    pub fn resync(&self) -> Pulling {
        let tasks = self.tasks.child("resync");
        let deps = ResyncDeps {
            remotes: self.remotes.clone(),
            shards: self.client.clone(),
            registry: self.registry.clone(),
            store: self.verifications.clone(),
            env: env(),
            settings: self.settings.clone(),
            metrics: Metrics::new(),
            tasks: tasks.clone(),
        };
        resync::start(deps, &jobs(&self.membership, Role::Worker, &tasks));
        Pulling(tasks)
    }

    /// Sets the clock wrong by so many milliseconds.
    pub fn skew(&self, millis: i64) {
        self.clock
            .skew_nanos
            .store(millis * 1_000_000, Ordering::SeqCst);
    }

    /// Runs of this workflow hold garbage from now on, and nothing of them is in memory.
    pub async fn corrupt(&self, workflow: &'static str) {
        *self.faults.corrupt.lock() = Some(workflow);
        self.reload_shard(workflow).await;
    }

    /// Makes the workflow's shard lose everything that it has in memory.
    pub async fn reload_shard(&self, workflow: &str) {
        let shard = self.shard(workflow).await.id();
        let now = self.clock.now_nanos();
        let taken = self
            .shard_store
            .shard_acquire(shard, "another", proto_ids::Timestamp::from_nanos(now))
            .await;
        taken.unwrap();
        let shard = self.shards.shard(shard).await.unwrap();
        let until = tokio::time::Instant::now() + Duration::from_secs(30);
        self.shards.freeze_probe(&[shard], until).await.unwrap_err();
    }

    pub async fn shard(&self, workflow: &str) -> Shard {
        let (namespace, workflow) = (NAMESPACE.into(), workflow.into());
        self.shards
            .for_workflow(&namespace, &workflow)
            .await
            .unwrap()
    }

    pub async fn start(&self, workflow: &str, run: &str) {
        self.start_with(workflow, run, Vec::new()).await;
    }

    pub async fn start_with(&self, workflow: &str, run: &str, callbacks: Vec<Callback>) {
        let key = key(workflow, run);
        let request = StartWorkflowExecutionRequest {
            workflow_id: workflow.to_owned(),
            workflow_type: Some(WorkflowType {
                name: "type".to_owned(),
            }),
            task_queue: Some(TaskQueue {
                name: "queue".to_owned(),
                ..Default::default()
            }),
            request_id: run.to_owned(),
            completion_callbacks: callbacks,
            ..Default::default()
        };
        let start = Start {
            key,
            request: Box::new(request),
            ..Default::default()
        };
        self.begin(start).await;
    }

    pub async fn begin(&self, start: Start) {
        let key = start.key.clone();
        let shard = self.shard(key.workflow_id.as_str()).await;
        let started = shard
            .transact(
                &key.namespace_id,
                &key.workflow_id,
                async |txn: &mut Txn| {
                    let context = txn.decision_context();
                    let (run, transition) = MutableState::start(start, &context.borrowed())
                        .map_err(|refusal| format!("{refusal:?}"))?;
                    txn.insert(
                        run,
                        transition.events,
                        transition.tasks,
                        CurrentChange::Become,
                    )
                    .map_err(|e| e.to_string())
                },
            )
            .await;
        started.unwrap();
    }

    pub async fn ask(&self, key: &RunKey, request: impl Into<Request>) {
        let shard = self.shard(key.workflow_id.as_str()).await;
        let done = shard
            .update(key, |run, ctx| Ok((run.handle(request, ctx)?, ())))
            .await;
        done.unwrap();
    }

    pub async fn signal(&self, workflow: &str, run: &str, name: &str) {
        let signal = Signal {
            name: name.to_owned(),
            ..Default::default()
        };
        self.ask(&key(workflow, run), signal).await;
    }

    pub async fn start_task(&self, workflow: &str, run: &str, scheduled: i64) {
        let request = StartWorkflowTask {
            scheduled_event_id: scheduled.into(),
            attempt: 0,
            request_id: format!("poll-{scheduled}"),
            identity: "worker".to_owned(),
            priority: None,
        };
        self.ask(&key(workflow, run), request).await;
    }

    pub async fn complete_task(
        &self,
        workflow: &str,
        run: &str,
        started: i64,
        commands: Vec<Command>,
    ) {
        let request = RespondWorkflowTaskCompletedRequest {
            commands,
            ..Default::default()
        };
        let request = CompleteWorkflowTask {
            scheduled_event_id: (started - 1).into(),
            started_event_id: started.into(),
            attempt: 1,
            request: Box::new(request),
            queries_pending: false,
            cache_epoch: Default::default(),
        };
        self.ask(&key(workflow, run), request).await;
    }

    /// Sends a run as if it had just changed.
    pub async fn send_again(&self, workflow: &str, run: &str) {
        let request = GenerateLastHistoryReplicationTasksRequest {
            namespace: "orders".to_owned(),
            execution: Some(WorkflowExecution {
                workflow_id: workflow.to_owned(),
                run_id: run.to_owned(),
            }),
            ..Default::default()
        };
        self.client
            .generate_last_history_replication_tasks(NAMESPACE, request)
            .await
            .unwrap();
    }

    /// A reader that has acknowledged, and lacks, all there is.
    pub async fn forget_backlog(&self, workflow: &str, reader: &str) {
        let shard = self.shard(workflow).await;
        let end = *shard.replication_watermark().borrow();
        let incarnation = &shard.replication_open(reader, "").incarnation;
        shard.replication_ack(reader, incarnation, end).unwrap();
    }

    /// Deletes a run as the active side does: the others are told.
    pub async fn delete(&self, workflow: &str, run: &str) {
        let shard = self.shard(workflow).await;
        let key = key(workflow, run);
        let told = shard
            .transact(
                &key.namespace_id,
                &key.workflow_id,
                async |txn: &mut Txn| {
                    let found = txn.run(&key.run_id).await.map_err(|e| e.to_string())?;
                    let version = found.ok_or("no such run")?.last_version();
                    let kind = TaskKind::ReplicateDelete;
                    let tasks = vec![Task {
                        version,
                        fire_at: None,
                        kind,
                    }];
                    txn.add_tasks(&key.run_id, tasks).map_err(|e| e.to_string())
                },
            )
            .await;
        told.unwrap();
        shard.delete_run(&key).await.unwrap();
    }

    pub async fn read<T>(
        &self,
        workflow: &str,
        run: &str,
        f: impl FnOnce(&MutableState) -> T,
    ) -> Option<T> {
        match self
            .shard(workflow)
            .await
            .read(&key(workflow, run), f)
            .await
        {
            Ok(value) => Some(value),
            Err(ReadError::NotFound) => None,
            Err(error) => panic!("{error}"),
        }
    }

    pub async fn current(&self, workflow: &str) -> Option<String> {
        let current = self.record(workflow).await;
        current.map(|record| record.run_id.to_string())
    }

    /// The current pointer.
    pub async fn record(&self, workflow: &str) -> Option<CurrentRecord> {
        let shard = self.shard(workflow).await;
        shard
            .current(&NAMESPACE.into(), &workflow.into())
            .await
            .unwrap()
    }

    /// Events of a run's current branch.
    pub async fn history(&self, workflow: &str, run: &str) -> Vec<HistoryEvent> {
        let shard = self.shard(workflow).await;
        let page = shard
            .history(&key(workflow, run), None, 1.into(), i64::MAX.into(), 10_000)
            .await
            .unwrap();
        let batches = page.batches.into_iter();
        batches
            .flat_map(|b| History::decode(b.data).unwrap().events)
            .collect()
    }
}

impl Cluster {
    /// Stops its shards and closes its port.
    pub async fn stop(self) {
        assert!(self.tasks.shutdown(Duration::from_secs(5)).await);
    }
}

impl Pulling {
    /// The network breaks.
    pub async fn stop(self) {
        assert!(self.0.shutdown(Duration::from_secs(5)).await);
    }
}

pub fn key(workflow: &str, run: &str) -> RunKey {
    RunKey {
        namespace_id: NamespaceId::new(NAMESPACE),
        workflow_id: workflow.into(),
        run_id: RunId::new(run),
    }
}

/// Waits for a condition, for at most as long as a broken test may take.
pub async fn until<F: Future<Output = bool>>(what: &str, mut check: impl FnMut() -> F) {
    let waiting = async {
        // A check can cost more CPU than the work that it waits for, so long waits check less often.
        let mut pause = Duration::from_millis(5);
        while !check().await {
            tokio::time::sleep(pause).await;
            pause = (pause * 3 / 2).min(Duration::from_millis(50));
        }
    };
    tokio::time::timeout(Duration::from_secs(20), waiting)
        .await
        .unwrap_or_else(|_| panic!("in vain waited until {what}"));
}

/// The content of a history, without what each cluster sets for itself.
pub fn outline(events: &[HistoryEvent]) -> Vec<(i64, i64, String)> {
    let name = |e: &HistoryEvent| {
        let name = e.event_type().as_str_name();
        name.trim_start_matches("EVENT_TYPE_").to_owned()
    };
    events
        .iter()
        .map(|e| (e.event_id, e.version, name(e)))
        .collect()
}

pub fn jobs(membership: &Membership, role: Role, tasks: &Tasks) -> Jobs {
    let election = Election::new(membership, role);
    Jobs::new(election, env().clock, &Metrics::new(), tasks)
}
