//! Reads and changes which run of the transaction's workflow id is the current one.

use cluster_core::Durability;
use proto_ids::RunId;
use schema_store::execution::CurrentRecord;

use super::{
    Txn,
    staged::{CurrentChange, Staged},
};
use crate::error::ShardError;

impl Txn {
    /// The run that is current with what is staged so far.
    pub async fn current_run(&mut self) -> Result<Option<RunId>, ShardError> {
        let becomes = |s: &&Staged| s.current == CurrentChange::Become;
        match self.staged.iter().rfind(becomes) {
            Some(staged) => Ok(Some(staged.run_id.clone())),
            None => {
                let stored = self.current().await?.map(|record| record.run_id);
                let mut vacating =
                    (self.staged.iter()).filter(|s| s.current == CurrentChange::Vacate);
                Ok(stored.filter(|run_id| !vacating.any(|s| s.run_id == *run_id)))
            }
        }
    }

    /// The workflow id's current pointer, as it was when the transaction began.
    pub async fn current(&mut self) -> Result<Option<CurrentRecord>, ShardError> {
        self.locked.current().await.cloned()
    }

    /// Makes a loaded run the workflow id's current one.
    pub fn set_current(&mut self, run_id: &RunId) -> Result<(), ShardError> {
        self.slot(run_id)?;
        let staged = self.stage(run_id);
        staged.current = CurrentChange::Become;
        staged.durability = Durability::Durable;
        Ok(())
    }

    /// Stages that a loaded run is not the current one. No other run takes its place.
    pub fn vacate_current(&mut self, run_id: &RunId) -> Result<(), ShardError> {
        self.set_current(run_id)?;
        self.stage(run_id).current = CurrentChange::Vacate;
        Ok(())
    }
}
