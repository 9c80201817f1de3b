//! Another branch wins, or an operator asks for it: the run's state is made anew from a branch's events. State that no event
//! records and that belongs to the run on every branch (reapplied events, the request that started it) is carried over.

use cluster_core::{
    EventBatch, MutableState, NonHistoryState, Task, TaskKind,
    component::schedule::drop_finished_actions, version::BranchToken,
};
use cluster_shard::{ReadError, Shard, ShardError, Txn};
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{
    Plan, Target, batch_decision::fork_token, branch::losing_range, reapply::is_reappliable,
};
use replication_peer::wire;
use tonic::Status;

use super::{
    error::ApplyError,
    status,
    transaction::{keep_tasks, loaded},
};
use crate::resend::resend_last_batch;

/// Batches read at once.
const PAGE: usize = 1_000;

/// Makes the plan's branch current and applies the batch to it. Returns the events that the run loses by it
/// and that are delivered again.
pub(super) async fn switch(
    txn: &mut Txn,
    run_id: &RunId,
    plan: &Plan,
    batch: EventBatch,
) -> Result<Vec<HistoryEvent>, ApplyError> {
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let before = loaded(txn, run_id).await?.clone();
    let mut versions = before.versions.clone();
    let (next, version) = (batch.next_event_id(), batch.version());
    let fork =
        |base: &cluster_core::VersionHistory, at| fork_token(&base.branch, at, ctx.seed.uuid(0));
    let index = plan.carry_out(&mut versions, fork, next, version)?;
    let branch = versions.histories[index].branch.clone();
    tracing::warn!(
        run = %before.key,
        losing_version = %before.last_version(),
        winning_version = %version,
        from_event = %plan.from,
        "another branch of a run's history wins"
    );

    let loser = before.versions.current();
    let end = before.execution_info.next_event_id;
    let range = losing_range(&loser.items, &versions.histories[index].items);
    let (first_lost, until) = range.unwrap_or((end, end));
    let batches = read(txn, &before.key, &loser.branch, first_lost, until).await?;
    let events = batches.iter().flat_map(|batch| &batch.events);
    let mut lost: Vec<_> = events
        .clone()
        .filter(|e| is_reappliable(e))
        .cloned()
        .collect();
    drop_finished_actions(&mut lost, events);

    let mut run = MutableState::empty(before.key.clone(), branch.clone());
    for old in read(txn, &before.key, &branch, EventId::new(1), plan.from).await? {
        run.apply(&old, ctx.limits)?;
    }
    run.apply(&batch, ctx.limits)?;
    versions.histories[index].digest = run.versions.current().digest;
    // Only now: what the batch means depends on the version before it.
    run.versions = versions;
    run.keep_activity_state(&before, EventId::new(first_lost.get() - 1));
    // A backfill compares only current branches, so it would not resend the dropped tasks of this one.
    let resend = resend_last_batch(&before).filter(|_| txn.shard().replication_needs_resync());
    run.carry_over(before);
    let mut tasks = run.pending_tasks(ctx.limits);
    tasks.extend(run.ask_children());
    if run.execution_info.zombie && run.is_running() {
        // It has no pending tasks, but lists may show the end of the losing branch.
        tasks.push(Task {
            version: run.last_version(),
            fire_at: None,
            kind: TaskKind::Visibility,
        });
    }
    keep_tasks(&run, &mut tasks);
    if ctx.limits.replicated {
        tasks.extend(run.resend_activities());
        tasks.extend(resend);
    }

    txn.replace(run, tasks)?;
    if matches!(plan.target, Target::Fork { .. }) {
        txn.new_branch(run_id, &branch)?;
    }
    txn.write_branch_events(run_id, &branch, vec![batch])?;
    Ok(lost)
}

/// Makes a run's state anew from its own history, in this cluster. FAILED_PRECONDITION while it holds events that were
/// acknowledged and are not in its history yet.
pub(crate) async fn from_history(shard: &Shard, key: &RunKey) -> Result<(), Status> {
    let key = shard
        .read(key, |run| run.key.clone())
        .await
        .map_err(status::read)?;
    let rebuild = async |txn: &mut Txn| {
        let context = txn.decision_context();
        let limits = context.borrowed().limits;
        let before = loaded(txn, &key.run_id).await?.clone();
        if !before.buffered.is_empty() {
            return Ok(false);
        }
        let branch = before.versions.current().branch.clone();
        let until = before.execution_info.next_event_id;
        let batches = read(txn, &key, &branch, EventId::new(1), until).await?;
        let (mut run, _) = MutableState::replay(key.clone(), branch, batches, limits)?;
        run.versions = before.versions.clone();
        run.sync_non_history(NonHistoryState {
            callbacks: before.settled_callbacks(),
            ..NonHistoryState::default()
        });
        run.carry_over(before);
        let mut tasks = run.pending_tasks(limits);
        keep_tasks(&run, &mut tasks);
        txn.replace(run, tasks)?;
        Ok(true)
    };
    match shard
        .replicate(&key.namespace_id, &key.workflow_id, rebuild)
        .await
    {
        Ok(true) => Ok(()),
        Ok(false) => Err(cluster_rpc::status::failed_precondition(
            "the run has buffered events that a rebuild would lose; retry after its workflow task completes",
        )),
        Err(error) => Err(status::txn(error, &key)),
    }
}

/// The events of a branch from `first` on and below `until`, cut there.
pub(super) async fn read(
    txn: &Txn,
    key: &RunKey,
    branch: &BranchToken,
    first: EventId,
    until: EventId,
) -> Result<Vec<EventBatch>, ApplyError> {
    Ok(read_from(txn.shard(), key, branch, first, until).await?)
}

/// [`read`] outside a transaction.
pub(crate) async fn read_from(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    first: EventId,
    until: EventId,
) -> Result<Vec<EventBatch>, ShardError> {
    let mut batches = Vec::new();
    let mut from = first;
    while from < until {
        let page = match shard.history(key, Some(branch), from, until, PAGE).await {
            Ok(page) => page.batches,
            Err(ReadError::NotFound) => Vec::new(),
            Err(ReadError::Shard(error)) => return Err(error),
        };
        let Some(last) = page.last() else {
            // An attempt that was given up may still be on its way to the store; if not, the retries end.
            let text = format!("branch {} is missing event {from}", branch.branch_id);
            return Err(ShardError::Unavailable(text));
        };
        from = last.next;
        for node in page {
            let corrupt = |e: wire::Malformed| ShardError::Corrupt(e.to_string());
            let events = wire::events_from_blob(&wire::blob(node.data)).map_err(corrupt)?;
            let within: Vec<_> = events
                .into_iter()
                .filter(|e| (first.get()..until.get()).contains(&e.event_id))
                .collect();
            if !within.is_empty() {
                batches.push(wire::batch(within).map_err(corrupt)?);
            }
        }
    }
    Ok(batches)
}
