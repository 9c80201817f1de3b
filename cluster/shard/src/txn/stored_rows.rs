//! Transactions that compare the cache with the stored rows, for the scrub.
//!
//! While a transaction holds the lock and earlier writes are durable, the stored rows of its
//! workflow id cannot change.

use proto_ids::{RunId, RunKey};
use schema_store::execution::{CurrentRecord, RunRecord};

use super::{Mode, Txn};
use crate::{
    checksum::RunChecksum,
    error::{ShardError, TxnError},
    shard::{Shard, key_of},
};

impl Txn {
    /// Locks the run's workflow id and waits until its earlier writes are durable.
    pub(crate) async fn begin_settled(shard: &Shard, key: &RunKey) -> Result<Self, ShardError> {
        let workflow = key_of(&key.namespace_id, &key.workflow_id);
        let begun = Self::begin(shard, workflow, Mode::Replicating).await;
        let mut txn = begun.map_err(shard_error)?;
        txn.earlier_writes().await?;
        Ok(txn)
    }

    /// Commits what is staged and waits until it is durable.
    pub(crate) async fn commit(self) -> Result<(), ShardError> {
        self.end(Ok(())).await.map_err(shard_error)
    }

    /// Reads the run's rows from the store.
    ///
    /// If the rows are missing although the cache has the run, the cached state is dropped. The
    /// run could not be written anyway, and the cache would hide that it has to be sent again.
    pub(crate) async fn stored_run(
        &mut self,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, ShardError> {
        let shard = self.locked.shard.clone();
        let store = &shard.0.host.deps.store.execution;
        let stored = store.run_load(shard.id(), key).await?;
        if stored.is_none() && self.locked.loaded(&key.run_id).is_some() {
            shard.confirm().await?;
            tracing::error!(shard = %shard.id(), run = %key,
                "the row of a cached run is missing from the database");
            let damage = &shard.0.host.meters.scrub_damage;
            damage.with_label_values(&["state"]).inc();
            self.locked.invalidate();
        }
        Ok(stored)
    }

    /// Returns true if the run is loaded and has changes that are not submitted yet.
    pub(crate) fn has_write_behind(&self, run_id: &RunId) -> bool {
        let at = self.locked.loaded(run_id);
        at.is_some_and(|at| self.locked.cached.runs[at].write_behind.is_some())
    }

    /// Makes later writes of a loaded run store a checksum, starting from its stored rows.
    pub(crate) fn start_checksum(
        &mut self,
        key: &RunKey,
        stored: &RunRecord,
    ) -> Result<(), ShardError> {
        let checksum = &mut self.slot(&key.run_id)?.checksum;
        checksum.get_or_insert_with(|| RunChecksum::of_stored(key, stored));
        Ok(())
    }

    /// The run that the cached current pointer names, if the pointer is cached and exists.
    pub(crate) fn cached_current_run(&self) -> Option<RunId> {
        let cached = self.locked.cached.current.as_ref()?;
        cached.as_ref().map(|current| current.run_id.clone())
    }

    /// Stages a current pointer that names a loaded run, in place of the `stored` pointer.
    pub(crate) fn rewrite_current(
        &mut self,
        run_id: &RunId,
        stored: Option<CurrentRecord>,
    ) -> Result<(), ShardError> {
        self.set_current(run_id)?;
        // The write's guard is taken from the cached pointer.
        self.locked.cached.current = Some(stored);
        Ok(())
    }
}

fn shard_error(error: TxnError<ShardError>) -> ShardError {
    match error {
        TxnError::Decided(error) | TxnError::Shard(error) => error,
        other => ShardError::Unavailable(other.to_string()),
    }
}
