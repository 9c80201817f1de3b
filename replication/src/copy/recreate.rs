//! Puts a workflow back into its own namespace, as a new run that replaces the one that was ended or
//! deleted. It is an ordinary write: only the active cluster accepts it, and a standby confirms it.

use cluster_core::{EventBatch, MutableState, NewRun, NonHistoryState, Recreation, Task, TaskKind};
use cluster_shard::{CurrentChange, Shard, ShardError, Txn, TxnError};
use proto_ids::{RunId, RunKey};
use proto_replication::meridian::replication::v1::{
    RecreateResult, RecreateRunRequest, RecreateRunResponse, RunRecord,
};
use replication_peer::wire;
use tonic::Status;

use super::{import::restore_activities, transaction::CopyError};
use crate::{apply::status, resend::resend_last_batch};

pub(crate) async fn recreate(
    shard: &Shard,
    mut request: RecreateRunRequest,
) -> Result<RecreateRunResponse, Status> {
    let record = request.record.take().unwrap_or_default();
    let old_key = RunKey::new(
        &*request.namespace_id,
        &*record.workflow_id,
        &*record.run_id,
    );
    let new_key = RunKey {
        run_id: RunId::new(&request.new_run_id),
        ..old_key.clone()
    };
    let blobs = Vec::from_iter(record.batches.iter().cloned().map(wire::blob));
    let kept: Vec<EventBatch> = match wire::batches_from_blobs(&blobs) {
        Ok(batches) => batches,
        Err(malformed) => return Ok(rejected(malformed.0)),
    };
    // Other clusters would refuse a run under the id of one that they have deleted.
    if (shard.deleted_under(&new_key).await.map_err(status::shard)?).is_some() {
        return Ok(response(RecreateResult::Repeated));
    }
    let wanted = Recreation {
        old_key,
        new_run_id: new_key.run_id.clone(),
        kept,
        later: request.later_events,
        reason: request.reason,
        identity: request.identity,
    };
    let write = async |txn: &mut Txn| write(txn, wanted, &record).await;
    let written = shard.transact(&new_key.namespace_id, &new_key.workflow_id, write);
    match Box::pin(written).await {
        Ok(result) => Ok(response(result)),
        Err(TxnError::Decided(CopyError::Shard(error)) | TxnError::Shard(error)) => match error {
            ShardError::Corrupt(_) | ShardError::Rejected(_) => Ok(rejected(error.to_string())),
            error => Err(status::shard(error)),
        },
        Err(TxnError::Decided(error)) => Ok(rejected(error.to_string())),
        Err(error) => Err(Status::failed_precondition(error.to_string())),
    }
}

async fn write(
    txn: &mut Txn,
    wanted: Recreation,
    record: &RunRecord,
) -> Result<RecreateResult, CopyError> {
    let old_run_id = wanted.old_key.run_id.clone();
    let new_run_id = wanted.new_run_id.clone();
    if txn.peek(&new_run_id).await?.is_some() {
        return Ok(RecreateResult::Repeated);
    }
    // The caller's reading is stale by now, so the workflow id is checked under its lock.
    let current = txn.current_run().await?;
    let is_open = txn
        .peek(&old_run_id)
        .await?
        .is_some_and(MutableState::is_running);
    if is_open
        || current
            .as_ref()
            .is_some_and(|current| *current != old_run_id)
    {
        return Ok(RecreateResult::IdInUse);
    }
    let context = txn.decision_context();
    let mut new = MutableState::recreate(wanted, &context.borrowed())
        .map_err(|refusal| CopyError::Rejected(format!("cannot continue it: {refusal:?}")))?;
    restore_state(&mut new, record, context.borrowed().limits);
    if let Some(current) = &current {
        new.mutable_state.follow(current);
    }
    // This keeps a pending close or deletion of the old run away from its relatives.
    if let Some(old) = txn.run(&old_run_id).await?
        && let Some(transition) = old.replaced_by(&new_run_id, &context.borrowed())
    {
        txn.put(&old_run_id, transition)?;
    }
    txn.insert(
        new.mutable_state,
        new.events,
        new.tasks,
        CurrentChange::Become,
    )?;
    Ok(RecreateResult::Created)
}

/// Adds the state that no event records, and the run's tasks.
fn restore_state(new: &mut NewRun, record: &RunRecord, limits: &cluster_core::Limits) {
    let run = &mut new.mutable_state;
    let state = record.state.as_ref().map(wire::non_history_from_wire);
    let state = state.unwrap_or_default();
    // The callbacks of a run that continues are unsettled, because its last event is a new one.
    run.sync_non_history(NonHistoryState {
        create_request_id: state.create_request_id,
        cancel_request_id: state.cancel_request_id,
        callbacks: state.callbacks,
        ..NonHistoryState::default()
    });
    restore_activities(run, record, limits);
    let mut tasks = run.pending_tasks(limits);
    if run.is_running() {
        let changed = run.activities.values().filter(|it| 0 < it.changes);
        new.tasks.extend(changed.map(|activity| Task {
            version: activity.version,
            fire_at: None,
            kind: TaskKind::SyncActivity {
                scheduled_event_id: activity.scheduled_event_id,
            },
        }));
    } else {
        // Its close has had its effects.
        tasks.retain(|task| matches!(task.kind, TaskKind::Visibility | TaskKind::Retention));
        new.tasks.extend(resend_last_batch(run));
    }
    new.tasks.extend(tasks);
}

fn response(result: RecreateResult) -> RecreateRunResponse {
    RecreateRunResponse {
        result: result.into(),
        cause: String::new(),
    }
}

fn rejected(cause: String) -> RecreateRunResponse {
    RecreateRunResponse {
        result: RecreateResult::Rejected.into(),
        cause,
    }
}
