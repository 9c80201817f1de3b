//! Workflows that are running while a synchronous namespace loses one of its clusters.

use std::time::Duration;

use namespaces::DURABILITY_KEY;
use proto_messages::temporal::api::{
    command::v1::{ScheduleActivityTaskCommandAttributes, command::Attributes},
    common::v1::{ActivityType, Payload, Payloads, RetryPolicy},
    enums::v1::{CommandType, EventType},
    update::v1 as update,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::{assert_unconfirmed, synchronous};
use crate::{
    cluster::{Cluster, register, start_with_worker, stop, until, within},
    failovers::expect,
    two_sides::{
        losing_side::{cut, heal},
        pair::*,
        rejoin::plan,
    },
};

pub(super) type ActivityTask = api::PollActivityTaskQueueResponse;

const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const UNLIMITED: i32 = 0;

pub(super) fn payment(maximum_attempts: i32) -> ScheduleActivityTaskCommandAttributes {
    ScheduleActivityTaskCommandAttributes {
        activity_id: "pay".into(),
        activity_type: Some(ActivityType { name: "pay".into() }),
        task_queue: queue("order"),
        start_to_close_timeout: Duration::from_secs(3_600).try_into().ok(),
        heartbeat_timeout: HEARTBEAT_TIMEOUT.try_into().ok(),
        retry_policy: Some(RetryPolicy {
            maximum_attempts,
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Completes the workflow task with this activity, and returns the eager tasks.
pub(super) async fn complete_with(
    cluster: &Cluster,
    task: &WorkflowTask,
    activity: ScheduleActivityTaskCommandAttributes,
) -> Result<Vec<ActivityTask>, Status> {
    let attributes = Attributes::ScheduleActivityTaskCommandAttributes(activity);
    let request = api::RespondWorkflowTaskCompletedRequest {
        commands: command(CommandType::ScheduleActivityTask, attributes),
        ..completion(task)
    };
    let mut client = cluster.workflows();
    let response = client.respond_workflow_task_completed(request).await?;
    Ok(response.into_inner().activity_tasks)
}

/// Starts the workflow `order`, and schedules its activity.
async fn schedule(cluster: &Cluster, maximum_attempts: i32) {
    cluster.begin(starting("order")).await;
    let task = cluster.task("order").await;
    complete_with(cluster, &task, payment(maximum_attempts))
        .await
        .unwrap();
}

fn eager_payment(maximum_attempts: i32) -> ScheduleActivityTaskCommandAttributes {
    ScheduleActivityTaskCommandAttributes {
        request_eager_execution: true,
        ..payment(maximum_attempts)
    }
}

async fn poll(cluster: &Cluster) -> Option<ActivityTask> {
    let request = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue("order"),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let polled = client.poll_activity_task_queue(within(request, 6_000));
    Some(polled.await.ok()?.into_inner()).filter(|task| !task.task_token.is_empty())
}

pub(super) async fn heartbeat(cluster: &Cluster, task: &ActivityTask) -> Result<(), Status> {
    let request = api::RecordActivityTaskHeartbeatRequest {
        namespace: "orders".into(),
        task_token: task.task_token.clone(),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    client
        .record_activity_task_heartbeat(request)
        .await
        .map(drop)
}

/// Cuts the link once east is known to have every acknowledged write.
pub(super) async fn cut_in_sync(west: &Cluster, east: &Cluster) {
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    cut(west, east).await;
    west.allow(east, false, false).await;
}

pub(super) async fn take_over(east: &Cluster) {
    expect(east, 0, "namespace failover --to east").await;
}

async fn has_timed_out(cluster: &Cluster) -> bool {
    let events = cluster.events("order", "").await;
    !versions_of(&events, EventType::ActivityTaskTimedOut).is_empty()
}

#[tokio::test]
async fn the_timeout_of_a_deposed_cluster_does_not_fail_a_live_activity() {
    simulate();
    let (west, east) = synchronous().await;
    schedule(&west, 1).await;
    let task = poll(&west).await.unwrap();
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    for _ in 0..3 {
        heartbeat(&east, &task).await.unwrap();
        sleep(HEARTBEAT_TIMEOUT / 2).await;
    }
    heartbeat(&east, &task).await.unwrap();
    let totals = &plan(&east, &west).await["totals"];
    assert!(
        totals["unconfirmed"] != 0 && totals["kept"] == 0,
        "{totals}"
    );

    heal(&west, &east).await;
    heartbeat(&east, &task).await.unwrap();
    alike(&east, &west, &["order"]).await;
    assert!(!has_timed_out(&east).await);
    stop([west, east]).await;
}

#[tokio::test]
async fn the_retry_of_a_deposed_cluster_does_not_replace_a_live_attempt() {
    simulate();
    let (west, east) = synchronous().await;
    schedule(&west, 2).await;
    let task = poll(&west).await.unwrap();
    cut_in_sync(&west, &east).await;
    // West moves on to the second attempt. No heartbeat changes the activity in east.
    sleep(HEARTBEAT_TIMEOUT * 2).await;
    take_over(&east).await;
    heal(&west, &east).await;
    heartbeat(&east, &task).await.unwrap();
    stop([west, east]).await;
}

#[tokio::test]
async fn a_heartbeat_timeout_restarts_after_a_stall_and_still_fires() {
    simulate();
    let (west, east) = synchronous().await;
    schedule(&west, 1).await;
    let task = poll(&west).await.unwrap();
    cut(&west, &east).await;
    assert_unconfirmed(heartbeat(&west, &task).await, "east");
    sleep(HEARTBEAT_TIMEOUT * 2).await;
    heal(&west, &east).await;
    sleep(HEARTBEAT_TIMEOUT / 2).await;
    assert!(!has_timed_out(&west).await);
    sleep(HEARTBEAT_TIMEOUT).await;
    assert!(has_timed_out(&west).await);
    stop([west, east]).await;
}

async fn an_undelivered_attempt_is_dispatched_again(maximum_attempts: i32) {
    simulate();
    let (west, east) = synchronous().await;
    schedule(&west, maximum_attempts).await;
    stop([east]).await;
    assert_eq!(poll(&west).await, None);
    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    let task = poll(&west).await.expect("the activity is stranded");
    assert_eq!(task.attempt, 1);
    heartbeat(&west, &task).await.unwrap();
    assert_eq!(poll(&west).await, None);
    stop([west]).await;
}

#[tokio::test]
async fn a_lost_standby_strands_no_activity_with_one_attempt() {
    an_undelivered_attempt_is_dispatched_again(1).await;
}

#[tokio::test]
async fn a_lost_standby_strands_no_activity_with_unlimited_attempts() {
    an_undelivered_attempt_is_dispatched_again(UNLIMITED).await;
}

#[tokio::test]
async fn a_lost_standby_strands_no_workflow_task() {
    simulate();
    let (west, east) = synchronous().await;
    let request = api::StartWorkflowExecutionRequest {
        workflow_task_timeout: Duration::from_secs(20).try_into().ok(),
        ..starting("order")
    };
    west.begin(request).await;
    stop([east]).await;
    // Just after a confirmation, the task would be delivered without waiting.
    sleep(Duration::from_secs(7)).await;
    let request = api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue("order"),
        ..Default::default()
    };
    let mut client = west.workflows();
    let polled = client
        .poll_workflow_task_queue(within(request, 6_000))
        .await;
    assert!(
        polled
            .ok()
            .is_none_or(|task| task.get_ref().task_token.is_empty())
    );
    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    let resumed = Instant::now();
    assert_eq!(west.task("order").await.attempt, 1);
    assert!(resumed.elapsed() < Duration::from_secs(3));
    stop([west]).await;
}

#[tokio::test]
async fn a_deposed_cluster_dispatches_no_queued_activity() {
    simulate();
    let (west, east) = synchronous().await;
    schedule(&west, UNLIMITED).await;
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    assert_eq!(poll(&west).await, None);
    heal(&west, &east).await;
    assert_eq!(poll(&east).await.unwrap().attempt, 1);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_lost_standby_strands_no_eager_activity() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    let task = west.task("order").await;
    stop([east]).await;
    let completed = complete_with(&west, &task, eager_payment(1)).await;
    assert_unconfirmed(completed.map(drop), "east");
    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    assert_eq!(poll(&west).await.unwrap().attempt, 1);
    stop([west]).await;
}

#[tokio::test]
async fn the_worker_has_an_unlimited_attempt_before_the_standby_has_its_start() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    let task = west.task("order").await;
    let eager = complete_with(&west, &task, eager_payment(UNLIMITED)).await;
    assert_eq!(eager.unwrap().len(), 1);
    let has_start = async || {
        let pending = east.describe("order").await.pending_activities;
        pending[0].last_started_time.is_some()
    };
    assert!(!has_start().await);
    until("the start has replicated", has_start).await;
    assert_eq!(poll(&west).await, None);
    stop([west, east]).await;
}

/// The start of the activity gives the update's speculative workflow task its two events.
#[tokio::test]
async fn a_start_that_skips_the_standby_reveals_no_unconfirmed_event() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    let task = west.task("order").await;
    cut(&west, &east).await;
    let update = api::UpdateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("order", ""),
        request: Some(update::Request {
            meta: Some(update::Meta {
                update_id: "first".into(),
                ..Default::default()
            }),
            input: Some(update::Input {
                name: "set".into(),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let worker = async {
        let eager = complete_with(&west, &task, eager_payment(UNLIMITED)).await;
        assert_eq!(eager.unwrap().len(), 1);
        let revealed = west.events("order", "").await;
        (revealed, east.events("order", "").await)
    };
    let updater = async {
        sleep(Duration::from_millis(100)).await;
        let mut client = west.workflows();
        // No worker accepts it.
        let _ = client
            .update_workflow_execution(within(update, 4_000))
            .await;
    };
    let link = async {
        sleep(Duration::from_millis(200)).await;
        heal(&west, &east).await;
    };
    let ((revealed, confirmed), (), _, ()) =
        tokio::join!(worker, updater, west.task("order"), link);
    let last = revealed.last().unwrap().event_type();
    assert_eq!(last, EventType::WorkflowTaskStarted);
    assert_eq!(revealed.len(), confirmed.len());
    stop([west, east]).await;
}

/// The worker has given up on the first call, but its connection was lost without a reset.
#[tokio::test]
async fn a_frontend_does_not_repeat_an_old_heartbeat_after_a_newer_one() {
    simulate();
    let west = start_with_worker("west", |config| config.membership.alone = false).await;
    let second_host = west.another_history_host().await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    expect(&west, 0, "namespace update --durability sync").await;
    schedule(&west, 1).await;
    let task = poll(&west).await.unwrap();
    let report = async |progress: &'static str, millis| {
        let payloads = vec![Payload {
            data: progress.into(),
            ..Default::default()
        }];
        let request = api::RecordActivityTaskHeartbeatRequest {
            namespace: "orders".into(),
            task_token: task.task_token.clone(),
            details: Some(Payloads { payloads }),
            ..Default::default()
        };
        west.workflows()
            .record_activity_task_heartbeat(within(request, millis))
            .await
    };
    east.node.kill().await;
    let _ = tokio::join!(report("old", 20_000), async {
        report("new", 5_000).await.unwrap_err();
        west.set_data(DURABILITY_KEY, "async").await.unwrap();
        until("it is acknowledged", async || {
            report("new", 15).await.is_ok()
        })
        .await;
    });
    let pending = west.describe("order").await.pending_activities.remove(0);
    assert_eq!(pending.heartbeat_details.unwrap().payloads[0].data, "new");
    stop([west, second_host]).await;
}

#[tokio::test]
async fn a_cluster_that_was_just_deposed_dispatches_at_once_when_the_namespace_returns() {
    simulate();
    let (west, east) = synchronous().await;
    take_over(&east).await;
    east.reaches_guarantee().await;
    schedule(&east, UNLIMITED).await;
    sleep(Duration::from_secs(7)).await;

    expect(&east, 0, "namespace switchover --to west").await;
    let returned = Instant::now();
    poll(&west).await.unwrap();
    assert!(returned.elapsed() < Duration::from_secs(1));
    stop([west, east]).await;
}
