//! Tells whether this cluster would learn from its witness that it has been replaced.

use replication_witness_rules::StoredHeartbeat;

use crate::{
    deps::BackupDeps,
    error::{Result, in_time},
};

/// Whether this cluster's heartbeats do not reach the witness.
pub(super) async fn is_lost(deps: &BackupDeps) -> Result<bool> {
    let read = (deps.store.record).record_get(StoredHeartbeat::COLLECTION, StoredHeartbeat::KEY);
    let bytes = in_time(read).await?.unwrap_or_default();
    let now_seconds = deps.now().millis() / 1_000;
    let is_working = |stored: StoredHeartbeat| {
        stored.witness_error.is_none()
            && stored.heartbeat.time.abs_diff(now_seconds) <= StoredHeartbeat::AGE_SECONDS_MAX
    };
    Ok(!serde_json::from_slice(&bytes).is_ok_and(is_working))
}
