//! Checks that a run can be read, and that the standby and the archive have the same events.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use prost_reflect::DynamicMessage;
use proto_ids::{RunKey, ShardId};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, history::v1::HistoryEvent, workflowservice::v1 as api,
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{case::POOL, wire::InOrder};
use crate::cluster::{Cluster, SHARDS};

/// Only a failing test waits this long.
pub const PATIENCE: Duration = Duration::from_secs(40);

/// A client with the SDKs' limit on responses.
pub fn client(cluster: &Cluster) -> WorkflowServiceClient {
    cluster.workflows().max_decoding_message_size(128 << 20)
}

pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let (deadline, mut pause) = (Instant::now() + PATIENCE, Duration::from_millis(10));
    while !holds().await? {
        ensure!(Instant::now() < deadline, "never: {what:.200}");
        tokio::time::sleep(pause).await;
        pause = Duration::from_millis(500).min(2 * pause);
    }
    Ok(())
}

pub async fn runs(cluster: &Cluster) -> Vec<RunKey> {
    let mut runs = Vec::new();
    for shard in (1..=SHARDS).map(ShardId::new) {
        let found = cluster.store.execution.run_list(shard, None, 100_000).await;
        runs.extend(found.unwrap());
    }
    runs
}

fn execution(workflow_id: &str, run_id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: workflow_id.into(),
        run_id: run_id.into(),
    })
}

pub async fn describe(
    cluster: &Cluster,
    workflow_id: &str,
    run_id: &str,
) -> Result<api::DescribeWorkflowExecutionResponse> {
    let request = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: execution(workflow_id, run_id),
    };
    let described = client(cluster).describe_workflow_execution(request).await;
    let described = described.context("describe the run")?.into_inner();
    let json = serde_json::to_vec(&dynamic(&described));
    json.context("show the description as JSON")?;
    Ok(described)
}

/// Returns the events, and whether they came from the archive.
pub async fn history(
    cluster: &Cluster,
    workflow_id: &str,
    run_id: &str,
) -> Result<(Vec<HistoryEvent>, bool), Status> {
    let (mut events, mut next_page_token) = (Vec::new(), Bytes::new());
    loop {
        let request = api::GetWorkflowExecutionHistoryRequest {
            namespace: "orders".into(),
            execution: execution(workflow_id, run_id),
            next_page_token,
            ..Default::default()
        };
        let page = client(cluster)
            .get_workflow_execution_history(request)
            .await;
        let page = page?.into_inner();
        events.extend(page.history.unwrap_or_default().events);
        next_page_token = page.next_page_token;
        if next_page_token.is_empty() {
            return Ok((events, page.archived));
        }
    }
}

/// Terminates the current run, unless it is closed.
pub async fn terminate(cluster: &Cluster, workflow_id: &str) -> Result<()> {
    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution(workflow_id, ""),
        ..Default::default()
    };
    match client(cluster).terminate_workflow_execution(request).await {
        Err(status) if status.code() != Code::NotFound => bail!("terminate the run: {status}"),
        _ => Ok(()),
    }
}

/// The ids of the closed runs in the ordinary list.
pub async fn listed(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let (mut ids, mut next_page_token) = (BTreeSet::new(), Bytes::new());
    loop {
        let request = api::ListWorkflowExecutionsRequest {
            namespace: "orders".into(),
            query: "CloseTime IS NOT NULL".into(),
            next_page_token,
            ..Default::default()
        };
        let page = client(cluster).list_workflow_executions(request).await;
        let page = page.context("list the runs")?.into_inner();
        let runs = page.executions.into_iter().filter_map(|run| run.execution);
        ids.extend(runs.map(|run| run.run_id));
        next_page_token = page.next_page_token;
        if next_page_token.is_empty() {
            return Ok(ids);
        }
    }
}

/// The ids of the runs in the archived list. A run's record is written after its history.
pub async fn archived(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let (mut ids, mut next_page_token) = (BTreeSet::new(), Bytes::new());
    loop {
        let request = api::ListArchivedWorkflowExecutionsRequest {
            namespace: "orders".into(),
            query: "CloseTime IS NOT NULL".into(),
            page_size: 1_000,
            next_page_token,
        };
        let mut client = client(cluster);
        let page = client.list_archived_workflow_executions(request).await;
        let page = page.context("list the archived runs")?.into_inner();
        let runs = page.executions.into_iter().filter_map(|run| run.execution);
        ids.extend(runs.map(|run| run.run_id));
        next_page_token = page.next_page_token;
        if next_page_token.is_empty() {
            return Ok(ids);
        }
    }
}

/// Compares a closed run with its replica. Then deletes it, and compares it with its archive.
pub async fn compare_copies(active: &Cluster, standby: &Cluster, run: &RunKey) -> Result<()> {
    let (id, run_id) = (run.workflow_id.as_str(), run.run_id.as_str());
    let (events, _) = history(active, id, run_id).await.context("read")?;
    let (replica, is_archived) = history(standby, id, run_id)
        .await
        .context("read the replica")?;
    ensure!(!is_archived, "the standby is missing the run");
    compare(&events, &replica).context("the standby")?;
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution(id, run_id),
    };
    let deleted = client(active).delete_workflow_execution(request).await;
    deleted.context("delete the run")?;
    eventually("the run is deleted", async || {
        Ok(!runs(active).await.contains(run))
    })
    .await?;
    let (copy, is_archived) = history(active, id, run_id)
        .await
        .context("read the archive")?;
    ensure!(is_archived, "the deleted run is still in the database");
    compare(&events, &copy).context("the archive")?;
    describe(active, id, run_id).await.map(drop)
}

fn compare(events: &[HistoryEvent], copy: &[HistoryEvent]) -> Result<()> {
    let counts = (copy.len(), events.len());
    ensure!(
        counts.0 == counts.1,
        "has {} of {} events",
        counts.0,
        counts.1
    );
    for (event, copy) in events.iter().zip(copy) {
        // NaN is not equal to itself, but its encoding is.
        ensure!(
            event == copy || dynamic(event).encode_in_order() == dynamic(copy).encode_in_order(),
            "has another event {} ({:?})",
            event.event_id,
            event.event_type()
        );
    }
    Ok(())
}

fn dynamic<M: prost::Name>(message: &M) -> DynamicMessage {
    let descriptor = POOL.get_message_by_name(&M::full_name()).unwrap();
    DynamicMessage::decode(descriptor, &message.encode_to_vec()[..]).unwrap()
}
