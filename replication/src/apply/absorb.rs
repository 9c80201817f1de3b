//! A batch of events, inside a transaction on its workflow id: decision, branch, state, pointer. One
//! transaction takes as many batches as come without another branch winning; a branch that wins is read
//! back from the store, so everything before it has to be there first.

use cluster_core::{
    BranchDigest, Durability, EventBatch, MutableState, NonHistoryState, Transition, VersionItem,
    component::workflow_task::{FailWorkflowTask, WorkflowTask},
    version::BranchToken,
};
use cluster_shard::{CurrentChange, OwnedDecisionContext, Txn};
use proto_ids::{
    EventId, RunId, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::{
    enums::v1::WorkflowTaskFailedCause,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use replication_ndc::{
    Absent, BatchDecision, BranchRole, Incoming, Plan, Reappliable, Target,
    batch_decision::fork_token, deletion::Extent, reapply,
};
use replication_peer::wire::{self, EventCheck, NewRun};

use super::{
    again, bare_copy, check,
    context::LocalCluster,
    error::ApplyError,
    pointer, rebuild, resets, timers,
    transaction::{filter_tasks, keep_tasks, loaded},
    unwritten,
};

/// Batches of one branch of one run, on their way into the state.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub key: RunKey,
    /// The whole branch at its source.
    pub items: Vec<VersionItem>,
    /// Gapless.
    pub batches: Vec<EventBatch>,
    /// Run that the last batch continues as.
    pub new_run: Option<NewRun>,
    /// State of the run outside history.
    pub non_history: NonHistoryState,
    /// How the batches are checked against the local copy.
    pub check: EventCheck,
    /// They are a past that was asked for, and no news of a stream.
    pub is_pulled: bool,
}

/// The result of a transaction.
#[derive(Clone, Debug, Default)]
pub(super) struct Absorbed {
    /// Batches that are done; the rest needs another transaction.
    pub batches: usize,
    /// Events written, on any branch.
    pub events: usize,
    /// Events of this run that lost their place and may have to be reapplied.
    pub lost: Vec<HistoryEvent>,
    /// The same of other runs, which were terminated for this one.
    pub displaced: Vec<Reappliable>,
    /// Whether this run has lost its workflow id to another run.
    pub is_displaced: bool,
    /// Whether the buffered events were not stored, because earlier ones are missing.
    pub has_buffer_gap: bool,
}

impl Work {
    /// How far the sender's copy is.
    pub(super) fn extent(&self) -> Extent {
        let last = self.items.last().copied().unwrap_or_default();
        Extent {
            last: (last.version, last.event_id),
            kept: self.non_history.kept_version,
        }
    }

    fn incoming<'a>(&'a self, batch: &EventBatch) -> Incoming<'a> {
        Incoming {
            items: &self.items,
            first: batch.first_event_id(),
            next: batch.next_event_id(),
            version: batch.version(),
        }
    }
}

/// Takes the batches in, as far as one transaction can.
pub(super) async fn absorb(
    txn: &mut Txn,
    work: &Work,
    here: &LocalCluster,
) -> Result<Absorbed, ApplyError> {
    if let (EventCheck::Compare(checkpoints), Some(first)) = (&work.check, work.batches.first()) {
        let incoming = work.incoming(first);
        check::check(txn, &work.key, incoming, &work.batches, checkpoints).await?;
    }
    let before = txn.peek(&work.key.run_id).await?;
    let (is_new, was_copy_of_base) = (
        before.is_none(),
        before.is_some_and(bare_copy::is_bare_copy),
    );
    let mut absorbed = Absorbed::default();
    for batch in &work.batches {
        // Events that this cluster wrote and lost are all applied before anything is reapplied.
        let is_past = work.is_pulled || here.wrote(batch.version());
        if !is_past && absorbed.events > 0 && absorbed.batches + 1 == work.batches.len() {
            // The last batch may close the run. One that has lost its place becomes a zombie before that, as it would if the
            // batches came one by one; or nobody would get its signals.
            settle_place(txn, &work.key.run_id, here, &mut absorbed).await?;
        }
        let done = take_batch(txn, work, batch, here, &mut absorbed).await?;
        if !done {
            break;
        }
        absorbed.batches += 1;
    }
    if absorbed.batches > 0 {
        take_non_history(txn, &work.key.run_id, work.non_history.clone()).await?;
        let run = txn.peek(&work.key.run_id).await?;
        absorbed.has_buffer_gap = run.is_some_and(|run| unwritten::has_gap(run, &work.non_history));
        note_reset(txn, work, absorbed.batches).await?;
        if (is_new || was_copy_of_base)
            && let Some(reset_run_id) = resets::find_reset_of(txn, &work.key.run_id).await?
        {
            let non_history = NonHistoryState {
                reset_run_id,
                ..NonHistoryState::default()
            };
            take_non_history(txn, &work.key.run_id, non_history).await?;
        }
    }
    if absorbed.events > 0 {
        settle_place(txn, &work.key.run_id, here, &mut absorbed).await?;
    }
    let run_id = &work.key.run_id;
    let run = txn.peek(run_id).await?;
    absorbed.is_displaced = run.is_some_and(MutableState::is_displaced);
    txn.drop_obsolete_tasks(run_id);
    if txn
        .peek(run_id)
        .await?
        .is_some_and(|run| run.execution_info.zombie)
    {
        // It was created as a zombie, so the loss of its place has staged no check.
        if was_copy_of_base && absorbed.events > 0 {
            timers::stage_first_check(txn, run_id, here)?;
        }
        let events = work.batches[..absorbed.batches]
            .iter()
            .flat_map(|b| &b.events);
        for event in events.filter(|e| reapply::is_reappliable(e)) {
            if !absorbed.lost.contains(event) {
                absorbed.lost.push(event.clone());
            }
        }
    }
    if let Some(new_run) = &work.new_run
        && absorbed.batches == work.batches.len()
        && txn.peek(&new_run.run_id).await?.is_none()
    {
        let key = RunKey {
            run_id: new_run.run_id.clone(),
            ..work.key.clone()
        };
        absorbed.events += new_run.batch.events.len();
        create(txn, key, new_run.batch.clone())?;
        take_non_history(txn, &new_run.run_id, new_run.non_history.clone()).await?;
        settle_place(txn, &new_run.run_id, here, &mut absorbed).await?;
    }
    Ok(absorbed)
}

/// Gives a run its place among those of its workflow id, and sees to what another one loses by that.
async fn settle_place(
    txn: &mut Txn,
    run_id: &RunId,
    here: &LocalCluster,
    absorbed: &mut Absorbed,
) -> Result<(), ApplyError> {
    let Some(lost) = pointer::update_current_run(txn, run_id, here).await? else {
        return Ok(());
    };
    if !deliver_own(txn, run_id, &lost.run_id, &lost.events, here).await? {
        absorbed.displaced.push(lost);
    }
    Ok(())
}

/// Takes over state of a run outside history.
pub(super) async fn take_non_history(
    txn: &mut Txn,
    run_id: &RunId,
    mut non_history: NonHistoryState,
) -> Result<(), ApplyError> {
    let reapplied: Vec<_> = non_history.reapplied.iter().cloned().collect();
    if non_history == NonHistoryState::default() {
        return Ok(());
    }
    if resets::is_earlier_reset(txn, run_id, &non_history.reset_run_id).await? {
        non_history.reset_run_id = RunId::default();
    }
    let tasks = unwritten::admit(txn, run_id, &mut non_history).await?;
    if let Some(delta) = loaded(txn, run_id).await?.sync_non_history(non_history) {
        let transition = Transition {
            delta,
            tasks,
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(run_id, transition)?;
        // The runs that lost these events know it too: the run they were given to may end.
        again::mark(txn, reapplied).await?;
    }
    Ok(())
}

/// A run that a reset made names the run it was made of: that one says since when it goes on elsewhere.
async fn note_reset(txn: &mut Txn, work: &Work, batches: usize) -> Result<(), ApplyError> {
    let events = work.batches[..batches].iter().flat_map(|b| &b.events);
    let base = events.rev().find_map(|event| match &event.attributes {
        Some(Attributes::WorkflowTaskFailedEventAttributes(a))
            if a.new_run_id == work.key.run_id.as_str() && a.base_run_id != a.new_run_id =>
        {
            Some(RunId::new(&a.base_run_id))
        }
        _ => None,
    });
    let Some(base) = base else { return Ok(()) };
    if txn.peek(&base).await?.is_some() {
        let non_history = NonHistoryState {
            reset_run_id: work.key.run_id.clone(),
            ..NonHistoryState::default()
        };
        take_non_history(txn, &base, non_history).await?;
    }
    Ok(())
}

/// Takes one batch in; false when it has to wait for another transaction.
async fn take_batch(
    txn: &mut Txn,
    work: &Work,
    batch: &EventBatch,
    here: &LocalCluster,
    absorbed: &mut Absorbed,
) -> Result<bool, ApplyError> {
    let run_id = &work.key.run_id;
    let incoming = work.incoming(batch);
    let Some(run) = txn.peek(run_id).await? else {
        return match incoming.for_absent()? {
            Absent::Create => {
                create(txn, work.key.clone(), batch.clone())?;
                absorbed.events += batch.events.len();
                Ok(true)
            }
            Absent::Gap(missing) => Err(ApplyError::Gap(missing)),
        };
    };
    let plan = match incoming.against(&run.versions)? {
        BatchDecision::Duplicate => {
            if !is_current(run, batch) {
                absorbed.lost.extend(reappliable(batch));
            }
            return Ok(true);
        }
        // Batches are gapless, so a gap is before the first of them and nothing is staged yet.
        BatchDecision::Gap(missing) => return Err(ApplyError::Gap(missing)),
        BatchDecision::Apply(plan) => plan,
    };
    let role = match mutant::is(Mutant::ClosedRunReopened) && !run.is_running() {
        true if plan.role == BranchRole::NonCurrent => BranchRole::Wins,
        _ => plan.role,
    };
    let plan = Plan { role, ..plan };
    if plan.role != BranchRole::NonCurrent && has_buffered_events(run) {
        flush_buffered_events(txn, run_id).await?;
        // What was buffered is history now, so the batch may mean a fork where it meant an append.
        return Ok(false);
    }
    let Some(batch) = wire::cut_before(batch.clone(), plan.from) else {
        return Ok(true);
    };
    let written = batch.events.len();
    match plan.role {
        BranchRole::Current => apply(txn, run_id, batch).await?,
        BranchRole::NonCurrent => {
            absorbed.lost.extend(reappliable(&batch));
            let digest = Box::pin(check::digest_after(txn, &work.key, &plan, &batch)).await?;
            write_behind(txn, run_id, &plan, digest, batch).await?;
        }
        BranchRole::Wins => {
            if absorbed.events > 0 {
                return Ok(false);
            }
            let lost = rebuild::switch(txn, run_id, &plan, batch).await?;
            // Before anything is delivered: the run that is current now may not stay so.
            settle_place(txn, run_id, here, absorbed).await?;
            // A standby tells the active cluster what it loses, which may not have it from the stream.
            if !deliver_own(txn, run_id, run_id, &lost, here).await? {
                absorbed.lost.extend(lost);
            }
        }
    }
    absorbed.events += written;
    Ok(true)
}

/// Delivers again what the active cluster had in `loser`, now that `written` has got events. No other cluster would: it has sent the
/// same events to every cluster before, as its history. False when that has to wait for the commit: on a standby, and when `written` has
/// closed, since a reset of it reads its events from the store.
async fn deliver_own(
    txn: &mut Txn,
    written: &RunId,
    loser: &RunId,
    lost: &[HistoryEvent],
    here: &LocalCluster,
) -> Result<bool, ApplyError> {
    if lost.is_empty() || !txn.namespace().is_active_in(&here.name) {
        return Ok(lost.is_empty());
    }
    if txn.write_right().is_paused() {
        let text = "cannot reapply events of a losing branch while the namespace is in handover";
        return Err(ApplyError::Blocked(text.to_owned()));
    }
    if !txn
        .peek(written)
        .await?
        .is_some_and(MutableState::is_running)
    {
        return Ok(false);
    }
    again::deliver(txn, loser, lost, here, None).await?;
    Ok(true)
}

/// Whether the current branch holds the batch.
fn is_current(run: &MutableState, batch: &EventBatch) -> bool {
    let last = VersionItem {
        event_id: EventId::new(batch.next_event_id().get() - 1),
        version: batch.version(),
    };
    replication_ndc::branch::contains(&run.versions.current().items, last)
}

fn reappliable(batch: &EventBatch) -> impl Iterator<Item = HistoryEvent> + '_ {
    batch
        .events
        .iter()
        .filter(|event| reapply::is_reappliable(event))
        .cloned()
}

fn create(txn: &mut Txn, key: RunKey, batch: EventBatch) -> Result<(), ApplyError> {
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let branch = BranchToken {
        tree_id: key.run_id.to_string(),
        branch_id: ctx.seed.uuid(0),
        ancestors: Vec::new(),
    };
    let mut run = MutableState::empty(key, branch);
    let mut applied = run.apply(&batch, ctx.limits)?;
    keep_tasks(&run, &mut applied.tasks);
    txn.insert(run, vec![batch], applied.tasks, CurrentChange::Keep)?;
    Ok(())
}

/// Applies a batch to the current branch.
pub(super) async fn apply(
    txn: &mut Txn,
    run_id: &RunId,
    batch: EventBatch,
) -> Result<(), ApplyError> {
    let context = txn.decision_context();
    let run = loaded(txn, run_id).await?;
    let applied = run.apply(&batch, context.borrowed().limits);
    let mut applied = match applied {
        Ok(applied) => applied,
        Err(corrupt) => {
            txn.invalidate();
            return Err(corrupt.into());
        }
    };
    let run = loaded(txn, run_id).await?;
    let task = run.execution_info.workflow_task.as_ref();
    let was_scheduled = task.is_some_and(|task| task.scheduled_event_id < batch.first_event_id());
    // After a takeover, the transfer task that an earlier batch stored may be done.
    match was_scheduled && batch.version() == context.borrowed().version {
        true => filter_tasks(run, &mut applied.tasks),
        false => keep_tasks(run, &mut applied.tasks),
    }
    let transition = Transition {
        events: vec![batch],
        delta: applied.delta,
        tasks: applied.tasks,
        durability: Durability::Durable,
        ..Transition::default()
    };
    txn.put(run_id, transition)?;
    Ok(())
}

/// Writes a batch to a branch that stays behind the current one.
async fn write_behind(
    txn: &mut Txn,
    run_id: &RunId,
    plan: &Plan,
    digest: Option<BranchDigest>,
    batch: EventBatch,
) -> Result<(), ApplyError> {
    let context = txn.decision_context();
    let (seed, is_replicated) = (
        context.borrowed().seed,
        context.borrowed().limits.replicated,
    );
    let run = loaded(txn, run_id).await?;
    let (next, version) = (batch.next_event_id(), batch.version());
    let fork = |base: &cluster_core::VersionHistory, at| fork_token(&base.branch, at, seed.uuid(0));
    let index = plan.carry_out(&mut run.versions, fork, next, version)?;
    run.versions.histories[index].digest = digest;
    let branch = run.versions.histories[index].branch.clone();
    if matches!(plan.target, Target::Fork { .. }) {
        let activities = run.resend_activities();
        txn.new_branch(run_id, &branch)?;
        if is_replicated {
            txn.add_tasks(run_id, activities)?;
        }
    }
    txn.write_branch_events(run_id, &branch, vec![batch])?;
    Ok(())
}

/// Whether this cluster has accepted events for the run that have no place in its history yet.
pub(super) fn has_buffered_events(run: &MutableState) -> bool {
    !run.buffered.is_empty() && run.is_running() && !run.execution_info.zombie
}

/// Gives buffered events their place, under the version they were accepted under: the workflow task they
/// wait for is failed. This is a write of the old active side, so other clusters get it, and what of it can
/// be is delivered again by the new one.
pub(super) async fn flush_buffered_events(txn: &mut Txn, run_id: &RunId) -> Result<(), ApplyError> {
    let context: OwnedDecisionContext = txn.decision_context();
    let run = loaded(txn, run_id).await?;
    let Some(WorkflowTask {
        scheduled_event_id,
        started_event_id,
        attempt,
        ..
    }) = run.execution_info.workflow_task.clone()
    else {
        return Err(ApplyError::Blocked(
            "events are buffered without a workflow task".to_owned(),
        ));
    };
    let mut ctx = context.borrowed();
    ctx.version = run.last_version();
    let request = FailWorkflowTask {
        scheduled_event_id,
        started_event_id,
        attempt,
        cause: WorkflowTaskFailedCause::FailoverCloseCommand,
        failure: None,
        identity: reapply::SERVER_IDENTITY.to_owned(),
        binary_checksum: String::new(),
    };
    match run.handle(request, &ctx) {
        Ok(transition) => {
            txn.put(run_id, transition)?;
            Ok(())
        }
        Err(refusal) => {
            txn.invalidate();
            Err(ApplyError::Blocked(format!(
                "cannot flush buffered events: {refusal:?}"
            )))
        }
    }
}
