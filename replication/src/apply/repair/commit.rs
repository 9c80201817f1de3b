//! The transaction that replaces a run's history, state, tasks and current pointer.

use cluster_core::{
    BranchDigest, BranchToken, DecisionContext, EventBatch, MutableState, NonHistoryState, Task,
    VersionItem, request::is_reappliable,
};
use cluster_shard::{ShardError, Txn};
use proto_ids::{EventId, FailoverVersion, RunId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::Reappliable;

use super::{local_copy::LocalCopy, remote_copy::RemoteCopy};
use crate::{
    apply::{
        again, context::LocalCluster, error::ApplyError, pointer, timers, transaction::keep_tasks,
    },
    resend::resend_last_batch,
};

/// How the new copy was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// The repair rules chose another cluster's copy.
    Automatic,
    /// An operator chose another cluster's copy.
    Operator,
    /// An operator chose a copy that this cluster had replaced.
    Restore,
}

/// The copies that a repair has read.
pub(super) struct Replacement<'a> {
    pub(super) choice: Choice,
    pub(super) reason: &'a str,
    /// The namespace's version when they were read.
    pub(super) failover_version: FailoverVersion,
    pub(super) local: &'a LocalCopy,
    /// Runs that continue only the local copy. They are deleted.
    pub(super) orphans: &'a [LocalCopy],
    pub(super) remote: &'a RemoteCopy,
    /// The events that only the local copies have.
    pub(super) missing: &'a [HistoryEvent],
}

/// The work that is left after the commit.
pub(super) struct Committed {
    /// Events that still have to be reapplied, by the run that lost them.
    pub(super) to_reapply: Vec<Reappliable>,
    /// The scheduled events of the pending activities.
    pub(super) activities: Vec<VersionItem>,
}

/// Stages the replacement. Returns `None`, and stages nothing, if a local copy has changed or the
/// namespace has failed over since the copies were read.
pub(super) async fn stage(
    txn: &mut Txn,
    plan: &Replacement<'_>,
    here: &LocalCluster,
) -> Result<Option<Committed>, ApplyError> {
    if txn.namespace().failover_version != plan.failover_version {
        return Ok(None);
    }
    for copy in [plan.local].into_iter().chain(plan.orphans) {
        if !is_covered(txn, copy, plan.remote).await? {
            return Ok(None);
        }
    }
    let is_active = txn.namespace().is_active_in(&here.name);
    let (run_id, batches) = (&plan.local.key.run_id, &plan.remote.batches);
    // Read under the lock: a pause or a heartbeat adds no event, so `is_covered` ignores it.
    let latest = match is_active && plan.local.own_state().is_some() {
        true => txn.peek_intact(run_id).await?.cloned(),
        false => None,
    };
    if let Some(latest) = &latest
        && plan.choice != Choice::Automatic
        && latest.versions.current().items == plan.remote.items
        && !latest.buffered.iter().all(is_reappliable)
    {
        return Err(ApplyError::Blocked(
            "the run has buffered events that a repair would lose; retry after its workflow task \
             completes or times out"
                .to_owned(),
        ));
    }
    let (run, tasks) = build(txn, plan, latest.as_ref(), batches.clone(), here)?;
    if plan.choice == Choice::Restore
        && (run.is_running() || !plan.missing.is_empty())
        && let Some(newer) = txn.current_run().await?.filter(|id| id != run_id)
    {
        return Err(ApplyError::Superseded(newer));
    }
    let activities = run.activities.values().map(|activity| VersionItem {
        event_id: activity.scheduled_event_id,
        version: activity.version,
    });
    let activities = activities.collect();
    txn.overwrite(run, batches.clone(), tasks).await?;
    let to_reapply = update_current_run(txn, run_id, plan.orphans, here).await?;
    for lost in &to_reapply {
        timers::stage_reapplication(txn, &lost.run_id, &lost.events, here).await?;
    }
    if is_active && !plan.missing.is_empty() {
        again::deliver(txn, run_id, plan.missing, here, Some(batches)).await?;
    }
    Ok(Some(Committed {
        to_reapply,
        activities,
    }))
}

/// Whether the run has no events beyond those that the repair has read in either cluster.
async fn is_covered(
    txn: &mut Txn,
    copy: &LocalCopy,
    remote: &RemoteCopy,
) -> Result<bool, ShardError> {
    let now = match txn.peek(&copy.key.run_id).await {
        Err(ShardError::Corrupt(_)) => None,
        read => read?,
    };
    let (Some(now), Some(before)) = (now, &copy.state) else {
        return Ok(now.is_none() && copy.state.is_none());
    };
    if now.buffered != before.buffered {
        return Ok(false);
    }
    if now.versions == before.versions {
        return Ok(true);
    }
    // The stream keeps appending to a copy that is damaged but has not diverged.
    let (branch, old_branch) = (now.versions.current(), before.versions.current());
    let last = branch.last().unwrap_or_default().event_id.get();
    let events = remote.branch.events.iter();
    let prefix = BranchDigest::EMPTY.extend_all(events.take_while(|e| e.event_id <= last));
    Ok(
        now.versions.histories.len() == before.versions.histories.len()
            && branch.branch == old_branch.branch
            && branch.digest == Some(prefix),
    )
}

/// The last event up to which `old` describes the new history.
fn last_shared_event(plan: &Replacement<'_>, old: &MutableState, new: &MutableState) -> EventId {
    let history = new.versions.current();
    if old.versions.current().digest == history.digest {
        return history.last().unwrap_or_default().event_id;
    }
    let events = plan.local.batches.iter().flat_map(|batch| &batch.events);
    let shared = events
        .zip(&plan.remote.branch.events)
        .take_while(|(own, other)| {
            BranchDigest::EMPTY.extend(own) == BranchDigest::EMPTY.extend(other)
        });
    EventId::new(shared.last().map_or(0, |(own, _)| own.event_id))
}

/// Replays the new history on a new branch. Returns the state and all of its tasks. `latest` is
/// the active cluster's intact state, whose activity state is kept.
fn build(
    txn: &Txn,
    plan: &Replacement<'_>,
    latest: Option<&MutableState>,
    batches: Vec<EventBatch>,
    here: &LocalCluster,
) -> Result<(MutableState, Vec<Task>), ApplyError> {
    let is_active = txn.namespace().is_active_in(&here.name);
    let context = txn.decision_context();
    let ctx = context.borrowed();
    let mut run = replay(&ctx, &plan.local.key, batches, plan.remote)?;
    if let Some(latest) = latest {
        let last_shared = last_shared_event(plan, latest, &run);
        run.keep_activity_state(latest, last_shared);
    }
    let old = latest.or(plan.local.own_state());
    let is_same =
        old.is_some_and(|old| old.versions.current().digest == run.versions.current().digest);
    if is_active && !is_same {
        // Workers may have cached the replaced history.
        run.sync_non_history(NonHistoryState {
            repair_time: ctx.now,
            ..NonHistoryState::default()
        });
    }
    if let Some(old) = old {
        if is_active && is_same {
            // The history is the same, and the active cluster's state is the more recent.
            run.sync_non_history(NonHistoryState {
                callbacks: old.settled_callbacks(),
                ..NonHistoryState::default()
            });
            run.carry_over(old.clone());
        }
        // A Temporal cluster does not return it with the history.
        run.sync_non_history(NonHistoryState {
            create_request_id: old.start.request_id.clone(),
            repair_time: old.execution_info.repair_time,
            ..NonHistoryState::default()
        });
    }
    let mut tasks = run.pending_tasks(ctx.limits);
    tasks.extend(run.ask_children());
    keep_tasks(&run, &mut tasks);
    if is_active {
        tasks.extend(resend_last_batch(&run));
        tasks.extend(run.resend_activities());
    }
    Ok((run, tasks))
}

/// Builds a run on a new branch from `batches`, with the state outside the history that `remote` has.
pub(super) fn replay(
    ctx: &DecisionContext<'_>,
    key: &RunKey,
    batches: Vec<EventBatch>,
    remote: &RemoteCopy,
) -> Result<MutableState, ApplyError> {
    let branch = BranchToken {
        tree_id: key.run_id.to_string(),
        branch_id: ctx.seed.uuid(0),
        ancestors: Vec::new(),
    };
    let (mut run, _) = MutableState::replay(key.clone(), branch, batches, ctx.limits)?;
    run.sync_non_history(remote.non_history.clone());
    Ok(run)
}

/// Deletes the orphans and decides which run is current. Returns the events of displaced runs.
async fn update_current_run(
    txn: &mut Txn,
    run_id: &RunId,
    orphans: &[LocalCopy],
    here: &LocalCluster,
) -> Result<Vec<Reappliable>, ApplyError> {
    let (current, mut was_orphan) = (txn.current_run().await?, false);
    for orphan in orphans {
        was_orphan |= current.as_ref() == Some(&orphan.key.run_id);
        txn.delete(&orphan.key.run_id)?;
    }
    if was_orphan {
        txn.set_current(run_id)?;
    }
    let (mut displaced, mut chain) = (Vec::new(), Vec::new());
    let mut next = run_id.clone();
    // The runs that continue the new copy may have lost their place to an orphan.
    while !next.is_empty() && !chain.contains(&next) {
        let Some(run) = txn.peek(&next).await? else {
            break;
        };
        let successor = run.execution_info.new_run_id.clone();
        displaced.extend(pointer::update_current_run(txn, &next, here).await?);
        if !was_orphan {
            break;
        }
        chain.push(std::mem::replace(&mut next, successor));
    }
    Ok(displaced)
}
