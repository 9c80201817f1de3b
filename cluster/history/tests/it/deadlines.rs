//! The execution timeout, retry intervals and retention, in paused time.

use std::time::Duration;

use proto_messages::{
    temporal::api::{
        command::v1::{FailWorkflowExecutionCommandAttributes, command::Attributes},
        common::v1::RetryPolicy,
        enums::v1::{CommandType, EventType as E, WorkflowExecutionStatus},
        history::v1::history_event,
    },
    time::duration_to_proto,
};
use tokio::time::sleep;
use tonic::Code;

use crate::world::*;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(start_paused = true)]
async fn the_execution_timeout_includes_the_start_delay() {
    let world = World::in_paused_time().await;
    let mut request = start_request("late");
    request.workflow_start_delay = Some(duration_to_proto(Duration::from_secs(6)));
    request.workflow_execution_timeout = Some(duration_to_proto(Duration::from_secs(3)));
    let run = world.start_with(request).await.unwrap().run_id;
    world.close_event("late", &run).await;
    assert_eq!(
        kinds(&world.events("late", &run).await),
        [E::WorkflowExecutionStarted, E::WorkflowExecutionTimedOut]
    );
}

#[tokio::test(start_paused = true)]
async fn a_cron_chain_ends_as_timed_out() {
    let world = World::in_paused_time().await;
    let mut request = start_request("cron");
    request.cron_schedule = "@every 10s".into();
    request.workflow_execution_timeout = Some(duration_to_proto(Duration::from_secs(15)));
    let first = world.start_with(request).await.unwrap().run_id;
    sleep(Duration::from_secs(10)).await;
    let task = world.poll().await;
    world.complete(&task, complete_workflow("")).await.unwrap();
    sleep(Duration::from_secs(7)).await;
    let last = world.describe("cron").await.unwrap();
    let last = last.workflow_execution_info.unwrap();
    assert_eq!(last.status(), WorkflowExecutionStatus::TimedOut);
    assert_ne!(last.execution.unwrap().run_id, first);
}

/// Temporal rejects this policy. Workflows that run on released versions may use it.
#[tokio::test(start_paused = true)]
async fn a_maximum_interval_below_the_default_initial_one_caps_the_backoff() {
    let world = World::in_paused_time().await;
    let maximum = Some(duration_to_proto(Duration::from_millis(500)));
    let mut request = start_request("retried");
    request.retry_policy = Some(RetryPolicy {
        maximum_interval: maximum,
        ..Default::default()
    });
    world.start_with(request).await.unwrap();
    let task = world.poll().await;
    // Runs of a chain start at least a second apart.
    sleep(Duration::from_secs(1)).await;
    let mut attributes = FailWorkflowExecutionCommandAttributes::default();
    attributes.failure.get_or_insert_default().message = "planned".into();
    let fail = Attributes::FailWorkflowExecutionCommandAttributes(attributes);
    let commands = vec![command(CommandType::FailWorkflowExecution, fail)];
    world.complete(&task, commands).await.unwrap();
    let first_event = world.events("retried", "").await.remove(0).attributes;
    let Some(history_event::Attributes::WorkflowExecutionStartedEventAttributes(started)) =
        first_event
    else {
        panic!("{first_event:?}");
    };
    assert_eq!(started.first_workflow_task_backoff, maximum);
}

#[tokio::test(start_paused = true)]
async fn a_longer_retention_applies_to_closed_runs() {
    let world = World::in_paused_time().await;
    world.retain_for(HOUR);
    world.start("kept").await;
    let task = world.poll().await;
    world.complete(&task, complete_workflow("")).await.unwrap();
    world.retain_for(3 * HOUR);
    sleep(2 * HOUR).await;
    world.describe("kept").await.unwrap();
    sleep(2 * HOUR).await;
    assert_eq!(
        world.describe("kept").await.unwrap_err().code(),
        Code::NotFound
    );
}
