//! The target's side of a comparison: which of another cluster's runs are missing here.

use std::collections::BTreeSet;

use cluster_rpc::ReplicationClient;
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::{Clusters, Namespace};
use proto_ids::{ClusterName, FormatLevel, NamespaceId};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::meridian::replication::v1::{
    CompareRunsRequest, CompareRunsResponse, CompareShardRunsRequest, ListShardRunsRequest,
    RunStanding, VerificationFinding, run_difference::Kind,
};
use replication_peer::{comparison::PAGE, dlq::ReplicationDlq};
use tonic::{Code, Status};

use crate::results::{VerificationStore, kind_name};

/// Calls to history hosts that one request makes concurrently.
const HOST_CONCURRENCY: usize = 16;
/// Dead letters read at once.
const LETTERS_PAGE: usize = 100;
/// Runs of dead letters that are named.
const LETTER_RUNS_MAX: usize = 20;

/// What is lacking here of the runs that another cluster names.
pub async fn lacking(
    shards: &ReplicationClient,
    clusters: &Clusters,
    dlq: &ReplicationDlq,
    namespace: &Namespace,
    request: CompareRunsRequest,
) -> Result<CompareRunsResponse, Status> {
    let id = &namespace.id;
    let runs = request.runs.into_iter().map(|run| {
        let workflow_id = run.execution.as_ref().map(|e| e.workflow_id.as_str());
        let shard = shards.shard_of(id.as_str(), workflow_id.unwrap_or_default());
        (shard.get(), run)
    });
    let hosts = shards.group_by_host(runs.collect(), |(shard_id, _)| *shard_id);
    let may_span = clusters.format_level() >= FormatLevel::V5;
    let mut calls = Vec::new();
    for page in hosts.iter().flat_map(|runs| runs.chunks(PAGE)) {
        calls.push(compare_on_host(shards, id, page, may_span));
    }
    let mut answer = CompareRunsResponse {
        is_partial: namespace.is_partial(),
        ..Default::default()
    };
    let parts: Vec<_> = stream::iter(calls)
        .buffered(HOST_CONCURRENCY)
        .try_concat()
        .await?;
    for mut part in parts {
        // A host of an earlier release reports no position.
        part.positions.resize(part.instance_ids.len(), 0);
        answer.differences.extend(part.differences);
        answer.instance_ids.extend(part.instance_ids);
        answer.positions.extend(part.positions);
    }
    if !request.dead_letters_of.is_empty() {
        dead_letters(dlq, &request.dead_letters_of, id.as_str(), &mut answer).await?;
    }
    Ok(answer)
}

/// Compares runs whose shards have one owner, with one call unless a shard has moved.
async fn compare_on_host(
    shards: &ReplicationClient,
    namespace_id: &NamespaceId,
    runs: &[(i32, RunStanding)],
    may_span: bool,
) -> Result<Vec<CompareRunsResponse>, Status> {
    let request = |shard_id: i32, spans_shards: bool| {
        let meant = runs
            .iter()
            .filter(|(id, _)| spans_shards || *id == shard_id);
        CompareShardRunsRequest {
            shard_id,
            namespace_id: namespace_id.to_string(),
            runs: meant.map(|(_, run)| run.clone()).collect(),
            spans_shards,
        }
    };
    let shard_ids = BTreeSet::from_iter(runs.iter().map(|(shard_id, _)| *shard_id));
    if let Some(first) = shard_ids.first().filter(|_| may_span) {
        match shards.compare_shard_runs(request(*first, true)).await {
            Err(status) if status.code() == Code::FailedPrecondition => {}
            compared => return Ok(vec![compared?]),
        }
    }
    let mut parts = Vec::new();
    for shard_id in shard_ids {
        parts.push(shards.compare_shard_runs(request(shard_id, false)).await?);
    }
    Ok(parts)
}

/// Returns the damaged and diverged copies that the verification against `cluster` has found. This
/// cluster's damaged copies are checked again, so that a repaired run is left out immediately.
pub async fn damaged_copies(
    shards: &ReplicationClient,
    store: &VerificationStore,
    clusters: &Clusters,
    namespace: &Namespace,
    cluster: &ClusterName,
) -> Result<Vec<VerificationFinding>, Status> {
    let results = store.load(clusters, cluster).await;
    let results = results.map_err(replication_peer::dlq::unavailable)?;
    let mut damaged = Vec::new();
    for finding in results.damaged_copies(&namespace.id) {
        if finding.cluster != cluster.as_str() && finding.kind == kind_name(Kind::Damaged) {
            let run = finding.execution.clone().unwrap_or_default();
            // Without `scrub`, the shard reuses a recent finding while the run is unchanged.
            let request = ListShardRunsRequest {
                shard_id: shards
                    .shard_of(namespace.id.as_str(), &run.workflow_id)
                    .get(),
                namespace_id: namespace.id.to_string(),
                executions: vec![run],
                ..Default::default()
            };
            let runs = shards.list_shard_runs(request).await?.runs;
            if runs.iter().all(|run| run.damaged.is_empty()) {
                continue;
            }
        }
        damaged.push(finding);
    }
    Ok(damaged)
}

/// The summary of dead letters of a namespace from one cluster: how many, and the runs of the first.
async fn dead_letters(
    dlq: &ReplicationDlq,
    source: &str,
    namespace_id: &str,
    answer: &mut CompareRunsResponse,
) -> Result<(), Status> {
    let mut after = 0;
    loop {
        let page = dlq.read(source, after, LETTERS_PAGE).await;
        let page = page.map_err(replication_peer::dlq::unavailable)?;
        let is_last = page.len() < LETTERS_PAGE;
        for entry in page {
            after = entry.id;
            let run = entry
                .entry
                .task
                .as_ref()
                .map(replication_peer::wire::run_key);
            let run = run.unwrap_or_default();
            if run.namespace_id.as_str() != namespace_id {
                continue;
            }
            answer.dead_letters += 1;
            let run = WorkflowExecution {
                workflow_id: run.workflow_id.to_string(),
                run_id: run.run_id.to_string(),
            };
            let named = &mut answer.dead_letter_runs;
            if named.len() < LETTER_RUNS_MAX && !named.contains(&run) {
                named.push(run);
            }
        }
        if is_last {
            return Ok(());
        }
    }
}
