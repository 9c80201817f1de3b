//! Recognises a retried start whose request id is not the one that created the current run.

use cluster_shard::{CurrentRecord, DedupId, PossibleDuplicate, Txn};
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus::{Paused, Running};

use super::{StartParams, Started};
use crate::error::HistoryError;

/// Returns the response if the request was attached to the current run, signalled it, or started
/// the run that it was reset from.
pub(super) async fn find(
    txn: &mut Txn,
    params: &StartParams,
    current: &CurrentRecord,
) -> Result<Option<Started>, HistoryError> {
    let request = &params.start.request;
    let id = request.request_id.as_str();
    let signals = params.signal.is_some();
    let is_open = [Running as i32, Paused as i32].contains(&current.status);
    let attaches = (request.on_conflict_options.as_ref()).is_some_and(|o| o.attach_request_id);
    let may_be_attached = attaches || is_open && !signals;
    // An open run deduplicates signals itself.
    let may_have_signalled = signals && !is_open && id != current.request_id;
    let may_be_reset = current.first_run_id != current.run_id;
    if id.is_empty() || !(may_be_attached || may_have_signalled || may_be_reset) {
        return Ok(None);
    }
    let Some(run) = txn.peek(&current.run_id).await? else {
        return Ok(None);
    };
    if may_be_attached && run.has_attached(id) {
        return Ok(Some(Started::attached(current, id)));
    }
    if may_have_signalled && run.signal_request_ids.contains(id) {
        return Ok(Some(Started::existing(current, false)));
    }
    if !run.is_reset_run() {
        return Ok(None);
    }
    let original = run.start.original_run_id.clone();
    let original = txn.peek(&original).await?;
    let is_retried = original.is_some_and(|run| run.start.request_id == id);
    Ok(is_retried.then(|| Started::existing(current, true)))
}

/// Returns the response if another attempt reached a run before the current one, or
/// a run that has been deleted.
pub(super) async fn in_earlier_run(
    txn: &mut Txn,
    params: &StartParams,
    id: DedupId<'_>,
) -> Result<Option<Started>, HistoryError> {
    let Some(attempts) = params.other_attempts else {
        return Ok(None);
    };
    let (key, request) = (&params.key, PossibleDuplicate { id, attempts });
    let Some(run_id) = Box::pin(txn.earlier_taker(key, request)).await? else {
        // A parent would wait for ever for a deleted child. The deletion has reported the child's
        // end, so only a failover that lost the report gets here, and that may repeat work.
        if params.start.parent.is_some() {
            return Ok(None);
        }
        let deleted = Box::pin(txn.shard().deleted_taker(key, request)).await?;
        return Ok(deleted.map(|run_id| Started {
            first_run_id: run_id.clone(),
            run_id,
            is_new: false,
            is_repeated: true,
            attached_request_id: None,
            status: Running,
            task: None,
        }));
    };
    let request_id = &params.policies.request_id;
    let run = txn.peek(&run_id).await?.ok_or(HistoryError::NoRun)?;
    Ok(Some(Started {
        run_id,
        first_run_id: run.start.first_run_id.clone(),
        is_new: false,
        is_repeated: run.start.request_id == *request_id,
        attached_request_id: run.has_attached(request_id).then(|| request_id.clone()),
        status: run.execution_info.status,
        task: None,
    }))
}
