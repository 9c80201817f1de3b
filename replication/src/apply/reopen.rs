//! A signal that was acknowledged on the losing side, when the run that won has closed meanwhile. A worker
//! could not have closed the run over a signal it had not seen; so the run is reset to its last workflow task,
//! and goes on as another one that has the signal. A run that an operator or a timeout ended stays ended.

use cluster_core::{
    Durability, EventBatch, MutableState, NonHistoryState, Refusal, Reset, SERVER, Transition,
};
use cluster_shard::{CurrentChange, Txn};
use proto_ids::{EventId, RunId};
use replication_ndc::{Reappliable, ledger::REOPEN_REASON, target::ReapplyTarget};
use replication_peer::wire;

use super::{error::ApplyError, rebuild, transaction::loaded};
use crate::resend::resend_last_batch;

/// Resets the closed run, if a worker closed it, so that it gets the signals among the events. Returns the run
/// it goes on as. `staged` is the run's history if the store does not have it yet.
pub(super) async fn reopen(
    txn: &mut Txn,
    run_id: &RunId,
    picked: &Reappliable,
    staged: Option<&[EventBatch]>,
) -> Result<Option<RunId>, ApplyError> {
    let base = loaded(txn, run_id).await?.clone();
    let started = base.execution_info.last_completed_started_event_id;
    let target = ReapplyTarget::of(base.execution_info.status, started.get());
    if base.execution_info.zombie || !target.is_reset_for(&picked.events) {
        return Ok(None);
    }
    let branch = &base.versions.current().branch;
    let (first, finish, next) = (
        EventId::new(1),
        started.next(),
        base.execution_info.next_event_id,
    );
    let (kept, later): (Vec<_>, Vec<_>) = match staged {
        Some(batches) => {
            let cut = |first, until| -> Vec<_> {
                let within = batches.iter().filter_map(|batch| {
                    let mut events = batch.events.clone();
                    events.retain(|e| (first..until).contains(&EventId::new(e.event_id)));
                    wire::batch(events).ok()
                });
                within.collect()
            };
            (cut(first, finish), cut(finish, next))
        }
        None => (
            rebuild::read(txn, &base.key, branch, first, finish).await?,
            rebuild::read(txn, &base.key, branch, finish, next).await?,
        ),
    };
    let later = later.into_iter().flat_map(|batch| batch.events);
    let later = later.chain(picked.events.iter().cloned()).collect();
    let (ids, context) = (txn.decision_context(), txn.decision_context());
    let reset = Reset {
        new_run_id: RunId::new(ids.borrowed().seed.uuid(0)),
        finish_event_id: finish,
        reason: REOPEN_REASON.to_owned(),
        request_id: ids.borrowed().seed.uuid(1),
        identity: SERVER.to_owned(),
        ..Reset::default()
    };
    let mut new = match MutableState::reset(&base, kept, later, &reset, &context.borrowed()) {
        Ok(new) => new,
        Err(Refusal::Corrupt(corrupt)) => return Err(corrupt.into()),
        Err(refusal) => {
            tracing::warn!(run = %base.key, ?refusal, "cannot reset the run to reapply events");
            return Ok(None);
        }
    };
    new.mutable_state.sync_non_history(NonHistoryState {
        reapplied: picked.keys().collect(),
        ..NonHistoryState::default()
    });
    let non_history = NonHistoryState {
        reset_run_id: reset.new_run_id.clone(),
        reapplied: picked.keys().collect(),
        ..NonHistoryState::default()
    };
    let base = loaded(txn, run_id).await?;
    if let Some(delta) = base.sync_non_history(non_history) {
        let transition = Transition {
            delta,
            // A third cluster can receive the new run first, and then the base from its writer.
            tasks: resend_last_batch(base).into_iter().collect(),
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(run_id, transition)?;
    }
    txn.insert(
        new.mutable_state,
        new.events,
        new.tasks,
        CurrentChange::Become,
    )?;
    Ok(Some(reset.new_run_id))
}
