//! Checks incoming events against the local copy of their run, before any of them is applied.
//!
//! Event ids and versions identify events only while every database keeps what it committed. So
//! events that appear to be stored already are compared, and new events must lead to the digest
//! that their source computed. A read error fails the task; it never skips the check.

use cluster_core::{BranchDigest, Durability, EventBatch, Transition, VersionHistory};
use cluster_shard::{ShardError, Txn};
use proto_ids::{
    EventId, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{BatchDecision, Incoming, Plan, Target, batch_decision::closest};
use replication_peer::wire::Checkpoint;

use super::{error::ApplyError, rebuild, transaction::loaded};

/// The local branch that shares the most events with the incoming branch.
#[derive(Default)]
struct LocalBranch {
    index: usize,
    history: VersionHistory,
    /// The last event whose id and version are on both branches; 0 if the run is missing.
    last_shared: EventId,
}

/// Returns [`ApplyError::Mismatch`] if the batches contradict the local copy or a checkpoint.
/// `incoming` describes the first batch. A gap or an invalid batch is left for the caller to report.
pub(super) async fn check(
    txn: &mut Txn,
    key: &RunKey,
    incoming: Incoming<'_>,
    batches: &[EventBatch],
    checkpoints: &[Checkpoint],
) -> Result<(), ApplyError> {
    let Some(local) = local_branch(txn, key, incoming).await? else {
        return Ok(());
    };
    let first = incoming.first;
    let next = batches.last().map_or(first, EventBatch::next_event_id);
    let first_new = local.last_shared.next();
    if first < first_new && !mutant::is(Mutant::DuplicatesNotChecked) {
        let range = (first, next.min(first_new));
        check_duplicates(txn, key, &local, range, batches, checkpoints).await?;
    }
    if first_new < next && !mutant::is(Mutant::AppendsNotChecked) {
        for checkpoint in checkpoints {
            if first <= checkpoint.event_id.next() && checkpoint.event_id < next {
                check_append(txn, key, &local, batches, checkpoint).await?;
            }
        }
    }
    Ok(())
}

/// Returns the digest that a non-current branch has after `plan` has written `batch` to it, or
/// `None` if the digest of the events before the batch is not available.
pub(super) async fn digest_after(
    txn: &mut Txn,
    key: &RunKey,
    plan: &Plan,
    batch: &EventBatch,
) -> Result<Option<BranchDigest>, ApplyError> {
    let histories = &loaded(txn, &key.run_id).await?.versions.histories;
    let before = match plan.target {
        Target::Branch(index) => histories[index].digest,
        Target::Fork { from, .. } if histories[from].digest.is_none() => None,
        Target::Fork { from, at } => {
            let base = histories[from].clone();
            digest_at(txn, key, &base, at.event_id).await.ok()
        }
    };
    Ok(before.map(|digest| digest.extend_all(&batch.events)))
}

async fn local_branch(
    txn: &mut Txn,
    key: &RunKey,
    incoming: Incoming<'_>,
) -> Result<Option<LocalBranch>, ShardError> {
    let Some(run) = txn.peek(&key.run_id).await? else {
        return Ok((incoming.first == EventId::new(1)).then(LocalBranch::default));
    };
    if let Ok(BatchDecision::Gap(_)) | Err(_) = incoming.against(&run.versions) {
        return Ok(None);
    }
    let found = closest(&run.versions, incoming.items);
    Ok(found.map(|(index, shared)| LocalBranch {
        index,
        history: run.versions.histories[index].clone(),
        last_shared: shared.event_id,
    }))
}

/// Compares digests if both cover exactly the local branch, and otherwise the events themselves.
async fn check_duplicates(
    txn: &Txn,
    key: &RunKey,
    local: &LocalBranch,
    (first, until): (EventId, EventId),
    batches: &[EventBatch],
    checkpoints: &[Checkpoint],
) -> Result<(), ApplyError> {
    let own = Checkpoint::at_end(&local.history).filter(|own| own.event_id == local.last_shared);
    if let Some(own) = own
        && let Some(theirs) = checkpoints.iter().find(|c| c.event_id == own.event_id)
    {
        return match own.digest == theirs.digest {
            true => Ok(()),
            false => Err(ApplyError::Mismatch(own.event_id)),
        };
    }
    let stored = rebuild::read(txn, key, &local.history.branch, first, until).await?;
    let mut stored = events(&stored);
    for event in events(batches).take_while(|event| event.event_id < until.get()) {
        let own = stored.next();
        if !own.is_some_and(|own| BranchDigest::is_same_event(own, event)) {
            return Err(ApplyError::Mismatch(event.event_id.into()));
        }
    }
    Ok(())
}

async fn check_append(
    txn: &mut Txn,
    key: &RunKey,
    local: &LocalBranch,
    batches: &[EventBatch],
    checkpoint: &Checkpoint,
) -> Result<(), ApplyError> {
    let last_stored = checkpoint.event_id.min(local.last_shared);
    let stored = digest_at(txn, key, &local.history, last_stored).await?;
    let new = last_stored.next().get()..=checkpoint.event_id.get();
    let new = events(batches).filter(|event| new.contains(&event.event_id));
    if stored.extend_all(new) != checkpoint.digest {
        return Err(ApplyError::Mismatch(checkpoint.event_id));
    }
    let is_whole_branch = local.history.last().map(|last| last.event_id) == Some(last_stored);
    if is_whole_branch && local.history.digest.is_none() {
        // Store it, so that the next batch does not read the history again.
        let run = loaded(txn, &key.run_id).await?;
        run.versions.histories[local.index].digest = Some(stored);
        let transition = Transition {
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(&key.run_id, transition)?;
    }
    Ok(())
}

/// The digest of a branch up to and including `last`. Reads the events unless the digest is stored.
async fn digest_at(
    txn: &Txn,
    key: &RunKey,
    history: &VersionHistory,
    last: EventId,
) -> Result<BranchDigest, ApplyError> {
    if let Some(end) = Checkpoint::at_end(history).filter(|end| end.event_id == last) {
        return Ok(end.digest);
    }
    let stored = rebuild::read(txn, key, &history.branch, EventId::new(1), last.next()).await?;
    Ok(BranchDigest::EMPTY.extend_all(events(&stored)))
}

fn events(batches: &[EventBatch]) -> impl Iterator<Item = &HistoryEvent> {
    batches.iter().flat_map(|batch| &batch.events)
}
