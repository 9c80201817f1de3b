//! The failover service, through the operator's commands on two replicating clusters.

mod automatic;
mod backups;
mod clients;
mod collection;
mod job_failures;
mod many;
mod moves;
mod operations;
mod pause;
mod plans;
mod preflight;
mod readiness;
mod records;
mod restores;
mod stock_update;
mod stuck_run;

use std::process::ExitCode;

use cluster_cli::{Inside, run_inside};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, workflowservice::v1::DeleteWorkflowExecutionRequest,
};
use scenarios_sim::test_env::wall_time;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Cluster, register, settings, start_request, start_with_worker, until};

/// Runs a command on `orders`. Returns its exit code, and its JSON output or its error text.
pub async fn cli(cluster: &Cluster, line: &str) -> (u8, Value) {
    let (code, mut pieces) = printed(cluster, &format!("{line} -n orders")).await;
    // Progress comes before the result.
    let result = pieces.iter().position(|text| text.starts_with(['{', '[']));
    let text = pieces.remove(result.unwrap_or(0));
    (code, serde_json::from_str(&text).unwrap_or(text.into()))
}

/// Runs a command. Returns its exit code and everything that it printed.
async fn printed(cluster: &Cluster, line: &str) -> (u8, Vec<String>) {
    printed_as(cluster, &format!("{line} -o json")).await
}

/// The same in the format that the command line chooses.
async fn printed_as(cluster: &Cluster, line: &str) -> (u8, Vec<String>) {
    printed_among(cluster, &[], line).await
}

/// The same for a command that also calls other clusters, at their addresses.
async fn printed_among(cluster: &Cluster, others: &[&Cluster], line: &str) -> (u8, Vec<String>) {
    let (said, mut printed) = tokio::sync::mpsc::unbounded_channel();
    let inside = Inside {
        channel: cluster.channel.clone(),
        others: (others
            .iter()
            .map(|it| (it.address.clone(), it.channel.clone())))
        .collect(),
        said,
        now: Box::new(wall_time),
    };
    let line = format!("{line} --identity ann");
    let code = run_inside(line.split(' ').map(str::to_owned), inside).await;
    let code = (0..=u8::MAX)
        .find(|number| ExitCode::from(*number) == code)
        .unwrap();
    (
        code,
        std::iter::from_fn(|| printed.try_recv().ok()).collect(),
    )
}

pub async fn expect(cluster: &Cluster, expected: u8, line: &str) -> Value {
    let (code, output) = cli(cluster, line).await;
    assert_eq!(code, expected, "{line}: {output:#}");
    output
}

/// Waits until a cluster has exactly `count` runs.
async fn until_runs(cluster: &Cluster, count: usize) {
    until("the runs are replicated", async || {
        cluster.runs().await.len() == count
    })
    .await;
}

async fn start_workflow(cluster: &Cluster, namespace: &str, workflow_id: &str) {
    let mut request = start_request(workflow_id);
    request.namespace = namespace.into();
    let started = cluster.workflows().start_workflow_execution(request).await;
    started.unwrap();
}

/// Deletes a workflow of `orders`, and waits until it is gone in that cluster. Returns its run.
async fn delete_workflow(cluster: &Cluster, workflow_id: &str) -> WorkflowExecution {
    let info = cluster.describe(workflow_id).await.workflow_execution_info;
    let (run, count) = (info.unwrap().execution, cluster.runs().await.len());
    let request = DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run.clone(),
    };
    let deleted = cluster.workflows().delete_workflow_execution(request).await;
    deleted.unwrap();
    until_runs(cluster, count - 1).await;
    run.unwrap()
}

/// Starts west and east, and waits until east has a watermark. Keep the folders of the settings.
async fn replicating_pair(east_settings: &[(&str, &str)]) -> (Cluster, Cluster, [TempDir; 2]) {
    let start = async |name, values: &[(&str, &str)]| {
        let folder = tempfile::tempdir().unwrap();
        let values = [values, &[("frontend.preflightProbeTimeout", "20s")]].concat();
        let cluster =
            start_with_worker(name, |c| c.dynamic = settings(folder.path(), &values)).await;
        (cluster, folder)
    };
    let ((west, first), (east, second)) =
        (start("west", &[]).await, start("east", east_settings).await);
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    until("east is ready", async || {
        let (code, report) = cli(&east, "preflight --to east").await;
        code == 0 && report["loss_window"].is_object()
    })
    .await;
    (west, east, [first, second])
}
