//! Checks the current pointer of a run's workflow id, and rebuilds it where that is safe.
//!
//! An open run that is not a zombie is always the current run. A closed run may have no pointer,
//! because a later run was deleted, so only the cache or another cluster can show that it is lost.

use cluster_core::MutableState;
use proto_ids::RunKey;
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus::{Paused, Running};
use schema_store::execution::CurrentRecord;

use super::damage::{CheckError, Damage};
use crate::{
    error::ShardError,
    shard::{Shard, key_of},
    txn::Txn,
};

/// Returns true if the stored pointer names `run`, after a repair if one is needed.
pub(super) async fn check(shard: &Shard, run: &MutableState) -> Result<bool, CheckError> {
    let key = &run.key;
    let stored = load(shard, key).await?;
    let is_suspect = match stored.as_ref().filter(|p| p.run_id == key.run_id) {
        Some(pointer) if describes(pointer, run) => return Ok(true),
        Some(_) => true,
        None if is_live(run) => true,
        None => {
            let workflow = key_of(&key.namespace_id, &key.workflow_id);
            run.execution_info.new_run_id.is_empty() && shard.0.cache.holds(&workflow)
        }
    };
    match is_suspect {
        true => check_locked(shard, key).await,
        false => Ok(false),
    }
}

async fn check_locked(shard: &Shard, key: &RunKey) -> Result<bool, CheckError> {
    let mut txn = Txn::begin_settled(shard, key).await?;
    let stored = load(shard, key).await?;
    let cached = txn.cached_current_run();
    let Some(run) = txn.peek(&key.run_id).await? else {
        return Ok(false);
    };
    let is_live = is_live(run);
    let is_named = stored.as_ref().is_some_and(|p| p.run_id == key.run_id);
    let is_other_cached = cached.as_ref().is_some_and(|id| *id != key.run_id);
    match &stored {
        // If the cache names another run, the scrub of that run rewrites the pointer.
        Some(pointer) if is_named && (describes(pointer, run) || is_other_cached) => {
            return Ok(true);
        }
        _ if is_named || cached.as_ref() == Some(&key.run_id) => {}
        _ if !is_live => return Ok(false),
        None => {}
        Some(pointer) => match txn.peek(&pointer.run_id).await {
            Ok(None) => {}
            Ok(Some(_)) | Err(ShardError::Corrupt(_)) => {
                let other = &pointer.run_id;
                let text = format!("the run is open, but the current run is {other}");
                return Err(Damage::Pointer(text).into());
            }
            Err(error) => return Err(error.into()),
        },
    }
    let named = stored.as_ref().map(|pointer| pointer.run_id.to_string());
    txn.rewrite_current(&key.run_id, stored)?;
    txn.commit().await?;
    tracing::warn!(shard = %shard.id(), run = %key, named, "the scrub rebuilt a current-run pointer");
    let repairs = &shard.0.host.meters.scrub_repairs;
    repairs.with_label_values(&["pointer"]).inc();
    Ok(true)
}

async fn load(shard: &Shard, key: &RunKey) -> Result<Option<CurrentRecord>, CheckError> {
    let store = &shard.0.host.deps.store.execution;
    let stored = store.current_load(shard.id(), &key.namespace_id, &key.workflow_id);
    let stored = stored.await;
    stored.map_err(|error| CheckError::of_read(error, Damage::Pointer))
}

fn is_live(run: &MutableState) -> bool {
    run.is_running() && !run.execution_info.zombie
}

/// Returns true if the fields of `pointer` agree with `run`.
///
/// Most writes of an open run skip the pointer, so its version, pause and request id may lag.
fn describes(pointer: &CurrentRecord, run: &MutableState) -> bool {
    let version = run.last_version().get();
    let has_progress = match run.is_running() {
        true => {
            [Running as i32, Paused as i32].contains(&pointer.status)
                && pointer.last_write_version <= version
        }
        false => {
            pointer.status == run.execution_info.status as i32
                && pointer.last_write_version == version
        }
    };
    has_progress
        && pointer.start_time == run.wall_start_time()
        && (pointer.request_id.is_empty() || pointer.request_id == run.start.request_id)
        && (pointer.first_run_id.is_empty() || pointer.first_run_id == run.start.first_run_id)
}
