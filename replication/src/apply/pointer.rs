//! Which run of a workflow id is current, after events arrived for one of them. Inside the transaction that
//! wrote the events, so that there is never more than one open run that is not a zombie.

use cluster_core::{
    Durability, EventBatch, MutableState, Task, TaskKind, Transition, VERSION_CONFLICT,
    component::{close::Terminate, schedule::drop_finished_actions},
};
use cluster_shard::Txn;
use namespaces::rules::same_cluster;
use proto_ids::{EventId, FailoverVersion, RunId};
use proto_messages::temporal::api::common::v1::{Payload, Payloads};
use replication_ndc::{
    Arbitration, Reappliable, RunFacts, Suppress, reapply::SERVER_IDENTITY, runs,
};

use super::{
    context::LocalCluster,
    error::ApplyError,
    rebuild, timers,
    transaction::{keep_tasks, loaded},
};
use crate::resend::resend_last_batch;

/// Lets the run take the current place, keep it, or become a zombie beside it. Returns what a run that was terminated for it had
/// accepted: like a branch that loses, it has sent that to other clusters as its history, and they may have taken it so.
pub(super) async fn update_current_run(
    txn: &mut Txn,
    run_id: &RunId,
    here: &LocalCluster,
) -> Result<Option<Reappliable>, ApplyError> {
    let current_id = txn.current_run().await?;
    let target = facts(loaded(txn, run_id).await?);
    let current = match &current_id {
        Some(id) => txn.peek(id).await?.map(facts),
        None => None,
    };
    let mut lost = None;
    match (
        runs::arbitrate(&target, current.as_ref(), |version| here.wrote(version)),
        &current_id,
    ) {
        (Arbitration::Beside, _) => {
            let suppressed = suppress_as_zombie(txn, run_id, current.as_ref(), here).await;
            return suppressed.map(|()| None);
        }
        (Arbitration::Takes(Suppress::Zombie), Some(loser)) => {
            suppress_as_zombie(txn, loser, Some(&target), here).await?;
            Box::pin(stage_relayed_events(txn, loser, &target, here)).await?;
            resend_if_forgotten(txn, loser, &target, here).await?;
        }
        (Arbitration::Takes(Suppress::Terminate), Some(loser)) => {
            lost = Some(Box::pin(terminate(txn, loser, &target)).await?);
        }
        // Its winner has been deleted or is still to come, so no cluster has this run as current.
        (Arbitration::Current, _) if target.ended_by_conflict => {
            txn.vacate_current(run_id)?;
            return Ok(None);
        }
        (Arbitration::Takes(_) | Arbitration::Current, _) => {}
    }
    if let Some(previous) = current_id.filter(|current| current != run_id)
        && let Some(delta) = loaded(txn, run_id).await?.follow(&previous)
    {
        txn.put(
            run_id,
            Transition {
                delta,
                ..Transition::default()
            },
        )?;
    }
    take_place(txn, run_id).await?;
    Ok(lost)
}

/// The facts that order a run among the others of its workflow id.
pub(crate) fn facts(run: &MutableState) -> RunFacts {
    let first = run.versions.current().items.first();
    RunFacts {
        run_id: run.key.run_id.clone(),
        open: run.is_running(),
        ended_by_conflict: run.execution_info.ended_by_conflict,
        last_version: run.last_version(),
        last_clock: run.execution_info.last_running_clock,
        first_version: first.map(|item| item.version).unwrap_or_default(),
        first_clock: run.start.clock,
        continues: run.start.continued_run_id.clone(),
        original: run.start.original_run_id.clone(),
        replaced_by: run.execution_info.reset_run_id.clone(),
        started: run.wall_start_time(),
    }
}

/// The run is current; one that was a zombie lives again, with all its pending tasks.
async fn take_place(txn: &mut Txn, run_id: &RunId) -> Result<(), ApplyError> {
    let context = txn.decision_context();
    let run = loaded(txn, run_id).await?;
    if run.revive() {
        let mut tasks = run.pending_tasks(context.borrowed().limits);
        // A child that closed in the meantime could not notify the zombie.
        tasks.extend(run.ask_children());
        keep_tasks(run, &mut tasks);
        tracing::info!(run = %run.key, version = %run.last_version(), "zombie run became the current run again");
        txn.put(
            run_id,
            Transition {
                tasks,
                durability: Durability::Durable,
                ..Transition::default()
            },
        )?;
    }
    txn.set_current(run_id)?;
    Ok(())
}

async fn suppress_as_zombie(
    txn: &mut Txn,
    run_id: &RunId,
    winner: Option<&RunFacts>,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let retention = txn.decision_context().borrowed().limits.retention;
    let run = loaded(txn, run_id).await?;
    if run.suppress() {
        let (version, clock) = (run.last_version(), run.execution_info.last_running_clock);
        let is_outranked = winner.is_some_and(|winner| version < winner.last_version);
        // Its writer has deleted it, and will not end it if the winner is deleted too.
        let is_kept = version < run.copy_version();
        // A cluster that began the winner after it had written this run has ended this one, and may let it expire before it can
        // send that end. A run that a reset made has the start time of its base, which tells nothing.
        let follower = winner.filter(|winner| {
            winner.first_version == version
                && winner.first_clock > clock
                && winner.original == winner.run_id
        });
        let expiry = follower.map(|follower| Task {
            version,
            fire_at: Some(follower.started.plus(retention)),
            kind: TaskKind::Retention,
        });
        tracing::info!(run = %run.key, version = %run.last_version(), "run became a zombie: another run of the workflow ID is current");
        txn.put(
            run_id,
            Transition {
                tasks: expiry.into_iter().collect(),
                durability: Durability::Durable,
                ..Transition::default()
            },
        )?;
        if (is_outranked || is_kept) && !here.wrote(version) {
            timers::stage_first_check(txn, run_id, here)?;
        }
    }
    Ok(())
}

/// Resends an open run to the cluster that wrote it and then started `winner` without closing it.
/// That cluster may have lost the run in a rollback, and verification does not resend zombies.
async fn resend_if_forgotten(
    txn: &mut Txn,
    loser: &RunId,
    winner: &RunFacts,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let run = loaded(txn, loser).await?;
    let is_same_writer = same_cluster(winner.first_version, run.last_version(), here.increment);
    let is_new_workflow = winner.continues.is_empty() && winner.original == winner.run_id;
    if is_same_writer && is_new_workflow {
        let tasks = resend_last_batch(run).into_iter().collect();
        txn.add_tasks(loser, tasks)?;
    }
    Ok(())
}

/// The stored events of `loser`, except for those that a reset copied from `winner`.
pub(super) async fn unshared_history(
    txn: &mut Txn,
    loser: &RunId,
    winner: &RunFacts,
) -> Result<Vec<EventBatch>, ApplyError> {
    let run = loaded(txn, loser).await?;
    let (key, branch) = (run.key.clone(), run.versions.current().branch.clone());
    let shared = run
        .start
        .base
        .as_ref()
        .filter(|base| base.run_id == winner.run_id);
    let first = shared.map_or(EventId::new(1), |base| base.last_shared.event_id.next());
    let next = run.execution_info.next_event_id;
    rebuild::read(txn, &key, &branch, first, next).await
}

/// The events of a losing run that came from outside and still have to take effect.
pub(super) fn reappliable(loser: &RunId, history: &[EventBatch]) -> Reappliable {
    let events = history.iter().flat_map(|batch| &batch.events);
    let mut lost = Reappliable::pick(loser, events.clone(), |_| false);
    drop_finished_actions(&mut lost.events, events);
    lost
}

/// Terminates a run that this cluster wrote last, under the version it was written under. The
/// termination is replicated. Returns those of its events that came from outside.
pub(super) async fn terminate(
    txn: &mut Txn,
    loser: &RunId,
    winner: &RunFacts,
) -> Result<Reappliable, ApplyError> {
    let version = loaded(txn, loser).await?.last_version();
    terminate_under(txn, loser, winner, version).await
}

/// The same under `version`, which must be this cluster's and must not exceed the winner's.
pub(super) async fn terminate_under(
    txn: &mut Txn,
    loser: &RunId,
    winner: &RunFacts,
    version: FailoverVersion,
) -> Result<Reappliable, ApplyError> {
    let context = txn.decision_context();
    let mut history = unshared_history(txn, loser, winner).await?;
    let (run, winner) = (loaded(txn, loser).await?, winner.last_version);
    tracing::warn!(
        run = %run.key,
        version = %run.last_version(),
        winner = %winner,
        "terminated a run: it lost a conflict with another cluster's run of the same workflow ID"
    );
    let mut ctx = context.borrowed();
    ctx.version = version;
    let text = format!("terminated by version: {winner}");
    let details = Payload {
        metadata: [(
            "encoding".to_owned(),
            bytes::Bytes::from_static(b"json/plain"),
        )]
        .into(),
        data: format!("{text:?}").into(),
        ..Payload::default()
    };
    let request = Terminate {
        reason: VERSION_CONFLICT.to_owned(),
        details: Some(Payloads {
            payloads: vec![details],
        }),
        identity: SERVER_IDENTITY.to_owned(),
        only_from_parent: None,
        first_execution_run_id: RunId::default(),
        links: Vec::new(),
    };
    // A zombie accepts no request.
    run.revive();
    match run.handle(request, &ctx) {
        Ok(transition) => {
            // Events that were buffered have got their place just now.
            history.extend(transition.events.iter().cloned());
            txn.put(loser, transition)?;
            Ok(reappliable(loser, &history))
        }
        Err(refusal) => {
            txn.invalidate();
            Err(ApplyError::Blocked(format!(
                "cannot terminate the losing run: {refusal:?}"
            )))
        }
    }
}

/// Stages the reapplication of the events that a standby had stored before `loser` became a zombie,
/// if a third cluster wrote them.
async fn stage_relayed_events(
    txn: &mut Txn,
    loser: &RunId,
    winner: &RunFacts,
    here: &LocalCluster,
) -> Result<(), ApplyError> {
    let facts = facts(loaded(txn, loser).await?);
    let active = &txn.namespace().active_cluster;
    if !here.is_meridian_peer(active)
        || here.clusters.cluster_of(facts.last_version) == *active
        || facts.last_version == winner.last_version
        || facts.precedes(winner)
    {
        return Ok(());
    }
    let history = unshared_history(txn, loser, winner).await?;
    let lost = reappliable(loser, &history);
    timers::stage_reapplication(txn, loser, &lost.events, here).await
}
