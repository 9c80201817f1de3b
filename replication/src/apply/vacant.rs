//! Makes a standby agree with the active cluster on whether a workflow id has a current run, after
//! the deletion of a run that had displaced a closed one.
//!
//! A cluster that gets the closed run before the displacing one has no current run once that one is
//! deleted. A cluster that gets it after the deletion, or never gets the deleted run, has it as
//! current. When verification finds the difference, the active cluster resends the closed run or the
//! deletion, and the standby follows it.

use cluster_shard::Txn;
use proto_ids::{RunId, RunKey};
use tonic::Status;

use super::{
    context::{Applier, ApplyTarget},
    error::ApplyError,
    status,
};

impl Applier {
    /// Makes a closed run current if its workflow id has no current run here, and the active cluster,
    /// which sent it, has it as current.
    pub(super) async fn fill_vacancy(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let (namespace_id, workflow_id) = (&key.namespace_id, &key.workflow_id);
        let current = at.shard.current(namespace_id, workflow_id).await;
        if current.map_err(status::shard)?.is_some()
            || !at.namespace.is_active_in(&at.source)
            || !self.is_current_in_source(at, key).await
        {
            return Ok(());
        }
        let fill = async |txn: &mut Txn| {
            let run = txn.peek(&key.run_id).await?;
            let is_eligible = run.is_some_and(|run| !run.is_running() && !run.is_displaced());
            if is_eligible && txn.current_run().await?.is_none() {
                txn.set_current(&key.run_id)?;
            }
            Ok::<_, ApplyError>(())
        };
        let filled = at.shard.replicate(namespace_id, workflow_id, fill).await;
        filled.map_err(|error| status::txn(error, key))
    }

    /// The reverse, when the active cluster sends the deletion of a run that is missing here. That run
    /// may have displaced the closed run that is still current here.
    pub(super) async fn follow_vacancy(
        &self,
        at: &ApplyTarget,
        deleted: &RunKey,
    ) -> Result<(), Status> {
        if !at.namespace.is_active_in(&at.source) {
            return Ok(());
        }
        let (namespace_id, workflow_id) = (&deleted.namespace_id, &deleted.workflow_id);
        let current = at.shard.current(namespace_id, workflow_id).await;
        let Some(current) = current.map_err(status::shard)? else {
            return Ok(());
        };
        let key = RunKey {
            run_id: current.run_id,
            ..deleted.clone()
        };
        let is_closed = at.shard.read(&key, |run| !run.is_running()).await;
        if !matches!(is_closed, Ok(true)) || !self.is_vacant_in_source(at, &key).await {
            return Ok(());
        }
        let vacate = async |txn: &mut Txn| {
            let run = txn.peek(&key.run_id).await?;
            let is_closed = run.is_some_and(|run| !run.is_running());
            if is_closed && txn.current_run().await?.as_ref() == Some(&key.run_id) {
                txn.vacate_current(&key.run_id)?;
            }
            Ok::<_, ApplyError>(())
        };
        let vacated = at.shard.replicate(namespace_id, workflow_id, vacate).await;
        vacated.map_err(|error| status::txn(error, &key))
    }

    /// False if the source does not respond. Verification then resends the run again.
    async fn is_current_in_source(&self, at: &ApplyTarget, key: &RunKey) -> bool {
        let described = self.describe_run(at, &at.source, &current_of(key)).await;
        let state =
            (described.ok().flatten()).and_then(|d| d.database_mutable_state?.execution_state);
        state.is_some_and(|state| state.run_id == key.run_id.as_str())
    }

    /// Whether the source has the run, and no current run. False if it does not respond.
    async fn is_vacant_in_source(&self, at: &ApplyTarget, key: &RunKey) -> bool {
        // In this order, because a run that has yet to arrive there would become current.
        matches!(self.describe_run(at, &at.source, key).await, Ok(Some(_)))
            && matches!(
                self.describe_run(at, &at.source, &current_of(key)).await,
                Ok(None)
            )
    }
}

/// The key that stands for the current run of the same workflow id.
fn current_of(key: &RunKey) -> RunKey {
    RunKey {
        run_id: RunId::default(),
        ..key.clone()
    }
}
