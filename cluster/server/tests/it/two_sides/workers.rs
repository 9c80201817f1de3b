//! Workers that keep running through a failover: their tokens, caches and tasks in flight.

use cluster_server::config::RedirectionPolicy;
use proto_messages::temporal::api::{
    command::v1::{Command, command::Attributes},
    enums::v1::{EventType as E, QueryResultType, TaskQueueKind},
    query::v1::WorkflowQuery,
    taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use super::pair::*;
use crate::cluster::{Cluster, activity, settings, stop, until, within};

const PYTHON: &str = "temporal-python";

fn sticky_queue() -> Option<TaskQueue> {
    Some(TaskQueue {
        name: "sticky".into(),
        kind: TaskQueueKind::Sticky.into(),
        normal_name: "a".into(),
    })
}

async fn poll(
    cluster: &Cluster,
    sdk: &str,
    worker: &str,
    task_queue: Option<TaskQueue>,
) -> WorkflowTask {
    let request = api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue,
        identity: worker.into(),
        ..Default::default()
    };
    let mut request = within(request, 30_000);
    request
        .metadata_mut()
        .insert("client-name", sdk.parse().unwrap());
    let task = cluster.workflows().poll_workflow_task_queue(request).await;
    let task = task.unwrap().into_inner();
    assert!(!task.task_token.is_empty(), "{worker} got no task");
    task
}

fn first_event(task: &WorkflowTask) -> (i64, E) {
    let first = &task.history.as_ref().unwrap().events[0];
    (first.event_id, first.event_type())
}

const FULL: (i64, E) = (1, E::WorkflowExecutionStarted);
const EVICTION: (i64, E) = (1, E::WorkflowTaskScheduled);

/// Completes the task, and asks for the next one on the sticky queue.
async fn keep(cluster: &Cluster, task: &WorkflowTask) {
    let sticky_attributes = Some(StickyExecutionAttributes {
        worker_task_queue: sticky_queue(),
        schedule_to_start_timeout: std::time::Duration::from_secs(60).try_into().ok(),
    });
    cluster
        .answer(api::RespondWorkflowTaskCompletedRequest {
            sticky_attributes,
            ..completion(task)
        })
        .await;
}

/// Responds as a worker that has the run in its cache.
async fn evict(cluster: &Cluster, task: &WorkflowTask) {
    assert_eq!(first_event(task), EVICTION);
    let request = api::RespondWorkflowTaskCompletedRequest {
        commands: completing(),
        ..completion(task)
    };
    let refused = cluster
        .workflows()
        .respond_workflow_task_completed(request)
        .await;
    assert_eq!(refused.unwrap_err().code(), Code::NotFound);
}

/// Takes the next task from the sticky queue, which must be polled before the task is dispatched.
async fn signal_sticky(cluster: &Cluster) -> WorkflowTask {
    let (task, ()) = tokio::join!(poll(cluster, PYTHON, "one", sticky_queue()), async {
        until("the sticky queue has a poller", async || {
            let request = api::DescribeTaskQueueRequest {
                namespace: "orders".into(),
                task_queue: sticky_queue(),
                ..Default::default()
            };
            let described = cluster.workflows().describe_task_queue(request).await;
            !described.unwrap().into_inner().pollers.is_empty()
        })
        .await;
        cluster.signal("a").await;
    });
    task
}

async fn switch_over(from: &Cluster, to: &Cluster) {
    alike(from, to, &["a"]).await;
    from.hold(true).await;
    fail_over(from, to, &[]).await;
}

/// East takes over by force a run that has completed one workflow task.
async fn forced() -> (Cluster, Cluster) {
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", Vec::new()).await;
    alike(&west, &east, &["a"]).await;
    east.fail_over_to("east").await;
    east.hears_of(&east).await;
    (west, east)
}

#[tokio::test]
async fn after_a_forced_failover_each_worker_drops_the_run_once_before_it_gets_a_task() {
    simulate();
    let (west, east) = forced().await;
    east.signal("a").await;
    evict(&east, &poll(&east, PYTHON, "one", queue("a")).await).await;
    let task = poll(&east, PYTHON, "one", queue("a")).await;
    assert_eq!(first_event(&task), FULL);
    east.answer(completion(&task)).await;

    east.signal("a").await;
    let task = poll(&east, PYTHON, "one", queue("a")).await;
    assert_eq!(first_event(&task), FULL);
    east.answer(completion(&task)).await;

    // This worker has no cached run and fails the eviction task, while its next poll already waits.
    east.signal("a").await;
    let eviction = poll(&east, PYTHON, "two", queue("a")).await;
    assert_eq!(first_event(&eviction), EVICTION);
    let failure = api::RespondWorkflowTaskFailedRequest {
        namespace: "orders".into(),
        task_token: eviction.task_token,
        ..Default::default()
    };
    let mut client = east.workflows();
    let (task, failed) = tokio::join!(
        poll(&east, PYTHON, "two", queue("a")),
        client.respond_workflow_task_failed(failure)
    );
    failed.unwrap();
    east.answer(completion(&task)).await;

    east.signal("a").await;
    let task = poll(&east, "temporal-go", "three", queue("a")).await;
    assert_eq!(first_event(&task), FULL);
    keep(&east, &task).await;
    assert_eq!(
        first_event(&signal_sticky(&east).await).1,
        E::WorkflowTaskCompleted
    );
    assert_eq!(
        versions_of(&east.events("a", "").await, E::WorkflowTaskFailed),
        [0; 0]
    );
    stop([west, east]).await;
}

/// Sends a query, and expects its worker to get an eviction task first.
async fn query_after_eviction(east: &Cluster) {
    let query = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: run("a", ""),
        query: Some(WorkflowQuery {
            query_type: "total".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = east.workflows();
    let (queried, ()) = tokio::join!(client.query_workflow(within(query, 30_000)), async {
        let eviction = poll(east, PYTHON, "one", queue("a")).await;
        assert_eq!(eviction.query, None);
        evict(east, &eviction).await;
        let task = poll(east, PYTHON, "one", queue("a")).await;
        assert_eq!((first_event(&task), task.query.is_some()), (FULL, true));
        let response = api::RespondQueryTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            completed_type: QueryResultType::Answered.into(),
            ..Default::default()
        };
        east.workflows()
            .respond_query_task_completed(response)
            .await
            .unwrap();
    });
    queried.unwrap();
}

#[tokio::test]
async fn a_query_reaches_a_worker_only_after_it_has_dropped_the_run() {
    simulate();
    let (west, east) = forced().await;
    query_after_eviction(&east).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_query_evicts_even_if_its_history_host_has_not_yet_read_the_failover() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", Vec::new()).await;
    alike(&west, &east, &["a"]).await;
    let folder = tempfile::tempdir().unwrap();
    let never = [("system.namespaceCacheRefreshInterval", "1h")];
    let east = east
        .restart(|config| {
            config.redirection = RedirectionPolicy::Noop;
            config.dynamic = settings(folder.path(), &never);
        })
        .await;
    alike(&west, &east, &["a"]).await;
    let frontend = east.another_frontend().await;
    frontend.fail_over_to("east").await;
    query_after_eviction(&east).await;
    stop([west, east, frontend]).await;
}

#[tokio::test]
async fn a_switchover_evicts_nothing_but_a_sticky_queue_does_not_survive_a_forced_failback() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", Vec::new()).await;
    switch_over(&west, &east).await;
    east.signal("a").await;
    let task = poll(&east, PYTHON, "one", queue("a")).await;
    assert_eq!(first_event(&task), FULL);
    keep(&east, &task).await;

    // East receives none of the events that the worker may get from west meanwhile.
    switch_over(&east, &west).await;
    east.fail_over_to("east").await;
    east.hears_of(&east).await;
    evict(&east, &signal_sticky(&east).await).await;
    // Otherwise the sticky pollers would keep starting tasks that the worker has no room for.
    assert_eq!(
        first_event(&poll(&east, PYTHON, "one", sticky_queue()).await),
        FULL
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_takeover_reschedules_the_workflow_tasks_in_flight() {
    simulate();
    let (west, east) = replicating().await;
    for (id, request_eager_execution) in [("polled", false), ("eager", true)] {
        let request = api::StartWorkflowExecutionRequest {
            workflow_task_timeout: std::time::Duration::from_secs(120).try_into().ok(),
            request_eager_execution,
            ..starting(id)
        };
        west.begin(request).await;
    }
    west.task("polled").await;
    for id in ["polled", "eager"] {
        until("the start has replicated", async || {
            east.events(id, "").await.len() == 3
        })
        .await;
    }
    east.fail_over_to("east").await;
    for id in ["polled", "eager"] {
        east.work(id, completing()).await;
        assert_eq!(
            versions_of(&east.events(id, "").await, E::WorkflowTaskFailed),
            [2]
        );
    }
    stop([west, east]).await;
}

/// An activity that differs from others only in its type.
fn scheduling(name: &str) -> Vec<Command> {
    let mut command = activity(name);
    if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes {
        a.activity_id = "1".into();
    }
    vec![command]
}

async fn start_activity(cluster: &Cluster) -> api::RespondActivityTaskCompletedRequest {
    let request = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue("orders"),
        ..Default::default()
    };
    let task = cluster
        .workflows()
        .poll_activity_task_queue(within(request, 30_000))
        .await;
    api::RespondActivityTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.unwrap().into_inner().task_token,
        ..Default::default()
    }
}

#[tokio::test]
async fn a_token_of_the_losing_branch_completes_no_other_activity() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", Vec::new()).await;
    alike(&west, &east, &["a"]).await;
    // Neither cluster receives the other's changes from now on.
    west.allow(&east, false, false).await;
    east.allow(&west, true, false).await;
    west.signal("a").await;
    west.work("a", scheduling("Charge")).await;
    let charge = start_activity(&west).await;
    east.fail_over_to("east").await;
    east.hears_of(&east).await;
    east.signal("a").await;
    east.work("a", scheduling("Refund")).await;
    let refund = start_activity(&east).await;
    assert_eq!(
        versions_of(&east.events("a", "").await, E::ActivityTaskScheduled),
        [2]
    );

    let mut client = east.workflows();
    let refused = client.respond_activity_task_completed(charge).await;
    assert_eq!(refused.unwrap_err().code(), Code::NotFound);
    client
        .respond_activity_task_completed(refund)
        .await
        .unwrap();
    stop([west, east]).await;
}
