//! Pauses, resets and worker shutdowns that begin in one cluster and are retried or finished in the
//! other.

use proto_messages::temporal::api::{
    command::v1::{StartChildWorkflowExecutionCommandAttributes, command::Attributes},
    common::v1::WorkflowType,
    enums::v1::{CommandType, EventType as E, ParentClosePolicy, TaskQueueKind},
    taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::cluster::{Cluster, stop, until, within};

async fn pause(cluster: &Cluster, request_id: &str) {
    let request = api::PauseWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "a".into(),
        request_id: request_id.into(),
        ..Default::default()
    };
    cluster
        .workflows()
        .pause_workflow_execution(request)
        .await
        .unwrap();
}

async fn unpause(cluster: &Cluster, request_id: &str) {
    let request = api::UnpauseWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "a".into(),
        request_id: request_id.into(),
        ..Default::default()
    };
    cluster
        .workflows()
        .unpause_workflow_execution(request)
        .await
        .unwrap();
}

async fn count(cluster: &Cluster, id: &str, kind: E) -> usize {
    versions_of(&cluster.events(id, "").await, kind).len()
}

#[tokio::test]
async fn retried_pauses_and_unpauses_change_nothing_in_either_cluster() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    // The first two events are buffered behind this task.
    let task = west.task("a").await;
    for _ in 0..2 {
        pause(&west, "A").await;
        unpause(&west, "B").await;
    }
    west.answer(completion(&task)).await;
    pause(&west, "C").await;
    fail_over(&west, &east, &["a"]).await;

    unpause(&east, "B").await;
    assert_eq!(count(&east, "a", E::WorkflowExecutionUnpaused).await, 1);
    unpause(&east, "D").await;
    pause(&east, "A").await;
    east.work("a", completing()).await;
    pause(&east, "C").await;
    unpause(&east, "D").await;
    assert_eq!(count(&east, "a", E::WorkflowExecutionPaused).await, 2);
    assert_eq!(count(&east, "a", E::WorkflowExecutionUnpaused).await, 2);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_parent_reset_after_a_failover_gets_the_result_of_its_closed_child() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("parent")).await;
    let child = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: "child".into(),
        workflow_type: Some(WorkflowType {
            name: "Child".into(),
        }),
        task_queue: queue("child"),
        parent_close_policy: ParentClosePolicy::Abandon.into(),
        ..Default::default()
    };
    let child = Attributes::StartChildWorkflowExecutionCommandAttributes(child);
    west.work(
        "parent",
        command(CommandType::StartChildWorkflowExecution, child),
    )
    .await;
    west.work("parent", completing()).await;
    west.work("child", completing()).await;
    fail_over(&west, &east, &["parent", "child"]).await;

    let request = api::ResetWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("parent", ""),
        workflow_task_finish_event_id: 9,
        request_id: "reset".into(),
        ..Default::default()
    };
    for _ in 0..2 {
        east.workflows()
            .reset_workflow_execution(request.clone())
            .await
            .unwrap();
    }
    let results =
        async |cluster| count(cluster, "parent", E::ChildWorkflowExecutionCompleted).await;
    until("the parent has the result", async || {
        results(&east).await > 0
    })
    .await;
    fail_over(&east, &west, &["parent"]).await;
    west.work("parent", completing()).await;
    assert_eq!(results(&west).await, 1);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_stopped_workers_sticky_task_runs_in_either_cluster() {
    simulate();
    let (west, east) = replicating().await;
    let sticky = Some(TaskQueue {
        name: "sticky".into(),
        kind: TaskQueueKind::Sticky.into(),
        normal_name: "a".into(),
    });
    for id in ["a", "b"] {
        west.begin(starting(id)).await;
        let mut request = completion(&west.task(id).await);
        request.sticky_attributes = Some(StickyExecutionAttributes {
            worker_task_queue: sticky.clone(),
            schedule_to_start_timeout: Some(prost_types::Duration {
                seconds: 600,
                nanos: 0,
            }),
        });
        west.answer(request).await;
    }
    let poll = api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: sticky,
        ..Default::default()
    };
    west.workflows()
        .poll_workflow_task_queue(within(poll, 3_000))
        .await
        .unwrap();
    west.signal("a").await;
    west.signal("b").await;
    let shutdown = api::ShutdownWorkerRequest {
        namespace: "orders".into(),
        sticky_task_queue: "sticky".into(),
        ..Default::default()
    };
    west.workflows().shutdown_worker(shutdown).await.unwrap();
    west.work("a", completing()).await;
    fail_over(&west, &east, &["a", "b"]).await;
    east.work("b", completing()).await;
    for id in ["a", "b"] {
        assert_eq!(count(&east, id, E::WorkflowTaskTimedOut).await, 0);
    }
    stop([west, east]).await;
}
