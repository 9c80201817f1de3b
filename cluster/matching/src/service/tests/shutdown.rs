//! The order of the last responses to a worker that shuts down.

use tokio::{sync::Notify, time::Instant};

use super::*;

const START_TAKES: Duration = Duration::from_secs(2);

#[derive(Default)]
struct SlowHistory {
    is_starting: Notify,
}

#[tonic::async_trait]
impl HistoryService for SlowHistory {
    async fn record_activity_task_started(
        &self,
        _: Request<history::RecordActivityTaskStartedRequest>,
    ) -> Result<Response<api::PollActivityTaskQueueResponse>, Status> {
        self.is_starting.notify_one();
        tokio::time::sleep(START_TAKES).await;
        Ok(Response::new(api::PollActivityTaskQueueResponse {
            task_token: "token".into(),
            ..Default::default()
        }))
    }
}

/// Returns whether the poll got a task, and when it ended.
async fn poll(world: &World, worker: &str) -> (bool, Instant) {
    let request = Request::new(PollActivityTaskQueueRequest {
        namespace_id: NAMESPACE.into(),
        request: Some(api::PollActivityTaskQueueRequest {
            task_queue: queue("q", TaskQueueKind::Normal),
            worker_instance_key: worker.into(),
            ..Default::default()
        }),
        ..Default::default()
    });
    let polled = world.matching.poll_activity_task_queue(request).await;
    let has_task = !polled.unwrap().into_inner().task_token.is_empty();
    (has_task, Instant::now())
}

async fn shut_down(world: &World, worker: &str) {
    let request = Request::new(ShutdownWorkerRequest {
        namespace_id: NAMESPACE.into(),
        request: Some(api::ShutdownWorkerRequest {
            worker_instance_key: worker.into(),
            ..Default::default()
        }),
    });
    world.matching.shutdown_worker(request).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn empty_responses_follow_the_last_task_of_their_own_worker() {
    let history = Arc::new(SlowHistory::default());
    let registry = namespaces::Registry::fixed(Vec::new());
    let world = world_served_by(&MemoryStore::new(), registry, Some(history.clone()));
    let task = Request::new(AddTaskRequest {
        namespace_id: NAMESPACE.into(),
        execution: Some(WorkflowExecution::default()),
        task_queue: queue("q", TaskQueueKind::Normal),
        ..Default::default()
    });
    world.matching.add_activity_task(task).await.unwrap();

    let (starting, (parked, idle, late)) = tokio::join!(poll(&world, "busy"), async {
        history.is_starting.notified().await;
        tokio::join!(biased; poll(&world, "busy"), poll(&world, "idle"), async {
            shut_down(&world, "busy").await;
            shut_down(&world, "idle").await;
            poll(&world, "busy").await
        })
    });

    let (has_task, task_left_at) = starting;
    assert!(has_task);
    for (has_task, ended_at) in [parked, late] {
        assert!(!has_task);
        assert!(task_left_at < ended_at && ended_at < task_left_at + START_TAKES);
    }
    assert!(!idle.0 && idle.1 < task_left_at);
}
