//! A run that a client has deleted stays deleted when the cluster that lost its role sends what it still wrote of it, or a standby
//! what it still has. The deletion is on its way there. What the active cluster sends, or was written under a later version, is taken: that cluster has gone on with the run.

use cluster_core::EventBatch;
use cluster_shard::Txn;
use proto_ids::{FailoverVersion, RunKey};
use tonic::{Code, Status};

use super::{
    context::{Applier, ApplyTarget},
    error::ApplyError,
    status,
};

/// Whether a task that tells of a run up to `version` comes too late for it.
pub(super) async fn is_too_late(
    txn: &mut Txn,
    at: &ApplyTarget,
    key: &RunKey,
    version: FailoverVersion,
) -> Result<bool, ApplyError> {
    Ok(tombstone(txn, at, key).await? >= Some(version))
}

/// Returns the version under which this cluster deleted a run that a standby now sends.
pub(super) async fn tombstone(
    txn: &mut Txn,
    at: &ApplyTarget,
    key: &RunKey,
) -> Result<Option<FailoverVersion>, ApplyError> {
    if txn.namespace().is_active_in(&at.source) || txn.peek(&key.run_id).await?.is_some() {
        return Ok(None);
    }
    Ok(at.shard.deleted_under(&key.run_id).await?)
}

impl Applier {
    /// The same before a task is begun. The transaction that would make the run has to ask again.
    pub(super) async fn was_too_late(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<bool, Status> {
        if at.namespace.is_active_in(&at.source) || !Box::pin(check(at, key, version)).await? {
            return Ok(false);
        }
        // The source may be active by now, and resend a run that it kept. The run's versions do not
        // show that failover if the source has not written to the run.
        let deps = self.deps();
        match Box::pin(deps.refresher.refresh(&at.source, &key.namespace_id)).await {
            Ok(_) => {}
            Err(error) if error.code() == Code::Unavailable => return Err(error),
            Err(_) => return Ok(true),
        }
        let caught_up = Box::pin(deps.registry.catch_up()).await;
        caught_up.map_err(|error| Status::unavailable(error.to_string()))?;
        Box::pin(check(at, key, version)).await
    }

    /// Drops a task that came too late for its run.
    ///
    /// The deletion is usually on its way to the source. But the source may have received it while
    /// it was active, have kept the run, and be resending it with this task. Nothing else would
    /// then make the two clusters agree.
    pub(super) async fn discard(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        batches: &[EventBatch],
    ) -> Result<(), Status> {
        Box::pin(self.record_discarded(at, key, batches)).await?;
        // The failover that made the task late may have arrived after the task was admitted.
        let Some(namespace) = self.deps().registry.by_id(&key.namespace_id) else {
            return Ok(());
        };
        let at = ApplyTarget {
            source: at.source.clone(),
            namespace,
            shard: at.shard.clone(),
        };
        Box::pin(self.fetch_or_delete_again(&at, key)).await
    }
}

async fn check(at: &ApplyTarget, key: &RunKey, version: FailoverVersion) -> Result<bool, Status> {
    let ask = async |txn: &mut Txn| is_too_late(txn, at, key, version).await;
    let asked = at.shard.replicate(&key.namespace_id, &key.workflow_id, ask);
    asked.await.map_err(|error| status::txn(error, key))
}
