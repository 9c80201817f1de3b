//! The comparison engine: reads runs of this cluster, and compares them with another cluster's copies.
//!
//! Every comparison goes through [`Peer::compare_runs`]. It normally runs on the host that owns the
//! runs, so that only keys and differences reach the caller.

use std::collections::BTreeMap;

use cluster_rpc::ReplicationClient;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{ClusterName, NamespaceId, NamespaceName, ShardId, WorkflowId};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, CompareRunsRequest, CompareRunsResponse, CompareWithPeerRequest,
    CompareWithPeerResponse, ComparedRun, ListShardRunsRequest, RunStanding,
};
use tonic::{Code, Status};

use crate::remotes::{self, Remotes};

mod described;

/// The most runs in one call.
pub const PAGE: usize = 500;
/// The runs that are read before their size is known.
const FIRST_READ: usize = 64;
/// The pending activities that one page of runs should have. A summary lists all of them.
const PAGE_ACTIVITIES: usize = 16_000;
/// Shards that are read concurrently.
const SHARD_CONCURRENCY: usize = 8;

/// Reads the summaries of this cluster's runs.
#[tonic::async_trait]
pub trait RunReader: Sync {
    /// The shards of this cluster.
    fn shard_count(&self) -> i32;

    /// Returns one summary for each execution of the request, which are all of one shard.
    async fn read_shard(&self, request: ListShardRunsRequest) -> Result<Vec<RunStanding>, Status>;
}

/// A shard of this cluster could not be read.
#[derive(Debug)]
pub struct ReadFailure {
    /// The shard.
    pub shard_id: i32,
    /// The cause.
    pub status: Status,
}

/// One namespace in another cluster.
#[derive(Clone)]
pub struct Peer {
    /// Clients of remote clusters.
    pub remotes: Remotes,
    /// The other cluster.
    pub cluster: ClusterName,
    /// The namespace's name.
    pub namespace: NamespaceName,
    /// Its id.
    pub namespace_id: NamespaceId,
}

#[tonic::async_trait]
impl RunReader for ReplicationClient {
    fn shard_count(&self) -> i32 {
        Self::shard_count(self)
    }

    async fn read_shard(&self, request: ListShardRunsRequest) -> Result<Vec<RunStanding>, Status> {
        Ok(self.list_shard_runs(request).await?.runs)
    }
}

/// Reads the executions of a request, which may belong to any shards.
pub async fn read_runs(
    reader: &dyn RunReader,
    mut request: ListShardRunsRequest,
) -> Result<Vec<RunStanding>, ReadFailure> {
    let id = NamespaceId::new(&request.namespace_id);
    let mut by_shard: BTreeMap<ShardId, Vec<WorkflowExecution>> = BTreeMap::new();
    for run in std::mem::take(&mut request.executions) {
        let workflow_id = WorkflowId::new(&run.workflow_id);
        let shard = ShardId::for_workflow(&id, &workflow_id, reader.shard_count());
        by_shard.entry(shard).or_default().push(run);
    }
    let mut reads = Vec::new();
    for (shard, executions) in by_shard {
        for page in executions.chunks(PAGE) {
            let shard_id = shard.get();
            let request = ListShardRunsRequest {
                shard_id,
                executions: page.to_vec(),
                ..request.clone()
            };
            reads.push(async move {
                let runs = reader.read_shard(request).await;
                runs.map_err(|status| ReadFailure { shard_id, status })
            });
        }
    }
    let reads = stream::iter(reads).buffered(SHARD_CONCURRENCY);
    reads.try_concat().await
}

impl Peer {
    /// Reads the request's runs and compares them. Reports a failure of the peer in `peer_error`.
    pub async fn compare_runs(
        &self,
        reader: &dyn RunReader,
        request: &CompareWithPeerRequest,
    ) -> Result<CompareWithPeerResponse, ReadFailure> {
        let mut response = CompareWithPeerResponse::default();
        let (mut left, mut size) = (request.executions.as_slice(), FIRST_READ);
        let (mut page, mut page_activities) = (Vec::new(), 0);
        while !left.is_empty() && proto_replication::stated(&response.peer_error).is_none() {
            let executions;
            (executions, left) = left.split_at(size.min(left.len()));
            let read = ListShardRunsRequest {
                namespace_id: request.namespace_id.clone(),
                executions: executions.to_vec(),
                is_background: request.is_background,
                scrub: request.scrub,
                ..Default::default()
            };
            let runs = read_runs(reader, read).await?;
            let activities: usize = runs.iter().map(|run| run.activities.len()).sum();
            size = (PAGE_ACTIVITIES * executions.len() / activities.max(1)).clamp(1, PAGE);
            page.extend(runs);
            page_activities += activities;
            if left.is_empty() || PAGE <= page.len() || PAGE_ACTIVITIES / 2 <= page_activities {
                let compared = self.compare_summaries(std::mem::take(&mut page)).await;
                response.runs.extend(compared.runs);
                response.instances.extend(compared.instances);
                response.peer_error = compared.peer_error;
                page_activities = 0;
            }
        }
        Ok(response)
    }

    /// Compares summaries that were read earlier. Deleted and damaged runs are not sent.
    pub async fn compare_summaries(&self, runs: Vec<RunStanding>) -> CompareWithPeerResponse {
        let key = |run: Option<&WorkflowExecution>| {
            run.map(|run| (run.workflow_id.clone(), run.run_id.clone()))
        };
        let (mut response, mut differences) = (CompareWithPeerResponse::default(), BTreeMap::new());
        let is_intact = |run: &RunStanding| !run.gone && run.damaged.is_empty();
        let mut intact = Vec::from_iter(runs.iter().filter(|run| is_intact(run)).cloned());
        while !intact.is_empty() {
            let request = CompareRunsRequest {
                runs: intact.drain(..intact.len().min(PAGE)).collect(),
                ..Default::default()
            };
            let found = match self.call(request).await {
                Ok(found) => found,
                Err(status) => {
                    response.peer_error = self.describe_failure(&status);
                    return response;
                }
            };
            response.instances.extend(instances(&found));
            for difference in found.differences {
                differences.insert(key(difference.execution.as_ref()), difference);
            }
        }
        for run in runs {
            let difference = differences.get(&key(run.execution.as_ref())).cloned();
            let run = match difference {
                Some(_) => run,
                None => abridge(run),
            };
            response.runs.push(ComparedRun {
                run: Some(run),
                difference,
            });
        }
        response
    }

    /// Calls `CompareRuns` for the namespace. A Temporal cluster describes each run instead.
    pub async fn call(
        &self,
        mut request: CompareRunsRequest,
    ) -> Result<CompareRunsResponse, Status> {
        request.namespace = self.namespace.to_string();
        request.namespace_id = self.namespace_id.to_string();
        let mut client = self.remotes.extension(&self.cluster)?;
        match client.compare_runs(remotes::request(request.clone())).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) if status.code() == Code::Unimplemented => {
                self.compare_described(request.runs).await
            }
            Err(status) => Err(status),
        }
    }

    /// Describes a failed call to the peer.
    pub fn describe_failure(&self, status: &Status) -> String {
        let cluster = &self.cluster;
        match status.code() {
            Code::Unimplemented => format!("cluster {cluster} does not support comparing runs"),
            _ => format!(
                "cannot compare runs with cluster {cluster}: {}",
                status.message()
            ),
        }
    }
}

/// The remote shards that compared runs. The position is 0 if the peer did not report it.
fn instances(response: &CompareRunsResponse) -> Vec<ChangeLogPosition> {
    let ids = response.instance_ids.iter().enumerate();
    let instances = ids.map(|(index, id)| ChangeLogPosition {
        log_id: *id,
        position: response.positions.get(index).copied().unwrap_or(0),
    });
    instances.collect()
}

/// Removes what only a further comparison of the same summary would need.
fn abridge(run: RunStanding) -> RunStanding {
    RunStanding {
        execution: run.execution,
        status: run.status,
        buffered_events: run.buffered_events,
        gone: run.gone,
        damaged: run.damaged,
        ..Default::default()
    }
}
