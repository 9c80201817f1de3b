//! Delays the removal of a run that still owes completion callbacks, because nothing else would
//! notify their callers.
//!
//! A callback is retried without limit, and a dead target must not make a run undeletable. The
//! wait therefore ends after a grace period.

use std::time::Duration;

use cluster_core::{MutableState, TaskKind};
use cluster_shard::{ExecutionMode, Outcome, Shard};
use proto_ids::{RunKey, Timestamp};
use proto_messages::temporal::api::common::v1::callback::Variant;

use crate::{
    queue::{
        ExecutorDeps,
        outcome::{SOON, after_read},
    },
    settings::CALLBACK_DELETION_GRACE,
};

/// How long past its retention a standby keeps a run that owes a callback. The wait needs a limit,
/// because an active cluster that drops a callback does not replicate that.
const STANDBY_GRACE: Duration = Duration::from_secs(7 * 24 * 3_600);

/// A callback of a closed run that has neither succeeded nor failed permanently.
struct OwedCallback {
    id: String,
    attempts: i32,
    url: String,
}

/// Returns [`Outcome::Done`] once the run may be removed.
pub async fn settle(
    deps: &ExecutorDeps,
    shard: &Shard,
    run: &RunKey,
    mode: ExecutionMode,
) -> Outcome {
    let namespace = deps.registry.by_id(&run.namespace_id);
    if namespace.as_ref().is_some_and(|it| it.is_inert_copy()) {
        // A run that is deleted from a paused copy has no effect outside it.
        return Outcome::Done;
    }
    let read = |ms: &MutableState| (list(ms), ms.wall_time(ms.execution_info.close_time));
    let (owed, closed_at) = match shard.read(run, read).await {
        Ok((owed, _)) if owed.is_empty() => return Outcome::Done,
        Ok(found) => found,
        Err(error) => return after_read(error),
    };
    let outbound = &deps.outbound;
    let now = Timestamp::from_nanos(outbound.clock.now_nanos());
    // A deposed cluster waits too, so that its removal does not overtake the active cluster's calls.
    if now < closed_at.plus(outbound.settings.get(&CALLBACK_DELETION_GRACE)) {
        return Outcome::Retry(SOON);
    }
    let (ExecutionMode::Active, Some(namespace)) = (mode, namespace) else {
        return Outcome::Done;
    };
    for callback in owed {
        // An outage or a backlog can use up the grace period before the first attempt. The
        // callback's own task may be dead-lettered, so this task makes the attempt itself.
        let is_failing = outbound
            .targets
            .is_failing(namespace.name.as_str(), &callback.url);
        if callback.attempts == 0 && !is_failing {
            match Box::pin(super::invoke(deps, shard, run, &callback.id, 0)).await {
                Outcome::Done | Outcome::PermanentFailure(_) => {}
                postponed => return postponed,
            }
        }
    }
    for callback in shard.read(run, list).await.unwrap_or_default() {
        tracing::warn!(
            %run, callback = callback.id, attempts = callback.attempts,
            "dropping an undelivered completion callback, because its run is deleted"
        );
    }
    Outcome::Done
}

/// [`settle`] for a run whose retention has passed.
///
/// Each cluster expires its own copy. If the active cluster was lost before it delivered a
/// callback, only the standby's copy can still notify the caller, after a failover.
pub async fn settle_expired(
    deps: &ExecutorDeps,
    shard: &Shard,
    run: &RunKey,
    mode: ExecutionMode,
) -> Outcome {
    let namespace = deps.registry.by_id(&run.namespace_id);
    let (ExecutionMode::Standby, Some(namespace)) = (mode, namespace) else {
        return settle(deps, shard, run, mode).await;
    };
    let now = Timestamp::from_nanos(deps.outbound.clock.now_nanos());
    let must_keep = |ms: &MutableState| {
        let closed_at = ms.wall_time(ms.execution_info.close_time);
        now < closed_at.plus(namespace.retention).plus(STANDBY_GRACE) && !list(ms).is_empty()
    };
    match shard.read(run, must_keep).await {
        // The callback's replicated result and a failover both wake the task.
        Ok(true) => Outcome::Wait,
        Ok(false) => Outcome::Done,
        Err(error) => after_read(error),
    }
}

fn list(ms: &MutableState) -> Vec<OwedCallback> {
    let mut owed = Vec::new();
    for callback in ms.callbacks.values() {
        let task = TaskKind::Callback {
            id: callback.id.clone(),
            attempt: callback.attempt,
        };
        if let Some(Variant::Nexus(nexus)) = &callback.callback.variant
            && !ms.is_running()
            && ms.is_pending(&task)
        {
            owed.push(OwedCallback {
                id: callback.id.clone(),
                attempts: callback.attempt,
                url: nexus.url.clone(),
            });
        }
    }
    owed
}
