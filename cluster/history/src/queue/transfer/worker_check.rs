//! Times an activity attempt out if its worker does not reconnect after a takeover.
//!
//! The task stays parked while the attempt runs, also in the active cluster, because any later
//! takeover needs it. A failover wakes it.

use cluster_core::{MutableState, Refusal, component::activity::TimeOutLostAttempt};
use cluster_shard::{ExecutionMode, Outcome, QueuedTask, Shard};
use namespaces::WorkerState;
use proto_ids::{
    EventId, Timestamp,
    mutant::{self, Mutant},
};

use crate::{
    attempts::{self, Attempt, AttemptMeters},
    change,
    queue::{
        ExecutorDeps,
        outcome::{SOON, after_read, after_update},
    },
};

/// The worker of a running attempt.
#[derive(PartialEq)]
struct Worker {
    /// Empty if the worker sent none, or if the start was replicated by Temporal or by 0.5.0.
    identity: String,
    /// The time of the start or of the last heartbeat.
    last_seen: Timestamp,
    is_paused: bool,
    task_queue: String,
}

impl Worker {
    /// Returns `None` once the task's attempt has ended.
    fn of(ms: &MutableState, task: &QueuedTask, scheduled: EventId) -> Option<Self> {
        if ms.execution_info.zombie || !ms.is_pending(&task.task.kind) {
            return None;
        }
        let activity = ms.activities.get(&scheduled)?;
        Some(Self {
            identity: activity.identity.clone(),
            last_seen: ms.wall_time(activity.started_time.max(activity.last_heartbeat_time)),
            is_paused: activity.pause.is_some(),
            task_queue: activity.slot_task_queue().to_owned(),
        })
    }
}

/// Executes the task, in either mode.
pub async fn execute(
    deps: &ExecutorDeps,
    meters: &AttemptMeters,
    shard: &Shard,
    task: &QueuedTask,
    scheduled: EventId,
    mode: ExecutionMode,
) -> Outcome {
    let namespace = deps.registry.by_id(&task.run.namespace_id);
    let Some(namespace) = namespace.filter(|namespace| namespace.reconnect_timeout().is_some())
    else {
        return Outcome::Done;
    };
    let read = |ms: &MutableState| Worker::of(ms, task, scheduled);
    let worker = match shard.unconfirmed().read(&task.run, read).await {
        Ok(Some(worker)) => worker,
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    let window = match mode {
        ExecutionMode::Active => namespace.reconnect_window(&namespace.active_cluster),
        ExecutionMode::Standby => None,
    };
    let Some(window) = window.filter(|window| task.task.version < window.failover_version) else {
        return Outcome::Park;
    };
    // No timeout applies during a pause, unless the attempt would then hold a slot for good.
    let is_exempt = worker.is_paused && namespace.concurrency_limits(&worker.task_queue).is_none();
    // An unknown worker is not a lost one.
    if worker.identity.is_empty() || is_exempt || mutant::is(Mutant::LostWorkerAwaited) {
        return Outcome::Park;
    }
    let workers = &deps.reconnected_workers;
    let state = workers.state(&namespace, window, &worker.identity, worker.last_seen);
    match state.await {
        Ok(WorkerState::Reconnected) => Outcome::Park,
        Ok(WorkerState::Awaited(left)) => Outcome::Retry(left),
        Ok(WorkerState::Lost) => time_out(meters, shard, task, scheduled, &worker).await,
        Err(error) => {
            tracing::debug!(run = %task.run, %error, "cannot read the reconnected workers; retrying");
            Outcome::Retry(SOON)
        }
    }
}

async fn time_out(
    meters: &AttemptMeters,
    shard: &Shard,
    task: &QueuedTask,
    scheduled_event_id: EventId,
    lost: &Worker,
) -> Outcome {
    let updated = change::update(shard, &task.run, |ms, ctx| {
        // The run was not locked since the read, so a heartbeat or a result may have arrived.
        if Worker::of(ms, task, scheduled_event_id).as_ref() != Some(lost) {
            return Err(Refusal::NotReady("the attempt has changed".into()));
        }
        let attempt = ms.activities.get(&scheduled_event_id).map(Attempt::of);
        let request = TimeOutLostAttempt { scheduled_event_id };
        attempts::handle(ms, ctx, request.into(), attempt)
    });
    match updated.await {
        Ok(updated) => {
            tracing::info!(run = %task.run, %scheduled_event_id, worker = ?lost.identity,
                "timed out an activity attempt whose worker did not reconnect");
            for ended in &updated.value {
                meters.count(ended);
            }
            Outcome::Done
        }
        Err(error) => after_update(error),
    }
}
