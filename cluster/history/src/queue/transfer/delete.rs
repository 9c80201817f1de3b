//! Removes a run: when a client asked for it, and when retention has passed.

use namespaces::FINAL_BACKUP_WITHIN;
use proto_ids::{FailoverVersion, RunKey, Timestamp};

use cluster_archive::Trigger;
use cluster_core::{MutableState, Task};
use cluster_shard::{
    EndOfRun, ExecutionMode, Outcome, QueuedTask, ReadError, Shard, ShardError, Txn, TxnError,
};

use super::close::{self, Closed};
use crate::queue::{
    ExecutorDeps,
    callback::owed,
    outcome::{LATER, SOON, after_read},
    standby,
};

/// The reason of a deletion.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A client asked under this failover version: other clusters delete their copies too.
    Asked(FailoverVersion),
    /// Time: each cluster decides for its own copy.
    Retention,
}

/// A client asked this cluster for it, or this cluster has taken over another one's deletion.
pub async fn requested(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    mode: ExecutionMode,
) -> Outcome {
    // The request may never have been confirmed. The cluster that took over deletes the run if it
    // was, and otherwise has this cluster discard the request. Only a confirmed one has a tombstone.
    let version = task.task.version;
    let namespace = deps.registry.by_id(&task.run.namespace_id);
    if namespace.is_some_and(|namespace| namespace.is_fenced(version)) {
        match has_begun(shard, &task.run, version).await {
            Ok(true) => {}
            Ok(false) => return inherited(deps, shard, task, mode).await,
            Err(outcome) => return outcome,
        }
    }
    carry_out(deps, shard, task, version, mode).await
}

/// Whether this cluster has begun to carry out the deletion. Others may have removed their copies.
async fn has_begun(shard: &Shard, run: &RunKey, version: FailoverVersion) -> Result<bool, Outcome> {
    match shard.deleted_under(run).await {
        Ok(tombstone) => Ok(Some(version) <= tombstone),
        Err(error) => Err(after_read(ReadError::Shard(error))),
    }
}

/// Removes the run. Its parent, children and callbacks are notified first.
async fn carry_out(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    version: FailoverVersion,
    mode: ExecutionMode,
) -> Outcome {
    let failover_version = || {
        let namespace = deps.registry.by_id(&task.run.namespace_id);
        namespace.map(|namespace| namespace.failover_version)
    };
    let version_before = failover_version();
    if Some(version) < version_before {
        match shard.is_later_than(&task.run, version).await {
            Ok(true) => return drop_superseded(shard, &task.run, version).await,
            Ok(false) => {}
            Err(error) => return after_read(ReadError::Shard(error)),
        }
    }
    if waits_for_backup(deps, shard, task, version, mode) {
        return Outcome::Retry(LATER);
    }
    if mode == ExecutionMode::Active {
        match close::close(deps, shard, &task.run).await {
            Outcome::Done => {}
            outcome => return outcome,
        }
    }
    match owed::settle(deps, shard, &task.run, mode).await {
        Outcome::Done => {}
        outcome => return outcome,
    }
    let removal = shard.begin_removal();
    let outcome = remove(shard, &task.run, Cause::Asked(version)).await;
    let is_active = mode == ExecutionMode::Active && failover_version() == version_before;
    if is_active {
        removal.finish_without_loss();
    } else if matches!(outcome, Outcome::Done) {
        // The active cluster may keep the run, and its verification result counts this copy.
        removal.finish_with_loss();
    }
    outcome
}

/// A backup reads a run some seconds after it has changed. If the run were gone by then, a restore
/// could not reach the moment before its deletion. A backup that is stuck delays it only briefly.
///
/// A cluster that has become a standby lets the new active cluster go first. That one would otherwise
/// resend the run, and after another move, no writer of the backup would record the removal.
fn waits_for_backup(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    version: FailoverVersion,
    mode: ExecutionMode,
) -> bool {
    let namespace = deps.registry.by_id(&task.run.namespace_id);
    let Some(namespace) = namespace.filter(|namespace| namespace.backup().is_some()) else {
        return false;
    };
    let now = Timestamp::from_nanos(deps.clock.now_nanos());
    // The backup of a deleted namespace has stopped by the time that its runs are removed.
    let since = (namespace.deletion).map_or(task.at, |deletion| deletion.since.min(task.at));
    let has_moved = mode == ExecutionMode::Standby && version < namespace.failover_version;
    if has_moved && !namespace.is_deleted() {
        now.since(since) < 2 * FINAL_BACKUP_WITHIN
    } else {
        now.since(since) < FINAL_BACKUP_WITHIN && shard.awaits_backup(&task.run)
    }
}

/// Ends a deletion whose run a later active cluster has continued. The shard keeps that run, unless
/// an interrupted removal has erased its earlier events.
async fn drop_superseded(shard: &Shard, run: &RunKey, version: FailoverVersion) -> Outcome {
    let removal = shard.begin_removal();
    let deleted = shard.delete_run_for_good(run, version).await;
    removal.finish_with_loss();
    deleted.map_or(Outcome::Retry(SOON), |()| Outcome::Done)
}

/// Another cluster acknowledged the deletion. A standby waits for that cluster to carry it out,
/// because the run's parent and children may not have been notified yet.
pub async fn inherited(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    mode: ExecutionMode,
) -> Outcome {
    let requested_under = |run: &MutableState| {
        (run.is_deletion_requested()).then_some(run.execution_info.deletion_version)
    };
    let version = match shard.read(&task.run, requested_under).await {
        Ok(Some(version)) => version,
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    if mode == ExecutionMode::Standby {
        match has_begun(shard, &task.run, version).await {
            Ok(true) => {}
            Ok(false) => return Outcome::Park,
            Err(outcome) => return outcome,
        }
    }
    carry_out(deps, shard, task, version, mode).await
}

/// Its retention has passed. A standby keeps it while an open run has not heard of its end: after a cut that outlasts the
/// retention, nobody else could tell that one.
pub async fn expired(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    mode: ExecutionMode,
) -> Outcome {
    let namespace = deps.registry.by_id(&task.run.namespace_id);
    if namespace.is_some_and(|namespace| namespace.is_global) {
        // Another cluster has gone on with it since, and its end there has a timer of its own.
        match shard.read(&task.run, MutableState::last_version).await {
            Ok(version) if task.task.version < version => return Outcome::Done,
            Ok(_) | Err(ReadError::NotFound) => {}
            Err(error) => return after_read(error),
        }
        let told = match (is_awaited(deps, shard, &task.run).await, mode) {
            (Ok(false), _) => Outcome::Done,
            (Ok(true), ExecutionMode::Standby) => Outcome::Wait,
            // A failover wakes this task and the one that tells of the end together.
            (Ok(true), ExecutionMode::Active) => close::close(deps, shard, &task.run).await,
            (Err(outcome), _) => outcome,
        };
        if !matches!(told, Outcome::Done) {
            return told;
        }
    }
    let extend = async |txn: &mut Txn| extend_retention(txn, task).await;
    match shard
        .replicate(&task.run.namespace_id, &task.run.workflow_id, extend)
        .await
    {
        Ok(true) => return Outcome::Done,
        Ok(false) | Err(TxnError::NamespaceNotFound(_)) => {}
        Err(_) => return Outcome::Retry(SOON),
    }
    match owed::settle_expired(deps, shard, &task.run, mode).await {
        Outcome::Done => {}
        outcome => return outcome,
    }
    if let Some(outcome) = deps
        .archiver
        .enqueue(shard, &task.run, Trigger::Expired)
        .await
    {
        return outcome;
    }
    remove(shard, &task.run, Cause::Retention).await
}

/// Sets a later timer and returns true if the retention has grown since this timer was set.
async fn extend_retention(txn: &mut Txn, timer: &QueuedTask) -> Result<bool, ShardError> {
    let (retention, now) = (txn.namespace().retention, txn.decision_context().now());
    let run_id = &timer.run.run_id;
    let Some(run) = txn.peek(run_id).await?.filter(|run| !run.is_running()) else {
        return Ok(false);
    };
    let due = run.wall_time(run.execution_info.close_time).plus(retention);
    if due <= now || Some(due) <= timer.task.fire_at {
        return Ok(false);
    }
    let later = Task {
        fire_at: Some(due),
        ..timer.task.clone()
    };
    txn.add_tasks(run_id, vec![later])?;
    Ok(true)
}

async fn is_awaited(deps: &ExecutorDeps, shard: &Shard, run: &RunKey) -> Result<bool, Outcome> {
    let is_so = async |closed: Option<Closed>| match closed {
        Some(closed) => standby::is_awaited(&deps.history, &closed)
            .await
            .map_err(|_| Outcome::Retry(LATER)),
        None => Ok(false),
    };
    let by_state = match shard.read(run, Closed::of).await {
        Ok(closed) => closed,
        Err(ReadError::NotFound) => None,
        Err(error) => return Err(after_read(error)),
    };
    // Only its last event tells that a reset has put another run in its place. That is seldom worth reading.
    Ok(is_so(by_state).await? && is_so(close::look(shard, run).await?).await?)
}

/// Deletes a closed run or a zombie, whether or not it is archived.
pub async fn remove(shard: &Shard, run: &RunKey, cause: Cause) -> Outcome {
    let look = |ms: &MutableState| {
        let info = &ms.execution_info;
        (
            ms.is_running() && !info.zombie,
            ms.wall_start_time(),
            ms.wall_time(info.close_time),
            ms.copy_version(),
        )
    };
    // A copy that is open in another cluster would go on after a failover, and once the run is gone no comparison finds it.
    let (end, own_version) = match shard.read(run, look).await {
        // It was replicated back to life; only its end may remove it.
        Ok((true, ..)) if cause == Cause::Retention => return Outcome::Done,
        Ok((true, ..)) => return Outcome::Retry(LATER),
        Ok((false, started, closed, version)) => (
            shard.replication_end_of(&run.namespace_id, started, closed),
            version,
        ),
        Err(error) => return after_read(error),
    };
    let version = match cause {
        Cause::Asked(version) => version,
        Cause::Retention => own_version,
    };
    let mut announcement = None;
    if cause != Cause::Retention || end == EndOfRun::GivenUp {
        match shard.announce_deletion(run, version).await {
            Ok(stored) => announcement = stored,
            Err(TxnError::NamespaceNotFound(_)) => {}
            Err(_) => return Outcome::Retry(SOON),
        }
    }
    let deleted = match (announcement, cause, end) {
        (Some(announcement), ..) => shard.delete_announced(run, announcement).await,
        (None, Cause::Retention, EndOfRun::NotOwed) => shard.delete_run(run).await,
        (None, ..) => shard.delete_run_for_good(run, version).await,
    };
    match deleted {
        Ok(()) => Outcome::Done,
        Err(error) => {
            tracing::debug!(
                namespace = %run.namespace_id, workflow_id = %run.workflow_id,
                run_id = %run.run_id, %error, "a run cannot be removed now"
            );
            Outcome::Retry(SOON)
        }
    }
}
