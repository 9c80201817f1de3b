//! Concurrency limits across versions, with a history whose attempts never end.

use std::sync::atomic::AtomicBool;

use cluster_deployments::{Editor, Limits, version};
use futures::future::join_all;
use history::slot_change::Change;
use namespaces::{Namespace, Registry};
use proto_messages::{
    meridian::{record::v1::VersionDirective, taskqueue::v1::SlotHolder},
    temporal::api::{
        deployment::v1::WorkerDeploymentOptions,
        enums::v1::WorkerVersioningMode,
        taskqueue::v1::{ConcurrencyLimit, ConcurrencyLimitConfig, TaskQueueConfig},
    },
};

use super::*;

const START_TAKES: Duration = Duration::from_millis(10);

#[derive(Default)]
struct SlotHistory {
    unreported: Mutex<Vec<Change>>,
    /// Workflow ids, in the order of their starts.
    started: Mutex<Vec<String>>,
    terminated: Mutex<Vec<String>>,
    is_counting: AtomicBool,
    /// Set to end the current session.
    has_doubt: AtomicBool,
}

#[tonic::async_trait]
impl HistoryService for SlotHistory {
    async fn open_slot_session(
        &self,
        _: Request<history::OpenSlotSessionRequest>,
    ) -> Result<Response<history::OpenSlotSessionResponse>, Status> {
        assert!(self.started.lock().is_empty(), "the session has ended");
        Ok(Response::new(history::OpenSlotSessionResponse {
            shard_ids: vec![1, 2, 3, 4],
            is_counting: self.is_counting.load(Ordering::Relaxed),
            ..Default::default()
        }))
    }

    async fn poll_slot_session(
        &self,
        _: Request<history::PollSlotSessionRequest>,
    ) -> Result<Response<history::PollSlotSessionResponse>, Status> {
        tokio::time::sleep(5 * START_TAKES).await;
        if self.has_doubt.swap(false, Ordering::Relaxed) {
            return Err(status::unavailable("the slot session has ended"));
        }
        let changes = std::mem::take(&mut *self.unreported.lock()).into_iter();
        Ok(Response::new(history::PollSlotSessionResponse {
            changes: Vec::from_iter(changes.map(|it| history::SlotChange { change: Some(it) })),
            is_counting: self.is_counting.load(Ordering::Relaxed),
        }))
    }

    async fn check_task(
        &self,
        request: Request<CheckTaskRequest>,
    ) -> Result<Response<history::Empty>, Status> {
        let workflow_id = request.into_inner().execution.unwrap().workflow_id;
        match self.terminated.lock().contains(&workflow_id) {
            true => Err(status::not_found("the task is obsolete")),
            false => Ok(Response::new(history::Empty {})),
        }
    }

    async fn record_activity_task_started(
        &self,
        request: Request<history::RecordActivityTaskStartedRequest>,
    ) -> Result<Response<api::PollActivityTaskQueueResponse>, Status> {
        let request = request.into_inner();
        let workflow_id = request.execution.unwrap().workflow_id;
        self.started.lock().push(workflow_id.clone());
        tokio::time::sleep(START_TAKES).await;
        self.unreported.lock().extend([
            Change::Taken(SlotHolder {
                fairness_key: workflow_id[..1].to_owned(),
                workflow_id,
                ..Default::default()
            }),
            Change::SettledTicket(request.slot.unwrap().number),
        ]);
        Ok(Response::new(api::PollActivityTaskQueueResponse {
            task_token: "token".into(),
            ..Default::default()
        }))
    }
}

fn limited(concurrent_tasks: i32, per_key: &str) -> Vec<Namespace> {
    let config = TaskQueueConfig {
        queue_concurrency_limit: Some(ConcurrencyLimitConfig {
            concurrency_limit: Some(ConcurrencyLimit { concurrent_tasks }),
            metadata: None,
        }),
        ..Default::default()
    };
    let limits = Limits {
        deployments: 1,
        versions: 2,
        task_queues: 1,
        bytes: 1 << 20,
    };
    let mut editor = Editor::new(
        &Default::default(),
        Default::default(),
        Default::default(),
        limits,
    );
    for build_id in ["old", "new"] {
        let version = version::new("shop", build_id);
        editor
            .register(&version, "q", TaskQueueType::Activity)
            .unwrap();
    }
    vec![Namespace {
        id: NAMESPACE.into(),
        deployments: editor.finish(),
        task_queues: [(("q".to_owned(), ACTIVITY), config)].into(),
        data: [("meridian.concurrencyPerKey/q".into(), per_key.into())].into(),
        ..Default::default()
    }]
}

struct Limited {
    world: World,
    history: Arc<SlotHistory>,
    registry: Registry,
}

impl Limited {
    /// Begins with a limit of 0.
    fn new() -> Self {
        let registry = Registry::fixed(limited(0, "off"));
        let history = Arc::new(SlotHistory::default());
        let world = world_served_by(&MemoryStore::new(), registry.clone(), Some(history.clone()));
        Self {
            world,
            history,
            registry,
        }
    }

    /// The first letter of the id is the fairness key.
    async fn add(&self, build_id: &str, id: &str, priority_key: i32) {
        let request = AddTaskRequest {
            namespace_id: NAMESPACE.into(),
            execution: Some(WorkflowExecution {
                workflow_id: id.into(),
                ..Default::default()
            }),
            task_queue: queue("q", TaskQueueKind::Normal),
            priority: Some(Priority {
                priority_key,
                fairness_key: id[..1].into(),
                ..Default::default()
            }),
            directive: Some(Box::new(VersionDirective {
                pinned: Some(version::new("shop", build_id)),
                ..Default::default()
            })),
            ..Default::default()
        };
        let added = self.world.matching.add_activity_task(Request::new(request));
        added.await.unwrap();
    }

    /// Returns whether the worker got a task.
    async fn poll(&self, build_id: &str) -> bool {
        let request = PollActivityTaskQueueRequest {
            namespace_id: NAMESPACE.into(),
            request: Some(api::PollActivityTaskQueueRequest {
                task_queue: queue("q", TaskQueueKind::Normal),
                worker_instance_key: build_id.into(),
                deployment_options: Some(WorkerDeploymentOptions {
                    deployment_name: "shop".into(),
                    build_id: build_id.into(),
                    worker_versioning_mode: WorkerVersioningMode::Versioned.into(),
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        let polled = self
            .world
            .matching
            .poll_activity_task_queue(Request::new(request));
        !polled.await.unwrap().into_inner().task_token.is_empty()
    }

    /// Raises the limits while four polls of each version wait. Returns the started tasks by name.
    async fn raise(&self, total: i32, per_key: &str) -> Vec<String> {
        let polls = join_all(["old", "new"].repeat(4).into_iter().map(|it| self.poll(it)));
        tokio::join!(polls, async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.registry.set(limited(total, per_key));
        });
        let mut started = self.history.started.lock().clone();
        started.sort();
        started
    }
}

#[tokio::test(start_paused = true)]
async fn each_free_slot_goes_to_the_most_urgent_task_of_any_version() {
    let limited = Limited::new();
    for (id, priority) in [("a1", 1), ("a2", 1), ("b", 5), ("c", 5)] {
        limited.add("old", id, priority).await;
    }
    for id in ["x", "y"] {
        limited.add("new", id, 2).await;
    }
    // The key of a2 is full after a1, so a2 must not let b or c pass x and y.
    assert_eq!(limited.raise(3, "1").await, ["a1", "x", "y"]);
}

#[tokio::test(start_paused = true)]
async fn dispatch_waits_for_a_second_scan_too() {
    let limited = Limited::new();
    let history = &limited.history;
    history.is_counting.store(true, Ordering::Relaxed);
    limited.add("old", "a", 1).await;
    assert!(!limited.poll("old").await);
    history.is_counting.store(false, Ordering::Relaxed);
    assert!(!limited.poll("old").await);

    history.is_counting.store(true, Ordering::Relaxed);
    history.has_doubt.store(true, Ordering::Relaxed);
    let began = tokio::time::Instant::now();
    tokio::time::sleep(Duration::from_secs(1)).await;
    limited.registry.set(self::limited(1, "off"));
    assert!(limited.poll("old").await);
    assert!(Duration::from_secs(5) <= began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn tasks_that_end_behind_a_waiting_one_leave_the_backlog() {
    let limited = Limited::new();
    for id in ["a", "b", "c"] {
        limited.add("old", id, 1).await;
    }
    let backlog_after_polls = async || {
        for _ in 0..3 {
            assert!(!limited.poll("old").await);
        }
        let queues = limited.world.matching.engine.all();
        queues.iter().map(|it| it.backlog_count()).max()
    };
    assert_eq!(backlog_after_polls().await, Some(3));
    limited.history.terminated.lock().push("b".into());
    assert_eq!(backlog_after_polls().await, Some(2));
}
