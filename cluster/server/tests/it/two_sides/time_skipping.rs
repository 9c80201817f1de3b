//! The clocks of runs that skip time, on both sides.

use proto_messages::temporal::api::{
    enums::v1::{EventType as E, FastForwardPollingResult as Polled},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::{
    cluster::{Cluster, stop, until},
    time_skipping::{HOUR, seconds, skipping_start, sleep},
};

/// Waits until both have the workflow's events, and tell the same of its clock.
async fn same_clock(west: &Cluster, east: &Cluster, id: &str, hours: i64) {
    alike(west, east, &[id]).await;
    let (mut one, other) = (west.clock_of(id).await, east.clock_of(id).await);
    one.current_time = other.current_time;
    assert_eq!(one, other);
    assert_eq!(west.hours_ahead(id).await, hours);
    assert_eq!(east.hours_ahead(id).await, hours);
}

/// How often a counter of tasks has counted the timers of fast-forwards on a standby.
fn verified(cluster: &Cluster, counter: &str) -> f64 {
    let text = cluster.node.metrics().text();
    let lines = text.lines().filter(|line| {
        line.starts_with(counter) && line.contains("\"TimerStandbyTaskTimeSkippingTimer\"")
    });
    let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    values.sum()
}

#[tokio::test]
async fn skipped_time_and_its_configuration_go_over() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(api::StartWorkflowExecutionRequest {
        workflow_start_delay: seconds(HOUR),
        ..skipping_start("a", None)
    })
    .await;
    west.work("a", Vec::new()).await;
    same_clock(&west, &east, "a", 1).await;
    assert!(east.clock_of("a").await.effective_config.unwrap().enabled);
    stop([west, east]).await;
}

#[tokio::test]
async fn the_end_of_a_fast_forward_stops_skipping_on_both_sides() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(skipping_start("a", Some(2 * HOUR))).await;
    west.work("a", sleep(24 * HOUR)).await;
    same_clock(&west, &east, "a", 2).await;
    assert!(!east.clock_of("a").await.effective_config.unwrap().enabled);

    fail_over(&west, &east, &["a"]).await;
    east.signal("a").await;
    east.work("a", Vec::new()).await;
    same_clock(&west, &east, "a", 2).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_standby_is_done_with_the_timer_of_a_fast_forward_that_was_reached() {
    simulate();
    let (west, east) = replicating().await;
    // No worker takes its task, so the target comes by the wall clock and both sides have the timer until then.
    west.begin(skipping_start("a", Some(2))).await;
    let polled = west.forwarded("a", "forward", 30_000).await;
    assert_eq!(polled.unwrap(), Polled::FastForwardCompleted);
    until("the standby's timer is done", async || {
        let left_open =
            verified(&east, "task_dependency_task_not_completed") + verified(&east, "task_errors");
        left_open < verified(&east, "task_requests")
    })
    .await;
    same_clock(&west, &east, "a", 0).await;
    let told = east.clock_of("a").await.fast_forward_info;
    assert!(told.unwrap().has_completed);
    stop([west, east]).await;
}

#[tokio::test]
async fn after_a_failover_timers_are_due_by_the_clock_that_was_moved_on() {
    simulate();
    let (west, east) = replicating().await;
    // The fast-forward ends three seconds before the timer, which is left to the wall clock.
    west.begin(api::StartWorkflowExecutionRequest {
        workflow_start_delay: seconds(HOUR + 3),
        ..skipping_start("a", Some(HOUR))
    })
    .await;
    west.begin(skipping_start("b", None)).await;
    west.work("b", sleep(HOUR)).await;
    west.work("b", Vec::new()).await;
    fail_over(&west, &east, &["a", "b"]).await;
    east.work("a", completing()).await;
    same_clock(&west, &east, "a", 1).await;

    east.signal("b").await;
    east.work("b", sleep(2 * HOUR)).await;
    east.work("b", completing()).await;
    same_clock(&west, &east, "b", 3).await;
    let events = east.events("b", "").await;
    let skips = versions_of(&events, E::WorkflowExecutionTimeSkippingTransitioned);
    assert_eq!(skips, [1, 2]);
    stop([west, east]).await;
}
