//! In-flight state of activities. The core says which state is newer, and arms timeouts and the retry, so
//! that a failover finds them armed.

use cluster_core::{Durability, Transition, VersionItem, component::activity::ActivityInfo};
use cluster_shard::{Txn, TxnError};
use proto_ids::{EventId, RunId, RunKey};
use proto_replication::{
    meridian::replication::v1::Outcome,
    temporal::server::api::replication::v1::SyncActivityTaskAttributes,
};
use replication_ndc::{
    Admission, Missing, activity,
    deletion::{Extent, OnCopy},
};
use replication_peer::wire;
use tonic::Status;

use super::{
    ROUNDS_MAX,
    activity_state::in_flight,
    backfill::Pulled,
    context::{Applier, ApplyTarget, Progress},
    error::ApplyError,
    fence, ledger, status,
    transaction::{keep_tasks, loaded},
};

/// The result of syncing an activity's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Taken {
    /// It is here now.
    Applied,
    /// The local state is as new.
    Duplicate,
    /// There is nothing it could belong to.
    Skipped,
}

impl Applier {
    /// Applies the state of an activity, after any events that it depends on.
    pub(super) async fn activity(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        attributes: &SyncActivityTaskAttributes,
        progress: &mut Progress,
    ) -> Result<Outcome, Status> {
        let history = attributes.version_history.as_ref();
        let items = history.map_or_else(Vec::new, |h| wire::items_from_wire(&h.items));
        for _ in 0..ROUNDS_MAX {
            let has_fetched = progress.gap.is_some();
            let apply = async |txn: &mut Txn| {
                fence::check_unchanged(txn, at)?;
                if !has_fetched {
                    self.require_run(txn, at, key, &items).await?;
                }
                let taken = take(txn, &key.run_id, &items, attributes).await?;
                if taken != Taken::Applied {
                    let here = self.here();
                    ledger::stage_repeated_attempt(txn, &key.run_id, attributes, &here).await?;
                }
                Ok(taken)
            };
            let done = (at.shard).replicate(&key.namespace_id, &key.workflow_id, apply);
            return match done.await {
                Ok(Taken::Applied) => Ok(Outcome::Applied),
                Ok(Taken::Duplicate) => Ok(Outcome::Duplicate),
                Ok(Taken::Skipped) => Ok(Outcome::Skipped),
                Err(TxnError::Decided(ApplyError::Gap(mut missing))) => {
                    missing.before = self.end_of_own_branch(at, &items).unwrap_or(missing.before);
                    match self.close(at, key, missing, progress).await {
                        Ok(Pulled::All) => continue,
                        Err(error) if !at.source_lost_branch(&error) => Err(error),
                        Ok(Pulled::Gone) | Err(_) => Ok(Outcome::Skipped),
                    }
                }
                Err(error) => Err(status::txn(error, key)),
            };
        }
        Err(Status::unavailable(
            "cannot apply the replication task: the run keeps changing concurrently",
        ))
    }

    /// Reports a missing run as a gap if a third cluster wrote some of its events.
    ///
    /// Those events arrive on another stream, so the state can overtake them, and no later task
    /// would repeat it. Any other missing run was deleted, or is left to a backfill.
    async fn require_run(
        &self,
        txn: &mut Txn,
        at: &ApplyTarget,
        key: &RunKey,
        items: &[VersionItem],
    ) -> Result<(), ApplyError> {
        let (Some(last), None) = (items.last(), txn.peek(&key.run_id).await?) else {
            return Ok(());
        };
        let here = self.here();
        let is_of_third = |item: &VersionItem| {
            let writer = here.clusters.cluster_of(item.version);
            item.version.get() != 0 && writer != at.source && writer != here.name
        };
        if !items.iter().any(is_of_third) {
            return Ok(());
        }
        let copy = Extent::of_version(last.version);
        if let OnCopy::Refuse(_) = self.decide_copy(txn, at, key, copy).await? {
            return Ok(());
        }
        Err(ApplyError::Gap(Missing {
            after: None,
            before: VersionItem {
                event_id: last.event_id.next(),
                version: last.version,
            },
        }))
    }
}

/// Takes over the state of an activity whose sender is on the branch `items`.
async fn take(
    txn: &mut Txn,
    run_id: &RunId,
    items: &[VersionItem],
    attributes: &SyncActivityTaskAttributes,
) -> Result<Taken, ApplyError> {
    let Some(run) = txn.peek(run_id).await? else {
        return Ok(Taken::Skipped);
    };
    let scheduled = EventId::new(attributes.scheduled_event_id);
    match activity::admit(&run.versions, items, scheduled)? {
        Admission::Admit => {}
        Admission::Drop => return Ok(Taken::Skipped),
        Admission::Gap(missing) => return Err(ApplyError::Gap(missing)),
    }
    if !run.activities.contains_key(&scheduled) {
        return Ok(Taken::Skipped);
    }
    let incoming = in_flight(attributes);
    let version = incoming.version;
    let taken = sync(txn, run_id, incoming).await?;
    let run = loaded(txn, run_id).await?;
    // A later version has replaced the state without knowing of its calls.
    let is_kept = (run.activities.get(&scheduled)).is_some_and(|local| local.version == version);
    if is_kept && run.sync_activity_receipts(attributes.receipts.clone()) {
        let transition = Transition {
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(run_id, transition)?;
    }
    Ok(taken)
}

/// Takes over the state of an activity that is of the run's current branch.
pub(super) async fn sync(
    txn: &mut Txn,
    run_id: &RunId,
    activity: ActivityInfo,
) -> Result<Taken, ApplyError> {
    let context = txn.decision_context();
    let run = loaded(txn, run_id).await?;
    let Some(applied) = run.sync_activity(activity, context.borrowed().limits) else {
        return Ok(Taken::Duplicate);
    };
    let mut tasks = applied.tasks;
    keep_tasks(run, &mut tasks);
    let transition = Transition {
        delta: applied.delta,
        tasks,
        durability: Durability::Durable,
        ..Transition::default()
    };
    txn.put(run_id, transition)?;
    Ok(Taken::Applied)
}
