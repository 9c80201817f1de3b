//! The order and the size of a backlog whose namespace moves.

use std::time::Duration;

use proto_messages::temporal::api::{
    common::v1::Priority, enums::v1::TaskQueueType, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::sleep;

use crate::cluster::{
    Cluster, poll_request, register, settings, start_request, start_with_worker, within,
};

/// Longer than the interval between two checks of a backlog.
const CHECKED: Duration = Duration::from_secs(40);

async fn pair(folder: &std::path::Path, is_fair: &str) -> [Cluster; 2] {
    simulate();
    let settings = || settings(folder, &[("matching.enableFairness", is_fair)]);
    let west = start_with_worker("west", |config| config.dynamic = settings()).await;
    let east = start_with_worker("east", |config| config.dynamic = settings()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    [west, east]
}

/// Starts workflows over so long a time that a standby spills the first tasks. Returns their ids.
async fn start(cluster: &Cluster, key: &str, priority_key: i32, count: usize) -> Vec<String> {
    let ids = Vec::from_iter((0..count).map(|n| format!("{key}-{n}")));
    for id in &ids {
        let mut request = start_request(id);
        request.priority = Some(Priority {
            priority_key,
            fairness_key: key.into(),
            ..Default::default()
        });
        cluster
            .workflows()
            .start_workflow_execution(request)
            .await
            .unwrap();
        sleep(Duration::from_millis(700)).await;
    }
    sleep(Duration::from_secs(2)).await;
    ids
}

async fn poll(cluster: &Cluster, count: usize) -> Vec<String> {
    let mut ids = Vec::new();
    while ids.len() < count {
        let request = within(poll_request(), 20_000);
        let task = cluster.workflows().poll_workflow_task_queue(request).await;
        ids.extend(
            task.unwrap()
                .into_inner()
                .workflow_execution
                .map(|run| run.workflow_id),
        );
    }
    ids
}

async fn terminate(cluster: &Cluster, ids: &[String]) {
    for id in ids {
        let mut request = api::TerminateWorkflowExecutionRequest {
            namespace: "orders".into(),
            ..Default::default()
        };
        request
            .workflow_execution
            .get_or_insert_default()
            .workflow_id = id.clone();
        cluster
            .workflows()
            .terminate_workflow_execution(request)
            .await
            .unwrap();
    }
}

async fn backlog(cluster: &Cluster) -> i64 {
    let request = api::DescribeTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
        task_queue_type: TaskQueueType::Workflow.into(),
        report_stats: true,
        ..Default::default()
    };
    let response = cluster.workflows().describe_task_queue(request).await;
    response
        .unwrap()
        .into_inner()
        .stats
        .unwrap()
        .approximate_backlog_count
}

#[tokio::test]
async fn a_waiting_worker_gets_the_urgent_and_then_the_oldest_tasks_after_a_failover() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east] = pair(folder.path(), "false").await;
    let urgent = start(&west, "urgent", 1, 4).await;
    let bulk = start(&west, "bulk", 5, 40).await;
    east.fail_over_to("east").await;
    assert_eq!(poll(&east, 44).await, [urgent, bulk].concat());
}

#[tokio::test]
async fn fairness_keys_keep_their_order_and_take_turns_after_a_failover() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east] = pair(folder.path(), "true").await;
    let a = start(&west, "a", 3, 20).await;
    let b = start(&west, "b", 3, 20).await;
    east.fail_over_to("east").await;
    let in_turns = a.into_iter().zip(b).flat_map(|(a, b)| [a, b]);
    assert_eq!(poll(&east, 40).await, Vec::from_iter(in_turns));
}

#[tokio::test]
async fn a_new_key_does_not_get_the_turns_that_the_other_cluster_has_served() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east] = pair(folder.path(), "true").await;
    let old = start(&west, "old", 3, 10).await;
    west.fail_over_to("east").await;
    sleep(Duration::from_secs(2)).await;
    terminate(&east, &old[..5]).await;
    sleep(Duration::from_secs(1)).await;
    west.fail_over_to("west").await;
    let new = start(&west, "new", 3, 5).await;
    let in_turns = old
        .into_iter()
        .skip(5)
        .zip(new)
        .flat_map(|(old, new)| [old, new]);
    assert_eq!(poll(&west, 10).await, Vec::from_iter(in_turns));
}

#[tokio::test]
async fn tasks_that_ended_in_the_other_cluster_do_not_count_after_a_return() {
    let folder = tempfile::tempdir().unwrap();
    let [west, east] = pair(folder.path(), "false").await;
    let ids = start(&west, "a", 3, 10).await;
    west.fail_over_to("east").await;
    sleep(CHECKED).await;
    terminate(&east, &ids[4..]).await;
    east.fail_over_to("west").await;
    sleep(CHECKED).await;
    assert_eq!(backlog(&west).await, 4);
    assert_eq!(poll(&west, 4).await, ids[..4]);
}

#[tokio::test]
async fn a_task_whose_priority_changed_counts_once() {
    let folder = tempfile::tempdir().unwrap();
    let [west, _east] = pair(folder.path(), "false").await;
    start(&west, "a", 5, 3).await;
    sleep(CHECKED).await;
    let mut request = api::UpdateWorkflowExecutionOptionsRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    request
        .workflow_execution
        .get_or_insert_default()
        .workflow_id = "a-1".into();
    request.update_mask.get_or_insert_default().paths = vec!["priority".into()];
    let options = request.workflow_execution_options.get_or_insert_default();
    options.priority.get_or_insert_default().priority_key = 2;
    west.workflows()
        .update_workflow_execution_options(request)
        .await
        .unwrap();
    sleep(CHECKED).await;
    assert_eq!(backlog(&west).await, 3);
    assert_eq!(poll(&west, 3).await, ["a-1", "a-0", "a-2"]);
}
