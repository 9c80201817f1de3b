//! One cluster in one process over the memory store: the real kernel, history and matching, and a worker
//! that is told what to answer.
//!
//! It is no node, which is called over its ports only: tests wait until every call has got as far as it can, which
//! cannot be told of calls on their way through a socket, and some look into the memory of shards.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use cluster_archive::{Archives, Backlog, LiveArchives};
use cluster_history::{
    Archiver, Batches, ExecutorDeps, HistoryDeps, HistoryService, Outbound, OutboundDeps,
    ScheduledStarts, executors,
};
use cluster_matching::{MatchingDeps, MatchingService};
use cluster_membership::{Member, Membership, Role};
use cluster_rpc::{ChannelOptions, Channels, HistoryClient, MatchingClient, Security};
use cluster_runtime::{Clock, Env, Metrics, Settings, SystemClock, Tasks, settings::Value};
use cluster_shard::{Shards, ShardsDeps, ShardsOptions};
use namespaces::{Archival, ClusterInfo, Clusters, Namespace, Registry};
use proto_ids::ShardId;
use proto_messages::{
    meridian::{history::v1 as history, matching::v1 as matching},
    temporal::api::{
        command::v1::{Command, command::Attributes},
        common::v1::{Payload, Payloads, WorkflowExecution, WorkflowType},
        enums::v1::{CommandType, EventType, HistoryEventFilterType, TaskQueueKind},
        history::v1::HistoryEvent,
        taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
        workflowservice::v1 as api,
    },
    time::duration_to_proto,
};
use schema_conformance::memory_store;
use schema_store::{
    StoreError,
    execution::{BranchRecord, HistoryNode},
    history::{HistoryRange, HistoryStore},
    memory::MemoryStore,
    visibility::query::Query,
};
use tokio::sync::watch;
use tonic::Status;

pub const NS: &str = "11111111-1111-4111-8111-111111111111";
pub const QUEUE: &str = "queue";
pub const STICKY: &str = "sticky";
/// Settings that differ from those of most tests.
type Changed = Vec<(&'static str, Value)>;

/// The setting that allows callbacks to the addresses of this pattern.
pub fn allowed_callbacks(pattern: &str) -> (&'static str, Value) {
    let address = [
        ("Pattern".to_owned(), Value::from(pattern)),
        ("AllowInsecure".to_owned(), Value::from(true)),
    ];
    let addresses = Value::List(vec![Value::Map(address.into())]);
    ("callback.allowedAddresses", addresses)
}

/// A running cluster.
pub struct World {
    pub history: HistoryClient,
    pub matching: MatchingClient,
    /// Reads of stored history.
    pub reads: Arc<HeldReads>,
    pub metrics: Metrics,
    pub store: MemoryStore,
    tasks: Tasks,
    pub shards: Shards,
    registry: Registry,
    env: Env,
    archives: Arc<Archives>,
}

/// The store's history, whose reads can be held back.
pub struct HeldReads {
    inner: Arc<dyn HistoryStore>,
    held: watch::Sender<bool>,
    waiting: watch::Sender<usize>,
}

impl HeldReads {
    fn before(inner: Arc<dyn HistoryStore>) -> Arc<Self> {
        Arc::new(Self {
            inner,
            held: watch::Sender::new(false),
            waiting: watch::Sender::new(0),
        })
    }

    /// Holds reads back, or lets them go on.
    pub fn hold(&self, held: bool) {
        self.held.send_replace(held);
    }

    /// Returns once a read is held back.
    pub async fn one_waits(&self) {
        let mut waiting = self.waiting.subscribe();
        let waits = tokio::time::timeout(Duration::from_secs(15), waiting.wait_for(|n| *n > 0));
        waits.await.expect("a read within 15 s").expect("watched");
    }
}

#[async_trait]
impl HistoryStore for HeldReads {
    async fn history_read(&self, range: HistoryRange) -> Result<Vec<HistoryNode>, StoreError> {
        self.waiting.send_modify(|n| *n += 1);
        let go = self.held.subscribe().wait_for(|held| !held).await.is_ok();
        assert!(go, "the world outlives its reads");
        self.waiting.send_modify(|n| *n -= 1);
        self.inner.history_read(range).await
    }

    async fn history_branches(
        &self,
        shard: ShardId,
        tree_id: &str,
    ) -> Result<Vec<BranchRecord>, StoreError> {
        self.inner.history_branches(shard, tree_id).await
    }

    async fn history_delete(&self, branch: &BranchRecord) -> Result<(), StoreError> {
        self.inner.history_delete(branch).await
    }
}

/// The namespace, active in the given cluster under the given version.
fn namespace(active: &str, version: i64) -> Namespace {
    Namespace {
        id: NS.into(),
        name: "test".into(),
        retention: Duration::from_secs(86_400),
        is_global: true,
        active_cluster: active.into(),
        clusters: vec!["here".into(), "there".into()],
        failover_version: version.into(),
        ..Namespace::default()
    }
}

fn cluster(name: &str, version: i64) -> ClusterInfo {
    ClusterInfo {
        name: name.into(),
        shard_count: 4,
        initial_failover_version: version,
        failover_version_increment: 10,
        format_level: Some(proto_ids::FormatLevel::LATEST),
        ..ClusterInfo::default()
    }
}

/// A wall clock that goes with the runtime's time, which a test can pause.
struct Following(i64, tokio::time::Instant);

impl Clock for Following {
    fn now_nanos(&self) -> i64 {
        self.0 + self.1.elapsed().as_nanos() as i64
    }
}

impl World {
    pub async fn new() -> Self {
        Self::over(memory_store(), Vec::new()).await
    }

    pub async fn with(settings: Changed) -> Self {
        Self::over(memory_store(), settings).await
    }

    /// For a test in paused time.
    pub async fn in_paused_time() -> Self {
        Self::archiving(Archives::default()).await
    }

    /// In paused time, with a namespace that has the default archives.
    pub async fn archiving(archives: Archives) -> Self {
        let clock = Following(SystemClock.now_nanos(), tokio::time::Instant::now());
        let env = Env::system().with_clock(Arc::new(clock));
        Self::within(env, memory_store(), Vec::new(), Arc::new(archives)).await
    }

    async fn over(store: MemoryStore, changed: Changed) -> Self {
        Self::within(Env::system(), store, changed, Arc::default()).await
    }

    async fn within(
        env: Env,
        store: MemoryStore,
        changed: Changed,
        archives: Arc<Archives>,
    ) -> Self {
        let tasks = Tasks::new("test");
        let usual = [
            ("history.workflowIdReuseMinimalInterval", Value::from("0s")),
            ("history.longPollExpirationInterval", Value::from("2s")),
            ("callback.retryPolicy.initialInterval", Value::from("200ms")),
            allowed_callbacks("127.0.0.1:*"),
        ];
        let settings = Settings::of(usual.into_iter().chain(changed));
        let mut archival = Archival {
            history_uri: archives.history.default_uri.clone(),
            visibility_uri: archives.visibility.default_uri.clone(),
            ..Archival::default()
        };
        archives.apply_defaults(&mut archival);
        let registry = Registry::fixed(vec![Namespace {
            archival,
            ..namespace("here", 1)
        }]);
        let clusters = Clusters::fixed(cluster("here", 1), vec![cluster("there", 2)]);
        let at = ([127, 0, 0, 1], 1).into();
        let membership = Membership::alone(Member {
            id: Env::system().random.uuid().to_string(),
            gossip: at,
            roles: vec![(Role::Matching, at), (Role::History, at)],
            incarnation: 1,
        });
        let (history, matching) = (HistoryClient::local(4), MatchingClient::local());
        let metrics = Metrics::new();
        let (clock, network) = (env.clock.clone(), env.network.clone());
        let mut handles = store.store();
        let reads = HeldReads::before(handles.history.clone());
        handles.history = reads.clone();
        let shards = Shards::start(
            ShardsOptions::default(),
            ShardsDeps {
                store: handles,
                membership: membership.clone(),
                registry: registry.clone(),
                clusters: clusters.clone(),
                overload: Default::default(),
                env: env.clone(),
                tasks: tasks.child("shards"),
                settings: settings.clone(),
                metrics: metrics.clone(),
            },
        );
        history.set_local(HistoryService::new(HistoryDeps {
            shards: shards.clone(),
            registry: registry.clone(),
            clusters: clusters.clone(),
            matching: matching.clone(),
            history: history.clone(),
            overload: None,
            clock: env.clock.clone(),
            settings: settings.clone(),
            metrics: metrics.clone(),
            tasks: tasks.child("history"),
        }));
        matching.set_local(MatchingService::new(MatchingDeps {
            format_level: Arc::new(|| proto_ids::FormatLevel::LATEST),
            orders_backlogs_from: proto_ids::FormatLevel::V1,
            backlog_writers: 1,
            store: store.store().task_queue,
            matching: matching.clone(),
            history: history.clone(),
            membership,
            overload: Default::default(),
            env: env.clone(),
            registry: registry.clone(),
            settings: settings.clone(),
            metrics: metrics.clone(),
            tasks: tasks.child("matching"),
        }));
        shards.run_queues(executors(ExecutorDeps {
            clock: clock.clone(),
            archiver: Archiver::start(
                LiveArchives::new((*archives).clone()),
                Backlog::new(store.store().record),
                registry.clone(),
                shards.clone(),
                settings.clone(),
                &metrics,
                &tasks,
            ),
            registry: registry.clone(),
            matching: matching.clone(),
            history: history.clone(),
            scheduled_starts: ScheduledStarts::new(settings.clone(), clock.clone()),
            reconnected_workers: Arc::new(namespaces::ReconnectedWorkers::new(
                store.store().record,
                clock.clone(),
            )),
            batches: Batches::new(store.store().visibility, settings.clone(), clock.clone()),
            outbound: Outbound::new(OutboundDeps {
                channels: Channels::new(
                    network.clone(),
                    Security::Plain,
                    ChannelOptions::between_clusters(),
                ),
                web: cluster_rpc::web::WebClient::new(network),
                registry: registry.clone(),
                clusters,
                token: Default::default(),
                clock,
                settings,
                metrics: metrics.clone(),
            }),
            metrics: metrics.clone(),
        }));
        Self {
            history,
            matching,
            reads,
            metrics,
            store,
            tasks,
            shards,
            registry,
            env,
            archives,
        }
    }

    /// Makes the namespace active in a cluster, as if the news had just arrived.
    pub fn fail_over(&self, to: &str, version: i64) {
        self.registry.set(vec![Namespace {
            retention: self.namespace().retention,
            archival: self.namespace().archival,
            ..namespace(to, version)
        }]);
    }

    /// For runs that close from now on.
    pub fn retain_for(&self, retention: Duration) {
        self.registry.set(vec![Namespace {
            retention,
            ..self.namespace()
        }]);
    }

    pub fn set_archival(&self, archival: Archival) {
        self.registry.set(vec![Namespace {
            archival,
            ..self.namespace()
        }]);
    }

    pub fn namespace(&self) -> Namespace {
        Namespace::clone(&self.registry.by_id(&NS.into()).unwrap())
    }

    /// Starts another process over the same store, without a word to the first, as after a crash.
    pub async fn take_over(&self) -> Self {
        Self::over(self.store.clone(), Vec::new()).await
    }

    /// Ends the process in the midst of whatever it does, and starts another one over what is stored.
    pub async fn crash(self) -> Self {
        self.tasks.shutdown(Duration::ZERO).await;
        let retention = self.namespace().retention;
        let next = Self::within(self.env, self.store, Vec::new(), self.archives).await;
        next.retain_for(retention);
        next
    }

    /// Stops everything and starts anew over what is stored.
    pub async fn reopen(self) -> Self {
        self.reopen_with(Vec::new()).await
    }

    pub async fn reopen_with(self, settings: Changed) -> Self {
        self.shards.drain().await;
        self.tasks.shutdown(Duration::from_secs(5)).await;
        Self::over(self.store, settings).await
    }

    pub async fn start(&self, id: &str) -> String {
        let request = start_request(id);
        self.start_with(request).await.expect("start").run_id
    }

    pub async fn start_with(
        &self,
        request: api::StartWorkflowExecutionRequest,
    ) -> Result<api::StartWorkflowExecutionResponse, Status> {
        let call = history::StartWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(request),
            ..Default::default()
        };
        self.history.start_workflow_execution(call).await
    }

    pub async fn signal(&self, id: &str, name: &str) -> Result<(), Status> {
        self.signal_as(id, name, "").await
    }

    pub async fn signal_as(&self, id: &str, name: &str, request_id: &str) -> Result<(), Status> {
        let request = api::SignalWorkflowExecutionRequest {
            workflow_execution: Some(execution(id, "")),
            signal_name: name.into(),
            request_id: request_id.into(),
            ..Default::default()
        };
        let call = history::SignalWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(request),
            ..Default::default()
        };
        self.history.signal_workflow_execution(call).await.map(drop)
    }

    pub async fn poll(&self) -> api::PollWorkflowTaskQueueResponse {
        self.poll_on(queue(QUEUE)).await
    }

    pub async fn poll_sticky(&self) -> api::PollWorkflowTaskQueueResponse {
        self.poll_on(TaskQueue {
            name: STICKY.into(),
            kind: TaskQueueKind::Sticky as i32,
            normal_name: QUEUE.into(),
        })
        .await
    }

    async fn poll_on(&self, queue: TaskQueue) -> api::PollWorkflowTaskQueueResponse {
        let call = matching::PollWorkflowTaskQueueRequest {
            namespace_id: NS.into(),
            request: Some(api::PollWorkflowTaskQueueRequest {
                task_queue: Some(queue),
                identity: "worker".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let polled = self.matching.poll_workflow_task_queue(call);
        let polled = tokio::time::timeout(Duration::from_secs(15), polled).await;
        polled.expect("a task within 15 s").expect("poll")
    }

    pub async fn poll_activity(&self) -> api::PollActivityTaskQueueResponse {
        let call = matching::PollActivityTaskQueueRequest {
            namespace_id: NS.into(),
            request: Some(api::PollActivityTaskQueueRequest {
                task_queue: Some(queue(QUEUE)),
                identity: "worker".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let polled = self.matching.poll_activity_task_queue(call);
        let polled = tokio::time::timeout(Duration::from_secs(15), polled).await;
        polled.expect("a task within 15 s").expect("poll")
    }

    pub async fn complete(
        &self,
        task: &api::PollWorkflowTaskQueueResponse,
        commands: Vec<Command>,
    ) -> Result<api::RespondWorkflowTaskCompletedResponse, Status> {
        self.complete_with(completion(task, commands)).await
    }

    pub async fn complete_with(
        &self,
        request: api::RespondWorkflowTaskCompletedRequest,
    ) -> Result<api::RespondWorkflowTaskCompletedResponse, Status> {
        let call = history::RespondWorkflowTaskCompletedRequest {
            namespace_id: NS.into(),
            request: Some(request),
        };
        self.history.respond_workflow_task_completed(call).await
    }

    pub async fn complete_activity(&self, token: Bytes, result: &str) -> Result<(), Status> {
        let request = api::RespondActivityTaskCompletedRequest {
            task_token: token,
            result: payloads(result),
            ..Default::default()
        };
        let call = history::RespondActivityTaskCompletedRequest {
            namespace_id: NS.into(),
            request: Some(request),
            gateway_attempt: None,
        };
        self.history
            .respond_activity_task_completed(call)
            .await
            .map(drop)
    }

    /// All events of a run; an empty run id means the current one.
    pub async fn events(&self, id: &str, run: &str) -> Vec<HistoryEvent> {
        let mut events = Vec::new();
        let mut token = Bytes::new();
        loop {
            let page = self
                .history_page(id, run, token, false)
                .await
                .expect("history");
            events.extend(page.history.unwrap_or_default().events);
            token = page.next_page_token;
            if token.is_empty() {
                return events;
            }
        }
    }

    pub async fn history_page(
        &self,
        id: &str,
        run: &str,
        token: Bytes,
        close_only: bool,
    ) -> Result<api::GetWorkflowExecutionHistoryResponse, Status> {
        let filter = match close_only {
            true => HistoryEventFilterType::CloseEvent,
            false => HistoryEventFilterType::AllEvent,
        };
        let request = api::GetWorkflowExecutionHistoryRequest {
            execution: Some(execution(id, run)),
            next_page_token: token,
            maximum_page_size: 3,
            wait_new_event: close_only,
            history_event_filter_type: filter as i32,
            ..Default::default()
        };
        let call = history::GetWorkflowExecutionHistoryRequest {
            namespace_id: NS.into(),
            request: Some(request),
            ..Default::default()
        };
        self.history.get_workflow_execution_history(call).await
    }

    /// Returns once so many runs of workflows are listed.
    pub async fn all_are_listed(&self, count: usize) {
        self.are_listed("WorkflowType = 'type'", count).await;
    }

    /// Returns once a query finds so many runs.
    pub async fn are_listed(&self, query: &str, count: usize) {
        let store = self.store.store().visibility;
        let query = Query::parse(query, &Default::default()).unwrap();
        let listed = async {
            loop {
                let found = store.visibility_count(&NS.into(), &query).await.unwrap();
                if found.total == count as i64 {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let listed = tokio::time::timeout(Duration::from_secs(15), listed).await;
        listed.unwrap_or_else(|_| panic!("{count} runs are not listed"));
    }

    /// The event that closes the run, waited for.
    pub async fn close_event(&self, id: &str, run: &str) -> HistoryEvent {
        for _ in 0..10 {
            let page = self
                .history_page(id, run, Bytes::new(), true)
                .await
                .expect("history");
            if let Some(event) = page.history.unwrap_or_default().events.pop() {
                return event;
            }
        }
        panic!("{id} did not close");
    }

    pub async fn describe(
        &self,
        id: &str,
    ) -> Result<api::DescribeWorkflowExecutionResponse, Status> {
        self.describe_run(id, "").await
    }

    pub async fn describe_run(
        &self,
        id: &str,
        run: &str,
    ) -> Result<api::DescribeWorkflowExecutionResponse, Status> {
        let request = api::DescribeWorkflowExecutionRequest {
            namespace: namespace("here", 1).name.to_string(),
            execution: Some(execution(id, run)),
        };
        let call = history::DescribeWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(request),
        };
        self.history.describe_workflow_execution(call).await
    }
}

/// Returns once every task of this process waits for an event, a timer or an answer: paused time moves on only then.
pub async fn all_wait() {
    tokio::time::pause();
    tokio::time::sleep(Duration::from_millis(1)).await;
    tokio::time::resume();
}

pub fn start_request(id: &str) -> api::StartWorkflowExecutionRequest {
    api::StartWorkflowExecutionRequest {
        namespace: "test".into(),
        workflow_id: id.into(),
        workflow_type: Some(WorkflowType {
            name: "type".into(),
        }),
        task_queue: Some(queue(QUEUE)),
        request_id: format!("start-{id}"),
        identity: "client".into(),
        ..Default::default()
    }
}

pub fn completion(
    task: &api::PollWorkflowTaskQueueResponse,
    commands: Vec<Command>,
) -> api::RespondWorkflowTaskCompletedRequest {
    api::RespondWorkflowTaskCompletedRequest {
        task_token: task.task_token.clone(),
        commands,
        identity: "worker".into(),
        ..Default::default()
    }
}

pub fn keep_cache() -> Option<StickyExecutionAttributes> {
    Some(StickyExecutionAttributes {
        worker_task_queue: Some(TaskQueue {
            name: STICKY.into(),
            kind: TaskQueueKind::Sticky as i32,
            normal_name: QUEUE.into(),
        }),
        schedule_to_start_timeout: Some(duration_to_proto(Duration::from_secs(5))),
    })
}

pub fn queue(name: &str) -> TaskQueue {
    TaskQueue {
        name: name.into(),
        kind: TaskQueueKind::Normal as i32,
        ..Default::default()
    }
}

pub fn execution(id: &str, run: &str) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: id.into(),
        run_id: run.into(),
    }
}

pub fn payloads(text: &str) -> Option<Payloads> {
    let payload = Payload {
        data: Bytes::copy_from_slice(text.as_bytes()),
        ..Default::default()
    };
    Some(Payloads {
        payloads: vec![payload],
    })
}

pub fn command(kind: CommandType, attributes: Attributes) -> Command {
    Command {
        command_type: kind as i32,
        attributes: Some(attributes),
        ..Default::default()
    }
}

pub fn complete_workflow(result: &str) -> Vec<Command> {
    let attributes =
        proto_messages::temporal::api::command::v1::CompleteWorkflowExecutionCommandAttributes {
            result: payloads(result),
        };
    vec![command(
        CommandType::CompleteWorkflowExecution,
        Attributes::CompleteWorkflowExecutionCommandAttributes(attributes),
    )]
}

pub fn kinds(events: &[HistoryEvent]) -> Vec<EventType> {
    for (i, event) in events.iter().enumerate() {
        assert_eq!(event.event_id, i as i64 + 1, "event ids are gapless");
    }
    events.iter().map(HistoryEvent::event_type).collect()
}

pub fn in_task(task: &api::PollWorkflowTaskQueueResponse) -> Vec<EventType> {
    let history = task.history.clone().unwrap_or_default();
    history
        .events
        .iter()
        .map(HistoryEvent::event_type)
        .collect()
}
