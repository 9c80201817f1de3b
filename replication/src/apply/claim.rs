//! Keeps the unconfirmed writes of a deposed cluster from deciding anything.
//!
//! A cluster that took over while it was in sync has every write that a caller has seen. Whatever
//! the old cluster sends later was decided without the workers' heartbeats and results, and must
//! lose even if the run has not changed here.
//!
//! This cluster therefore *claims* the run before it stores such a write: it writes under its own,
//! higher version. The usual conflict rules then apply in every cluster and in any order of arrival,
//! and reapply the callers' requests.

use cluster_core::{
    MutableState, Request,
    component::activity::{ActivityInfo, ClaimActivity},
    request::ClaimRun,
};
use cluster_shard::Txn;
use proto_ids::{
    FailoverVersion, RunId,
    mutant::{self, Mutant},
};
use replication_ndc::branch;

use super::{absorb::Work, error::ApplyError, transaction::loaded};

/// Claims the run if `work` would add unconfirmed events to its current branch or its buffer.
/// Returns whether it did.
pub(super) async fn claim_run(txn: &mut Txn, work: &Work) -> Result<bool, ApplyError> {
    let run_id = &work.key.run_id;
    let Some(&last) = work.items.last() else {
        return Ok(false);
    };
    let Some(run) = fenced_run(txn, run_id, last.version).await? else {
        return Ok(false);
    };
    let is_claimed = |run: &MutableState| last.version < run.last_version();
    let has_new_events = !branch::contains(&run.versions.current().items, last);
    let has_new_buffer = (work.non_history.buffered.as_ref())
        .is_some_and(|buffer| run.unwritten_events().len() < buffer.events.len());
    if is_claimed(run) || !(has_new_events || has_new_buffer) {
        return Ok(false);
    }
    stage(txn, run_id, ClaimRun.into()).await?;
    Ok(txn.peek(run_id).await?.is_some_and(is_claimed))
}

/// Claims an activity if `incoming` is an unconfirmed state that would replace the local one.
pub(super) async fn claim_activity(
    txn: &mut Txn,
    run_id: &RunId,
    incoming: &ActivityInfo,
) -> Result<(), ApplyError> {
    let Some(run) = fenced_run(txn, run_id, incoming.version).await? else {
        return Ok(());
    };
    let scheduled_event_id = incoming.scheduled_event_id;
    // Only the old cluster knows that it never delivered an attempt, so that state is accepted.
    let local = run.activities.get(&scheduled_event_id);
    if run.knows_activity(incoming) || local.is_some_and(|local| incoming.withdraws(local)) {
        return Ok(());
    }
    stage(txn, run_id, ClaimActivity { scheduled_event_id }.into()).await
}

/// Returns the run if it executes here, and new writes of `version` must not change it.
async fn fenced_run<'a>(
    txn: &'a mut Txn,
    run_id: &RunId,
    version: FailoverVersion,
) -> Result<Option<&'a MutableState>, ApplyError> {
    if !txn.namespace().is_fenced(version) || mutant::is(Mutant::UnconfirmedEventsKept) {
        return Ok(None);
    }
    let run = txn.peek(run_id).await?;
    Ok(run.filter(|run| run.is_running() && !run.execution_info.zombie))
}

async fn stage(txn: &mut Txn, run_id: &RunId, claim: Request) -> Result<(), ApplyError> {
    // The switchover would not wait for this write. The puller retries its task.
    if txn.write_right().is_paused() {
        let text = "cannot claim a run while the namespace is in handover";
        return Err(ApplyError::Blocked(text.to_owned()));
    }
    let context = txn.decision_context();
    match loaded(txn, run_id)
        .await?
        .handle(claim, &context.borrowed())
    {
        Ok(transition) => {
            txn.put(run_id, transition)?;
            Ok(())
        }
        Err(refusal) => {
            txn.invalidate();
            Err(ApplyError::Blocked(format!(
                "cannot claim the run: {refusal:?}"
            )))
        }
    }
}
