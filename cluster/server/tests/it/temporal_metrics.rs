//! The metrics that Temporal's dashboard reads.

use std::time::Duration;

use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use tokio::time::sleep;

use crate::cluster::{
    Cluster, activity, poll_request, register, start, start_request, stop, within,
};

fn sum(cluster: &Cluster, name: &str, label: &str) -> f64 {
    let text = cluster.node.metrics().text();
    let series = text.lines().filter_map(|line| line.strip_prefix(name));
    let series = series.filter(|rest| rest.starts_with('{') && rest.contains(label));
    series
        .map(|rest| rest.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
        .sum()
}

#[tokio::test]
async fn usage_errors_timeouts_and_backlogs_are_counted() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut client = west.workflows();
    west.first_task("a").await;
    client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap_err();
    let missing = api::DescribeScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "none".into(),
    };
    client.describe_schedule(missing).await.unwrap_err();
    // The first task times out.
    let retry = client
        .poll_workflow_task_queue(within(poll_request(), 60_000))
        .await
        .unwrap();
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: retry.into_inner().task_token,
        commands: vec![activity("pay")],
        ..Default::default()
    };
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    sleep(Duration::from_secs(15)).await;
    client
        .start_workflow_execution(start_request("b"))
        .await
        .unwrap();
    sleep(Duration::from_secs(25)).await;

    for (name, label, expected) in [
        ("action", "grpc_StartWorkflowExecution", 2.0),
        ("action", "command_ScheduleActivityTask", 1.0),
        ("action", "orders", 3.0),
        ("service_errors_execution_already_started", "frontend", 1.0),
        ("service_errors_entity_not_found", "frontend", 1.0),
        ("start_to_close_timeout", "orders", 1.0),
        ("no_poller_tasks", "Workflow", 2.0),
        (
            "sharditem_created_count",
            "",
            sum(&west, "numshards_gauge", ""),
        ),
        ("shard_closed_count", "", 0.0),
    ] {
        assert_eq!(sum(&west, name, label), expected, "{name} {label}");
    }
    assert!(3.0 <= sum(&west, "state_transition_count_count", "orders"));
    let age = sum(&west, "approximate_backlog_age_seconds", "Activity");
    assert!((25.0..=41.0).contains(&age), "{age}");
    stop([west]).await;
}
