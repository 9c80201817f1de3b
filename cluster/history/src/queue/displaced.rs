//! Who is notified when a run closes after it lost a conflict between clusters.
//!
//! A run that lost its workflow id to an unrelated run is the end of its chain, so it notifies its
//! parent and invokes its callbacks. A run is *superseded* if its chain continues in another run,
//! such as the successor that the winning branch started. That run has the same parent and the same
//! callbacks, so the superseded run stays silent.

use cluster_core::{MutableState, component::callback::CallbackInfo};
use cluster_shard::{Outcome, ReadError, Shard};
use proto_ids::{
    RunId, RunKey,
    mutant::{self, Mutant},
};

use super::outcome::after_read;

/// Predecessors that are searched for the fork of a chain.
const PREDECESSORS_MAX: usize = 100;

/// What to do with a due callback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallbackAction {
    /// Invoke it.
    Invoke,
    /// Never invoke it: the winning run reports to the same caller.
    LeaveToWinner,
    /// Decide later: it is about to be reapplied to the winning run.
    AwaitReapplication,
}

/// Whether a closed run may have lost a conflict. False in a local namespace.
///
/// A run that was already closed when it lost is not marked as displaced, so the last run of every
/// longer chain is a candidate too.
pub fn may_have_lost(run: &MutableState) -> bool {
    let ends_longer_chain =
        run.start.first_run_id != run.key.run_id && run.execution_info.new_run_id.is_empty();
    let is_global = run.last_version().get() != 0;
    !run.is_running() && (run.is_displaced() || (ends_longer_chain && is_global))
}

/// Whether the run's chain continues in another run that won over it.
pub async fn is_superseded(shard: &Shard, key: &RunKey) -> Result<bool, Outcome> {
    let facts = |run: &MutableState| {
        let base = run.start.base.as_ref().map(|base| base.run_id.clone());
        let predecessor = base.unwrap_or_else(|| run.start.continued_run_id.clone());
        (run.last_version(), predecessor)
    };
    let own = |run: &MutableState| {
        (
            facts(run),
            run.is_displaced(),
            run.start.first_run_id.clone(),
        )
    };
    let Some(((version, mut predecessor), is_displaced, first_run_id)) =
        read(shard, key, &key.run_id, own).await?
    else {
        return Ok(false);
    };
    if mutant::is(Mutant::LosingChildReported) {
        return Ok(false);
    }
    let current = shard.current(&key.namespace_id, &key.workflow_id).await;
    if let Some(current) = current.map_err(|error| after_read(ReadError::Shard(error)))? {
        if current.run_id == key.run_id {
            return Ok(false);
        }
        if current.first_run_id == first_run_id {
            return Ok(is_displaced || current.last_write_version > version.get());
        }
    }
    // The winning part of the chain may have ended, and an unrelated run may be current by now.
    for _ in 0..PREDECESSORS_MAX {
        match read(shard, key, &predecessor, facts).await? {
            Some((later, _)) if later > version => return Ok(true),
            Some((_, earlier)) => predecessor = earlier,
            None => break,
        }
    }
    Ok(false)
}

/// Decides on a due callback of a run for which [`may_have_lost`] holds.
pub async fn callback_action(
    shard: &Shard,
    key: &RunKey,
    id: &str,
) -> Result<CallbackAction, Outcome> {
    let own = |run: &MutableState| {
        let callback = run.callbacks.get(id)?.clone();
        let lost = (run.is_displaced(), run.execution_info.ended_by_conflict);
        Some((callback, lost, run.start.first_run_id.clone()))
    };
    let found = read(shard, key, &key.run_id, own).await?.flatten();
    let Some((callback, (is_displaced, is_terminated), first_run_id)) = found else {
        return Ok(CallbackAction::Invoke);
    };
    let is_attached = !callback.request_id.is_empty() || !callback.update_id.is_empty();
    if !is_attached && is_superseded(shard, key).await? {
        return Ok(CallbackAction::LeaveToWinner);
    }
    let current = shard.current(&key.namespace_id, &key.workflow_id).await;
    let current = current.map_err(|error| after_read(ReadError::Shard(error)))?;
    let Some(winner) = current.filter(|current| is_displaced && current.run_id != key.run_id)
    else {
        return Ok(CallbackAction::Invoke);
    };
    // A caller that retried its request in the other cluster is waiting for the winning run.
    let start_request = |run: &MutableState| run.start.request_id.clone();
    let request_id = match is_attached {
        true => Some(callback.request_id.clone()),
        false => read(shard, key, &first_run_id, start_request).await?,
    };
    let request_id = request_id.filter(|id| !id.is_empty());
    let winner_started_by = read(shard, key, &winner.first_run_id, start_request).await?;
    let is_same = |other: &CallbackInfo| {
        Some(&other.request_id) == request_id.as_ref()
            || (is_attached && other.callback == callback.callback)
    };
    let of_winner = |run: &MutableState| (run.callbacks.values().any(is_same), run.is_running());
    let found = read(shard, key, &winner.run_id, of_winner).await?;
    let (has_callback, is_open) = found.unwrap_or_default();
    Ok(
        if has_callback || (request_id.is_some() && request_id == winner_started_by) {
            CallbackAction::LeaveToWinner
        } else if is_attached && is_terminated && is_open {
            CallbackAction::AwaitReapplication
        } else {
            CallbackAction::Invoke
        },
    )
}

/// Reads a run of `key`'s workflow id. Returns `None` if it does not exist or `run_id` is empty.
async fn read<T>(
    shard: &Shard,
    key: &RunKey,
    run_id: &RunId,
    select: impl FnOnce(&MutableState) -> T,
) -> Result<Option<T>, Outcome> {
    if run_id.is_empty() {
        return Ok(None);
    }
    let key = RunKey {
        run_id: run_id.clone(),
        ..key.clone()
    };
    match shard.read(&key, select).await {
        Ok(found) => Ok(Some(found)),
        Err(ReadError::NotFound) => Ok(None),
        Err(error) => Err(after_read(error)),
    }
}
