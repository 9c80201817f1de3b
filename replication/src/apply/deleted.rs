//! A run that a client has deleted stays deleted when the cluster that lost its role sends what it still wrote of it, or a standby
//! what it still has. The deletion is on its way there. What the active cluster sends, or was written under a later version, is taken: that cluster has gone on with the run.

use cluster_shard::Txn;
use proto_ids::{FailoverVersion, RunKey};
use tonic::Status;

use super::{context::ApplyTarget, error::ApplyError, status};

/// Whether a task that tells of a run up to `version` comes too late for it.
pub(super) async fn is_too_late(
    txn: &mut Txn,
    at: &ApplyTarget,
    key: &RunKey,
    version: FailoverVersion,
) -> Result<bool, ApplyError> {
    if txn.namespace().is_active_in(&at.source) || txn.peek(&key.run_id).await?.is_some() {
        return Ok(false);
    }
    Ok(at.shard.deleted_under(&key.run_id).await? >= Some(version))
}

/// The same before a task is begun. The transaction that would make the run has to ask again.
pub(super) async fn was_too_late(
    at: &ApplyTarget,
    key: &RunKey,
    version: FailoverVersion,
) -> Result<bool, Status> {
    if at.namespace.is_active_in(&at.source) {
        return Ok(false);
    }
    let ask = async |txn: &mut Txn| is_too_late(txn, at, key, version).await;
    let asked = at.shard.replicate(&key.namespace_id, &key.workflow_id, ask);
    Box::pin(asked)
        .await
        .map_err(|error| status::txn(error, key))
}
