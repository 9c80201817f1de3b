//! Workflow tasks on the sticky queue of a worker that shuts down.

use std::time::Duration;

use proto_messages::{
    meridian::{history::v1 as history, matching::v1 as matching},
    temporal::api::{
        enums::v1::{EventType as E, UpdateWorkflowExecutionLifecycleStage as Stage},
        workflowservice::v1 as api,
    },
};

use crate::{
    updates::{accept, update_request},
    world::*,
};

/// Starts a run whose tasks go to the sticky queue. Its worker polled that queue, and is busy now.
async fn start_sticky_run(world: &World) {
    world.start("run").await;
    let task = world.poll().await;
    let request = api::RespondWorkflowTaskCompletedRequest {
        sticky_attributes: keep_cache(),
        ..completion(&task, vec![])
    };
    world.complete_with(request).await.unwrap();
    let polled = tokio::time::timeout(Duration::from_millis(100), world.poll_sticky()).await;
    assert!(polled.is_err());
}

async fn shut_down(world: &World) {
    let request = matching::ShutdownWorkerRequest {
        namespace_id: NS.into(),
        request: Some(api::ShutdownWorkerRequest {
            sticky_task_queue: STICKY.into(),
            ..Default::default()
        }),
    };
    world.matching.shutdown_worker(request).await;
}

/// Waits longer than the sticky timeout, then polls the normal queue.
async fn assert_task_moved(world: &World) {
    tokio::time::sleep(Duration::from_secs(20)).await;
    let task = world.poll().await;
    let expected = [
        E::WorkflowTaskCompleted,
        E::WorkflowExecutionSignaled,
        E::WorkflowTaskScheduled,
        E::WorkflowTaskStarted,
    ];
    assert_eq!(in_task(&task)[3..], expected);
    world.complete(&task, complete_workflow("")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_moves_a_waiting_sticky_task_without_a_timeout() {
    let world = World::in_paused_time().await;
    start_sticky_run(&world).await;
    world.signal("run", "s").await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    shut_down(&world).await;
    shut_down(&world).await;
    assert_task_moved(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_task_scheduled_after_a_shutdown_does_not_time_out() {
    let world = World::in_paused_time().await;
    start_sticky_run(&world).await;
    shut_down(&world).await;
    world.signal("run", "s").await.unwrap();
    assert_task_moved(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_moved_sticky_task_survives_a_failover() {
    let world = World::in_paused_time().await;
    start_sticky_run(&world).await;
    world.signal("run", "s").await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    shut_down(&world).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    world.fail_over("there", 2);
    tokio::time::sleep(Duration::from_secs(20)).await;
    world.fail_over("here", 11);
    assert_task_moved(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_moves_a_speculative_task_with_its_update() {
    let world = World::in_paused_time().await;
    start_sticky_run(&world).await;
    let update = world
        .history
        .update_workflow_execution(history::UpdateWorkflowExecutionRequest {
            namespace_id: NS.into(),
            request: Some(update_request("run", "u", Stage::Accepted)),
            gateway_attempt: None,
        });
    let worker = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        shut_down(&world).await;
        let task = world.poll().await;
        let expected = [
            E::WorkflowTaskCompleted,
            E::WorkflowTaskScheduled,
            E::WorkflowTaskStarted,
        ];
        assert_eq!(in_task(&task)[3..], expected);
        let request = api::RespondWorkflowTaskCompletedRequest {
            messages: vec![accept(&task.messages[0])],
            ..completion(&task, vec![])
        };
        world.complete_with(request).await.unwrap();
    };
    let (updated, ()) = tokio::join!(update, worker);
    assert_eq!(updated.unwrap().stage(), Stage::Accepted);
}
