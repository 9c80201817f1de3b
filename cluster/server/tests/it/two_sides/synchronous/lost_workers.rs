//! The worker reconnect timeout: activities whose worker is lost with the active cluster.

use std::time::Duration;

use namespaces::RECONNECT_TIMEOUT_KEY;
use proto_messages::temporal::api::{
    command::v1::ScheduleActivityTaskCommandAttributes,
    enums::v1::{EventType, TimeoutType},
    failure::v1::failure::FailureInfo,
    workflow::v1::PendingActivityInfo,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    running::{ActivityTask, UNLIMITED, complete_with, cut_in_sync, heartbeat, payment, take_over},
    synchronous,
};
use crate::{
    cluster::{Cluster, stop, until, within},
    failovers::expect,
    two_sides::pair::*,
};

const TIMEOUT: Duration = Duration::from_secs(5);
const TURN_ON: &str = "namespace update --worker-reconnect-timeout 5";

async fn poll(cluster: &Cluster, name: &str, identity: &str, ms: u64) -> Option<ActivityTask> {
    let request = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue(name),
        identity: identity.into(),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let polled = client.poll_activity_task_queue(within(request, ms)).await;
    Some(polled.ok()?.into_inner()).filter(|task| !task.task_token.is_empty())
}

/// Starts a workflow whose activity has no heartbeat timeout, and runs on a worker of the same name.
async fn begin(cluster: &Cluster, name: &str, maximum_attempts: i32) -> ActivityTask {
    cluster.begin(starting(name)).await;
    let activity = ScheduleActivityTaskCommandAttributes {
        task_queue: queue(name),
        heartbeat_timeout: None,
        ..payment(maximum_attempts)
    };
    let task = cluster.task(name).await;
    complete_with(cluster, &task, activity).await.unwrap();
    let task = poll(cluster, name, name, 6_000).await.unwrap();
    // The start of an unlimited attempt is written behind.
    sleep(Duration::from_secs(1)).await;
    task
}

async fn pending(cluster: &Cluster, name: &str) -> PendingActivityInfo {
    cluster.describe(name).await.pending_activities.remove(0)
}

#[tokio::test]
async fn only_the_attempts_of_workers_that_stay_away_time_out() {
    simulate();
    let (west, east) = synchronous().await;
    expect(&west, 0, TURN_ON).await;
    begin(&west, "lost", UNLIMITED).await;
    begin(&west, "lost-last-attempt", 1).await;
    begin(&west, "polling", 1).await;
    let heartbeating = begin(&west, "heartbeating", 1).await;
    assert_eq!(pending(&east, "lost").await.last_worker_identity, "lost");
    cut_in_sync(&west, &east).await;
    let before = Instant::now();
    take_over(&east).await;
    heartbeat(&east, &heartbeating).await.unwrap();
    assert_eq!(poll(&east, "other", "polling", 3_000).await, None);

    let retry = poll(&east, "lost", "replacement", 30_000).await.unwrap();
    assert_eq!(retry.attempt, 2);
    assert!(TIMEOUT <= before.elapsed() && before.elapsed() < 2 * TIMEOUT);
    let failure = pending(&east, "lost").await.last_failure.unwrap();
    assert!(failure.message.contains("did not reconnect"));
    let Some(FailureInfo::TimeoutFailureInfo(timeout)) = failure.failure_info else {
        panic!("{failure:?}");
    };
    assert_eq!(timeout.timeout_type(), TimeoutType::Heartbeat);
    let events = east.events("lost-last-attempt", "").await;
    assert_eq!(versions_of(&events, EventType::ActivityTaskTimedOut), [2]);

    sleep(10 * TIMEOUT).await;
    assert_eq!(pending(&east, "polling").await.attempt, 1);
    assert_eq!(pending(&east, "lost").await.attempt, 2);
    heartbeat(&east, &heartbeating).await.unwrap();
    stop([west, east]).await;
}

#[tokio::test]
async fn the_timeout_is_off_until_it_is_set_even_after_the_takeover() {
    simulate();
    let (west, east) = synchronous().await;
    begin(&west, "lost", UNLIMITED).await;
    begin(&west, "waiting", UNLIMITED).await;
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    sleep(10 * TIMEOUT).await;
    assert_eq!(pending(&east, "lost").await.attempt, 1);

    // This worker's poll began before the setting, and would outlast the timeout.
    let open_poll = async {
        let end = Instant::now() + 4 * TIMEOUT;
        while Instant::now() < end {
            poll(&east, "other", "waiting", 30_000).await;
        }
    };
    let turn_on = async {
        sleep(TIMEOUT).await;
        expect(&east, 0, TURN_ON).await;
    };
    tokio::join!(open_poll, turn_on);
    assert_eq!(pending(&east, "lost").await.attempt, 2);
    assert_eq!(pending(&east, "waiting").await.attempt, 1);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_switchover_ends_no_attempt_and_a_later_takeover_still_does() {
    simulate();
    let (west, east) = synchronous().await;
    begin(&west, "order", UNLIMITED).await;
    expect(&west, 0, TURN_ON).await;
    expect(&west, 0, "namespace switchover --to east --max-pause 5s").await;
    // Long enough for the parked task to leave memory.
    sleep(20 * TIMEOUT).await;
    assert_eq!(pending(&east, "order").await.attempt, 1);

    cut_in_sync(&east, &west).await;
    expect(&west, 0, "namespace failover --to west").await;
    let retry = poll(&west, "order", "replacement", 10_000).await.unwrap();
    assert_eq!(retry.attempt, 2);
    stop([west, east]).await;
}

#[tokio::test]
async fn the_setting_is_validated_replicated_and_can_be_turned_off() {
    simulate();
    let (west, east) = synchronous().await;
    let refused = west.set_data(RECONNECT_TIMEOUT_KEY, "soon").await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    let shown = async || {
        let described = expect(&east, 0, "namespace describe").await;
        described["worker_reconnect_timeout"].clone()
    };
    expect(&west, 0, TURN_ON).await;
    until("east has the setting", async || shown().await == "5s").await;

    begin(&west, "order", UNLIMITED).await;
    expect(&west, 0, "namespace update --worker-reconnect-timeout off").await;
    until("it is off in east", async || shown().await.is_null()).await;
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    sleep(10 * TIMEOUT).await;
    assert_eq!(pending(&east, "order").await.attempt, 1);
    stop([west, east]).await;
}
