//! How soon lists and counts show what was acknowledged.

use std::time::Duration;

use proto_messages::temporal::api::{
    enums::v1::WorkflowIdConflictPolicy, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::sleep;

use crate::cluster::{Cluster, register, settings, start, start_request, stop, until};

async fn running(west: &Cluster) -> i64 {
    let request = api::CountWorkflowExecutionsRequest {
        namespace: "orders".into(),
        query: "ExecutionStatus = 'Running'".into(),
    };
    let counted = west.workflows().count_workflow_executions(request).await;
    counted.unwrap().into_inner().count
}

async fn start_or_replace(west: &Cluster, workflow_id: &str, round: usize) {
    let request = api::StartWorkflowExecutionRequest {
        request_id: format!("{workflow_id}-{round}"),
        workflow_id_conflict_policy: WorkflowIdConflictPolicy::TerminateExisting.into(),
        ..start_request(workflow_id)
    };
    let started = west.workflows().start_workflow_execution(request).await;
    started.unwrap();
}

#[tokio::test]
async fn a_new_run_is_counted_after_one_write_of_visibility() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    start_or_replace(&west, "order", 0).await;
    sleep(Duration::from_millis(100)).await;
    assert_eq!(running(&west).await, 1);
    stop([west]).await;
}

#[tokio::test]
async fn a_workflow_whose_run_is_replaced_stays_among_the_running_ones() {
    simulate();
    for delay in ["0s", "250ms"] {
        let folder = tempfile::tempdir().unwrap();
        let values = [("history.visibilityStartDelay", delay)];
        let west = start("west", |config| {
            config.dynamic = settings(folder.path(), &values);
        })
        .await;
        register(&west, "orders", &["west"]).await;
        start_or_replace(&west, "cart", 0).await;
        until("it is counted", async || running(&west).await == 1).await;
        for round in 1..20 {
            start_or_replace(&west, "cart", round).await;
            for _ in 0..5 * round {
                assert_ne!(running(&west).await, 0, "delay {delay}, round {round}");
                sleep(Duration::from_millis(5)).await;
            }
        }
        stop([west]).await;
    }
}
