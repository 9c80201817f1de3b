//! All task queues this process has loaded. Loading takes the queue's fence; unloading gives waiting polls
//! and held tasks back to their callers, who find the new owner.

mod acquisitions;
mod adding;
mod concurrency;
mod failover;
mod obsolete;
mod owners;
mod probe;
mod rounds;
mod slot_session;
mod sticky;
mod versions;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use cluster_deployments::Version;
use cluster_membership::{Membership, Role};
use cluster_rpc::{HistoryClient, MatchingClient, matching::task_queue_key, status};
use cluster_runtime::{
    CancellationToken, Env, Key, Metrics, Overload, Settings,
    settings::Setting,
    task::{TaskKind, Tasks},
};
use namespaces::Registry;
use parking_lot::Mutex;
use proto_ids::{FormatLevel, RangeId, Timestamp, maps::HashMap};
use proto_messages::{
    meridian::nexus::v1::NexusAnswer,
    temporal::api::{
        taskqueue::v1::TaskQueueConfig,
        workflowservice::v1::{
            PollWorkflowTaskQueueResponse as Task, RespondQueryTaskCompletedRequest,
        },
    },
};
use schema_store::{
    StoreError,
    task_queue::{TaskQueueKey, TaskQueueStore},
};
use tokio::sync::OnceCell;
use tonic::Status;

pub(crate) use self::rounds::Round;
use self::{acquisitions::Acquisitions, owners::Owners, rounds::Rounds};
use crate::{
    answers::Answers,
    backlog::{self, Backlog},
    eviction::{Evictions, Recipient},
    metrics::MatchingMetrics,
    open_polls::OpenPolls,
    pace::Pace,
    queue::{Part, Queue},
    slot_count::SlotCount,
    task::Waiting,
    turns,
    workers::Workers,
};

/// How often finished tasks are deleted, queues that moved are unloaded, and idle ones dropped.
const SWEEP: Duration = Duration::from_secs(1);
/// A queue that is not used for this long is unloaded.
const IDLE: Duration = Duration::from_secs(300);
/// How long a description waits for the count of a backlog that was just loaded.
const COUNT_WAIT: Duration = Duration::from_secs(2);

/// The dependencies of the service.
pub struct MatchingDeps {
    /// The durable backlog.
    pub store: Arc<dyn TaskQueueStore>,
    /// Concurrent transactions that append to backlogs.
    pub backlog_writers: usize,
    /// Returns the cluster's active format level.
    pub format_level: Arc<dyn Fn() -> FormatLevel + Send + Sync>,
    /// The level from which every host finds the tasks that `store` keeps in dispatch order.
    pub orders_backlogs_from: FormatLevel,
    /// Where tasks are started.
    pub history: HistoryClient,
    /// Where the other parts of a task queue are.
    pub matching: MatchingClient,
    /// The ownership of queues.
    pub membership: Membership,
    /// The wall clock and ids.
    pub env: Env,
    /// The namespaces, which have the configuration of their task queues.
    pub registry: Registry,
    /// Is told which queues are behind.
    pub overload: Overload,
    /// The settings of the moment.
    pub settings: Settings,
    /// Metrics of the process.
    pub metrics: Metrics,
    /// Tasks of the process.
    pub tasks: Tasks,
}

pub(crate) struct Engine {
    /// For the tasks that it spawns.
    this: Weak<Self>,
    pub(crate) store: Arc<dyn TaskQueueStore>,
    pub(crate) history: HistoryClient,
    pub(crate) matching: MatchingClient,
    pub(crate) membership: Membership,
    pub(crate) env: Env,
    format_level: Arc<dyn Fn() -> FormatLevel + Send + Sync>,
    orders_backlogs_from: FormatLevel,
    registry: Registry,
    overload: Overload,
    tasks: Tasks,
    backlog: Backlog,
    acquisitions: Acquisitions,
    queues: Mutex<HashMap<TaskQueueKey, Arc<OnceCell<Arc<Queue>>>>>,
    /// The keys of the loaded queues of versions, by the key of their unversioned queue.
    version_keys: Mutex<HashMap<TaskQueueKey, Vec<TaskQueueKey>>>,
    /// By the key of the unversioned queue.
    paces: Mutex<HashMap<TaskQueueKey, Weak<Mutex<Pace>>>>,
    /// By the key of the unversioned queue, for task queues with a concurrency limit.
    slot_counts: Mutex<HashMap<TaskQueueKey, Weak<SlotCount>>>,
    /// Callers that wait for a worker's answer to a query, by query id.
    pub(crate) queries: Answers<RespondQueryTaskCompletedRequest>,
    /// The same of Nexus tasks.
    pub(crate) nexus_tasks: Answers<NexusAnswer>,
    pub(crate) evictions: Evictions,
    pub(crate) workers: Workers,
    pub(crate) open_polls: OpenPolls,
    pub(crate) settings: Settings,
    pub(crate) metrics: MatchingMetrics,
}

impl Engine {
    pub(crate) fn start(deps: MatchingDeps) -> Arc<Self> {
        let metrics = MatchingMetrics::new(&deps.metrics, deps.registry.clone());
        let MatchingDeps {
            store,
            tasks,
            settings,
            env,
            ..
        } = deps;
        let (backlog, inboxes) = Backlog::new(deps.backlog_writers);
        let engine = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            store: store.clone(),
            history: deps.history,
            matching: deps.matching,
            membership: deps.membership,
            workers: Workers::new(settings.clone(), env.clock.clone()),
            open_polls: OpenPolls::default(),
            settings,
            env,
            format_level: deps.format_level,
            orders_backlogs_from: deps.orders_backlogs_from,
            registry: deps.registry,
            overload: deps.overload,
            tasks: tasks.clone(),
            backlog,
            acquisitions: Acquisitions::start(store.clone(), &tasks),
            queues: Mutex::default(),
            version_keys: Mutex::default(),
            paces: Mutex::default(),
            slot_counts: Mutex::default(),
            evictions: Evictions::default(),
            queries: Answers::new(),
            nexus_tasks: Answers::new(),
            metrics,
        });
        for inbox in inboxes {
            backlog::start(inbox, store.clone(), Arc::downgrade(&engine), &tasks);
        }
        let weak = Arc::downgrade(&engine);
        let stopping = tasks.token(TaskKind::Queue);
        let ring = engine.membership.watch(Role::Matching);
        let namespaces = engine.registry.watch();
        let epochs = engine.registry.epoch().watch();
        tasks.spawn_restarting(TaskKind::Queue, "task-queue-upkeep", move || {
            let (weak, stopping) = (weak.clone(), stopping.clone());
            let mut owners = Owners::new(ring.clone());
            let mut rounds = Rounds::new(ring.clone(), namespaces.clone());
            let mut epochs = epochs.clone();
            async move {
                loop {
                    let stop = stopping
                        .run_until_cancelled(tokio::time::sleep(SWEEP))
                        .await
                        .is_none();
                    let Some(engine) = weak.upgrade() else { return };
                    if epochs.borrow_and_update().has_changed() {
                        engine.unload_all("the database went back in time");
                    }
                    engine.sweep(rounds.next()).await;
                    if owners.are_to_be_compared() {
                        engine.unload_taken().await;
                    }
                    if stop {
                        engine.unload_all("the process is stopping");
                        return;
                    }
                }
            }
        });
        engine
    }

    /// Cancelled when the process begins to stop.
    pub(crate) fn stopping(&self) -> CancellationToken {
        self.tasks.stopping()
    }

    /// Address of this process, for describe and tokens.
    pub(crate) fn address(&self) -> String {
        self.membership
            .me()
            .rpc(Role::Matching)
            .map_or_else(String::new, |at| at.to_string())
    }

    /// The queue, loaded. A sticky queue has no durable part: its tasks are safe by their
    /// schedule-to-start timeout, which history always arms.
    pub(crate) async fn queue(
        &self,
        base: &TaskQueueKey,
        version: Option<&Version>,
        part: Part,
        begins_as: &str,
    ) -> Result<Arc<Queue>, Status> {
        let key = || versions::stored_key(base, version);
        let cell = self.queues.lock().entry(key()).or_default().clone();
        let load = || async {
            let key = key();
            let range = match part {
                Part::Root => self.acquisitions.acquire(key.clone()).await?,
                Part::Child | Part::Sticky => RangeId::default(),
            };
            tracing::debug!(namespace_id = %key.namespace_id, task_queue = %key.name, kind = key.kind, %range, "task queue loaded");
            let queue = Queue::new(
                key.clone(),
                part,
                self.env.clock.clone(),
                &self.overload,
                begins_as,
                range,
            );
            let queue = Arc::new(queue.of_version(base, version));
            self.share_pace(&queue);
            if self.setting(&turns::ENABLED, base) {
                queue.take_turns();
            }
            self.configure(&queue);
            // The first poll must find the most urgent task, and the first append the current turn.
            queue
                .refill(self.store.as_ref())
                .await
                .map_err(unreadable)?;
            self.reorder_if_short(&queue).await?;
            // After the refill, which under a limit per key can pass the whole backlog.
            self.limit_concurrency(&queue);
            self.join_family(&queue);
            Ok::<_, Status>(queue)
        };
        let queue = match cell.get() {
            Some(queue) => queue.clone(),
            // Boxed: every waiting poll would have room for it.
            None => Box::pin(cell.get_or_try_init(load)).await?.clone(),
        };
        self.read_backlog(&queue);
        Ok(queue)
    }

    /// What a setting is for a task queue.
    pub(crate) fn setting<T: Setting>(&self, setting: &'static Key<T>, queue: &TaskQueueKey) -> T {
        self.setting_by_name(setting, &queue.namespace_id, &queue.name)
    }

    pub(crate) fn setting_by_name<T: Setting>(
        &self,
        setting: &'static Key<T>,
        namespace_id: &proto_ids::NamespaceId,
        queue: &str,
    ) -> T {
        let namespace = self.registry.by_id(namespace_id);
        let namespace = namespace.as_ref().map_or("", |n| n.name.as_str());
        self.settings.get_for_task_queue(setting, namespace, queue)
    }

    /// Tells the queue what operators configured, and what the format level allows.
    fn configure(&self, queue: &Arc<Queue>) {
        if queue.part == Part::Root {
            queue.configure(self.config_of(queue));
            if self.orders_backlogs_from <= (self.format_level)() {
                queue.order_backlog();
            }
        }
    }

    /// What operators configured for the queue, as far as this host knows.
    pub(crate) fn config_of(&self, queue: &Queue) -> Option<TaskQueueConfig> {
        let namespace = self.registry.by_id(&queue.key.namespace_id)?;
        let config = namespace.task_queue_config(&queue.base().name, queue.key.kind);
        config.cloned()
    }

    /// Reads the changes of namespaces that other hosts have stored.
    pub(crate) async fn catch_up_with_namespaces(&self) -> Result<(), Status> {
        let caught_up = self.registry.catch_up().await;
        caught_up.map_err(|error| status::unavailable(error.to_string()))
    }

    /// The queue if it is loaded.
    pub(crate) fn loaded(&self, key: &TaskQueueKey) -> Option<Arc<Queue>> {
        self.queues.lock().get(key)?.get().cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Queue>> {
        let queues = self.queues.lock();
        queues.values().filter_map(|c| c.get().cloned()).collect()
    }

    /// Drops the queue from memory; the next use loads it, here or at its new owner.
    pub(crate) fn unload(&self, queue: &Arc<Queue>, reason: &str) {
        {
            let mut queues = self.queues.lock();
            let same = queues
                .get(&queue.key)
                .and_then(|c| c.get())
                .is_some_and(|q| Arc::ptr_eq(q, queue));
            if same {
                queues.remove(&queue.key);
                self.leave_family(queue);
            }
        }
        tracing::debug!(namespace_id = %queue.key.namespace_id, task_queue = %queue.key.name, reason, "task queue unloaded");
        queue.close();
    }

    fn unload_all(&self, reason: &str) {
        for queue in self.all() {
            self.unload(&queue, reason);
        }
    }

    /// Returns what a worker gets now, if its cached copy of the task's run may be stale.
    pub(crate) fn hold(&self, recipient: Recipient, cache_epoch: u64, task: Task) -> Task {
        let (nonce, _) = self.env.random.uuid().as_u64_pair();
        self.evictions.hold(recipient, cache_epoch, task, nonce)
    }

    /// Counts a poll that got this task.
    pub(crate) fn polled(&self, queue: &Queue, task: &Waiting) {
        let now = Timestamp::from_nanos(self.env.clock.now_nanos());
        self.metrics.polled(queue, task, now);
    }

    /// Counts the tasks that earlier owners left. The reader continues if that takes too long.
    pub(crate) async fn count_backlog(&self, queue: &Queue) -> Result<(), Status> {
        let count = async {
            while !queue.is_counted() {
                queue
                    .count_more(self.store.as_ref())
                    .await
                    .map_err(unreadable)?;
            }
            Ok(())
        };
        tokio::time::timeout(COUNT_WAIT, count)
            .await
            .unwrap_or(Ok(()))
    }

    /// Reads more of the backlog in the background, if there is any to read and room for it.
    pub(crate) fn read_backlog(&self, queue: &Arc<Queue>) {
        let Some(reading) = queue.begin_read() else {
            return;
        };
        let (store, queue) = (self.store.clone(), queue.clone());
        self.tasks.spawn(TaskKind::Background, "backlog-reader", async move {
            let _reading = reading;
            while queue.wants_read() {
                let read = async {
                    queue.refill(store.as_ref()).await?;
                    queue.count_more(store.as_ref()).await
                };
                if let Err(error) = read.await {
                    // The next poll, append or sweep retries.
                    tracing::warn!(task_queue = %queue.key.name, %error, "cannot read the task queue's backlog");
                    return;
                }
            }
        });
    }

    async fn sweep(self: &Arc<Self>, round: Round) {
        self.workers.sweep();
        self.evictions.sweep();
        let ring = self.membership.ring(Role::Matching);
        if round == Round::All {
            self.paces.lock().retain(|_, pace| 0 < pace.strong_count());
        }
        let mut all = self.all();
        all.retain(|queue| round == Round::All || !queue.is_at_rest());
        self.metrics.backlogs(all.iter().map(Arc::as_ref), round);
        self.metrics.slots(&self.slot_counts());
        let mut loading = HashMap::default();
        for queue in all {
            // A task can arrive, or come back from a canceled poll, just after a shutdown.
            self.return_sticky_tasks(&queue);
            queue.look();
            self.configure(&queue);
            self.limit_concurrency(&queue);
            match queue.delete_finished(self.store.as_ref()).await {
                Ok(()) => {}
                Err(StoreError::Fenced(_)) => {
                    self.unload(&queue, "another host acquired it");
                    continue;
                }
                // Tried again with the next sweep; until then tasks are only kept longer.
                Err(error) => {
                    tracing::warn!(task_queue = %queue.key.name, %error, "cannot trim the task queue");
                }
            }
            let key = task_queue_key(
                queue.key.namespace_id.as_str(),
                &queue.base().name,
                queue.key.kind,
            );
            let mine = ring.owner(&key).is_none_or(|m| self.membership.is_me(m));
            if !mine {
                self.unload(&queue, "it moved to another host");
            } else if queue.is_idle(IDLE) {
                self.unload(&queue, "idle");
            } else {
                self.read_backlog(&queue);
                self.drop_obsolete(&queue);
                self.reroute(&queue, &mut loading);
            }
        }
    }

    /// Unloads queues that another process has acquired. It took this one for dead, or saw another ring, and gave them
    /// back when it learned better: nobody would read what it has left.
    async fn unload_taken(&self) {
        for queue in self.all() {
            if queue.part != Part::Root {
                continue;
            }
            match self.store.task_queue_range(&queue.key).await {
                Ok(range) if range.is_none_or(|range| range == queue.range()) => {}
                Ok(_) => self.unload(&queue, "another host acquired it"),
                // The next look is soon enough.
                Err(error) => {
                    tracing::debug!(task_queue = %queue.key.name, %error, "cannot look at the task queue");
                }
            }
        }
    }
}

fn unreadable(error: StoreError) -> Status {
    status::unavailable(format!("cannot read the backlog: {error}"))
}
