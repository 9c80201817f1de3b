//! Replacing everything that is stored of a run, even if it cannot be read.

use std::sync::atomic::Ordering;

use cluster_core::{EventBatch, MutableState, Task};
use proto_ids::RunId;

use super::{CurrentChange, Txn};
use crate::{checksum::RunChecksum, error::ShardError};

impl Txn {
    /// [`Self::peek`], but returns `None` if the run's rows failed their checksum when they were
    /// loaded. An overwrite starts a new checksum, so it must not copy such state.
    pub async fn peek_intact(
        &mut self,
        run_id: &RunId,
    ) -> Result<Option<&MutableState>, ShardError> {
        let Some(at) = self.locked.find(run_id).await? else {
            return Ok(None);
        };
        let run = &self.locked.cached.runs[at];
        let is_intact = run.checksum.as_ref().is_none_or(RunChecksum::is_intact);
        Ok(is_intact.then_some(&run.mutable_state))
    }

    /// Stages `ms` and its whole history in place of the stored run, which may be missing or
    /// unreadable. `events` go to the current branch of `ms`, which must be a new branch.
    ///
    /// Write-behind state of the old run is dropped. The caller deletes the old branches after the
    /// commit.
    pub async fn overwrite(
        &mut self,
        ms: MutableState,
        events: Vec<EventBatch>,
        tasks: Vec<Task>,
    ) -> Result<(), ShardError> {
        let key = ms.key.clone();
        self.touched = true;
        let row = match self.locked.find(&key.run_id).await {
            Ok(Some(at)) => {
                let old = &mut self.locked.cached.runs[at];
                if let Some(write_behind) = &old.write_behind {
                    write_behind.superseded.store(true, Ordering::Release);
                }
                old.row
            }
            Ok(None) => 0,
            Err(ShardError::Corrupt(_)) => {
                let shard = &self.locked.shard;
                let store = &shard.0.host.deps.store.execution;
                let stored = store.run_load(shard.id(), &key).await?;
                stored.map_or(0, |stored| stored.version)
            }
            Err(error) => return Err(error),
        };
        self.insert(ms, events, tasks, CurrentChange::Keep)?;
        self.slot(&key.run_id)?.row = row;
        self.stage(&key.run_id).overwrites = true;
        Ok(())
    }
}
