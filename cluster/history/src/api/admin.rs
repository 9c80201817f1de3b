//! Calls of operators.

use std::time::Duration;

use proto_ids::{NamespaceId, RunId};
use proto_messages::meridian::history::v1::{
    AwaitVisibilityRequest, AwaitVisibilityResponse, DescribeShardsRequest, DescribeShardsResponse,
    Empty, ProbeHostResponse, RebuildTasksRequest, describe_shards_response,
};
use tonic::Status;

use cluster_shard::{CommitHealth, Shard, Txn};

use crate::{
    api,
    engine::Engine,
    error::{self, HistoryError},
};

/// How long a caller waits for visibility to catch up.
const VISIBILITY_WAIT: Duration = Duration::from_secs(3);

/// Reports whether this host can commit.
pub async fn probe_host(engine: &Engine) -> ProbeHostResponse {
    let health = engine.probe.check().await;
    let fault = match (health.error, health.missing_shards) {
        (Some(error), _) => format!("cannot commit: {error}"),
        (None, 0) if CommitHealth::STALLED_AFTER <= health.longest_wait => {
            format!(
                "has waited {} s for a commit",
                health.longest_wait.as_secs()
            )
        }
        (None, 0) => String::new(),
        (None, missing) => format!("has yet to acquire {missing} of its shards"),
    };
    let visibility_fault = match health.visibility_error {
        _ if health.visibility_wait < CommitHealth::STALLED_AFTER => String::new(),
        Some(error) => format!("refuses writes: {error:.200}"),
        None => format!(
            "has accepted no write for {} s",
            health.visibility_wait.as_secs()
        ),
    };
    ProbeHostResponse {
        visibility_fault,
        unconfirmed_namespace_ids: health.unconfirmed.iter().map(ToString::to_string).collect(),
        work_age: Some(proto_messages::time::duration_to_proto(health.age)),
        commit_time: Some(proto_messages::time::duration_to_proto(health.commit_time)),
        fault,
        is_overloaded: health.is_overloaded,
        owned_shards: health.served_shards as u32,
        shard_count: engine.deps.shards.count().unsigned_abs(),
    }
}

/// Returns this host's shards whose visibility rows are current.
pub async fn await_visibility(
    engine: &Engine,
    request: AwaitVisibilityRequest,
) -> Result<AwaitVisibilityResponse, Status> {
    let id = NamespaceId::new(request.namespace_id);
    let current = engine
        .deps
        .shards
        .await_visibility(&id, VISIBILITY_WAIT)
        .await;
    let current = current.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(AwaitVisibilityResponse {
        shard_ids: current.into_iter().map(|id| id.get()).collect(),
    })
}

/// The shards this process owns.
pub async fn describe_shards(
    engine: &Engine,
    _: DescribeShardsRequest,
) -> Result<DescribeShardsResponse, Status> {
    let owned = engine.deps.shards.owned();
    Ok(DescribeShardsResponse {
        shards: owned.iter().map(describe).collect(),
    })
}

fn describe(shard: &Shard) -> describe_shards_response::Shard {
    describe_shards_response::Shard {
        shard_id: shard.id().get(),
        range_id: shard.range().get(),
        replication_max_task_id: shard.replication_watermark().borrow().get() - 1,
        ..Default::default()
    }
}

/// Regenerates every pending task of the run, or of the last run that goes on where it ended, from its state.
pub async fn rebuild_tasks(engine: &Engine, request: RebuildTasksRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_of(&key).await?;
    let rebuild = async |txn: &mut Txn| -> Result<(), HistoryError> {
        let run_id = match key.run_id.is_empty() {
            true => txn.current().await?.ok_or(HistoryError::NoRun)?.run_id,
            false => key.run_id.clone(),
        };
        let run_id = last_of_chain(txn, run_id).await?;
        let context = txn.decision_context();
        let ms = txn.peek(&run_id).await?.ok_or(HistoryError::NoRun)?;
        let tasks = ms.pending_tasks(context.borrowed().limits);
        txn.add_tasks(&run_id, tasks)?;
        Ok(())
    };
    let done = shard
        .transact(&key.namespace_id, &key.workflow_id, rebuild)
        .await;
    done.map_err(|e| error::status(e.into(), &key))?;
    Ok(Empty {})
}

async fn last_of_chain(txn: &mut Txn, run_id: RunId) -> Result<RunId, HistoryError> {
    let mut last = run_id;
    while let Some(ms) = txn.peek(&last).await? {
        let info = &ms.execution_info;
        let next = match info.new_run_id.is_empty() {
            true => info.reset_run_id.clone(),
            false => info.new_run_id.clone(),
        };
        // A successor that was deleted, or is not replicated yet, ends the chain here.
        if next.is_empty() || txn.peek(&next).await?.is_none() {
            break;
        }
        last = next;
    }
    Ok(last)
}
