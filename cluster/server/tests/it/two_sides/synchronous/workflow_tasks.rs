//! A workflow task reaches its worker before the standby has its start.

use std::time::Duration;

use futures::future::join_all;
use proto_messages::temporal::api::{enums::v1::EventType, workflowservice::v1 as api};
use scenarios_sim::test_env::simulate;
use tokio::time::{Instant, sleep};

use super::{
    assert_unconfirmed,
    running::{cut_in_sync, take_over},
    synchronous,
};
use crate::{
    cluster::{Cluster, stop, until, within},
    two_sides::{
        losing_side::{cut, heal},
        pair::*,
    },
};

async fn poll(cluster: &Cluster) -> Option<WorkflowTask> {
    let request = api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: queue("order"),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let polled = client.poll_workflow_task_queue(within(request, 6_000));
    Some(polled.await.ok()?.into_inner()).filter(|task| !task.task_token.is_empty())
}

#[tokio::test]
async fn a_reader_gets_the_start_only_once_the_standby_has_it() {
    simulate();
    let (west, east) = synchronous().await;
    let (task, _) = tokio::join!(west.task("order"), west.begin(starting("order")));
    assert_eq!(task.history.unwrap().events.len(), 3);
    assert_eq!(east.events("order", "").await.len(), 2);

    assert_eq!(west.events("order", "").await.len(), 3);
    assert_eq!(east.events("order", "").await.len(), 3);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_takeover_repeats_a_task_whose_start_it_has_not_received() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    // The task is in the backlog by now, so its start is stored.
    sleep(Duration::from_secs(1)).await;
    cut(&west, &east).await;
    let lost = poll(&west).await.expect("the standby has just confirmed");
    let closing = api::RespondWorkflowTaskCompletedRequest {
        commands: completing(),
        ..completion(&lost)
    };
    let mut client = west.workflows();
    let completed = client
        .respond_workflow_task_completed(closing.clone())
        .await;
    assert_unconfirmed(completed.map(drop), "east");

    west.allow(&east, false, false).await;
    take_over(&east).await;
    let repeated = poll(&east).await.unwrap();
    let late = east
        .workflows()
        .respond_workflow_task_completed(closing)
        .await;
    assert_eq!(late.unwrap_err().code(), tonic::Code::NotFound);
    east.answer(completion(&repeated)).await;
    heal(&west, &east).await;
    alike(&east, &west, &["order"]).await;
    let events = west.events("order", "").await;
    assert_eq!(
        versions_of(&events, EventType::WorkflowTaskStarted).len(),
        1
    );
    assert!(versions_of(&events, EventType::WorkflowExecutionCompleted).is_empty());
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_whose_standby_has_fallen_silent_hands_out_no_task() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    sleep(Duration::from_secs(7)).await;
    assert_eq!(poll(&west).await, None);
    assert_eq!(poll(&east).await.unwrap().attempt, 1);
    stop([west, east]).await;
}

/// The standby knows nothing of a repeated attempt's start, so it has a buffer but no started task.
#[tokio::test]
async fn a_takeover_delivers_the_signal_that_was_buffered_behind_a_repeated_task() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    let failure = api::RespondWorkflowTaskFailedRequest {
        namespace: "orders".into(),
        task_token: west.task("order").await.task_token,
        ..Default::default()
    };
    let mut client = west.workflows();
    client.respond_workflow_task_failed(failure).await.unwrap();
    // In simulated time. The first attempt's timer would reschedule the task after the takeover.
    sleep(Duration::from_secs(15)).await;
    assert_eq!(west.task("order").await.attempt, 2);
    west.signal("order").await;

    cut_in_sync(&west, &east).await;
    take_over(&east).await;

    let task = poll(&east).await.expect("the workflow continues");
    let events = task.history.unwrap().events;
    let signals = versions_of(&events, EventType::WorkflowExecutionSignaled);
    assert_eq!(signals.len(), 1);
    stop([west, east]).await;
}

/// A busy stream reads a signal's row only when the signal is history, and the next task has started.
#[tokio::test]
async fn a_start_that_is_not_stored_yet_does_not_stall_a_busy_stream() {
    simulate();
    let (west, east) = synchronous().await;

    let order = async |number: usize| {
        let id = format!("order-{number}");
        let (mut task, _) = tokio::join!(west.task(&id), west.begin(starting(&id)));
        let began = Instant::now();
        for _ in 0..3 {
            let complete = async {
                // In simulated time, after the signal's commit and before the stream reads its row.
                // Any call that shows the signal would wait until that row is confirmed.
                sleep(Duration::from_millis(2)).await;
                west.answer(completion(&task)).await;
            };
            (task, (), ()) = tokio::join!(west.task(&id), west.signal(&id), complete);
        }
        began.elapsed()
    };

    let times = join_all((0..8).map(order)).await;

    // In simulated time.
    assert!(
        times.iter().all(|it| *it < Duration::from_millis(500)),
        "{times:?}"
    );
    stop([west, east]).await;
}
