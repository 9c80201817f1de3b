//! Reads of a shard: of runs, current pointers, and of what changed. What was read is durable when it is returned.

use cluster_core::MutableState;
use cluster_shard_state::RunProgress;
use futures::future::try_join_all;
use proto_ids::{NamespaceId, RunKey, WorkflowId};
use schema_store::execution::CurrentRecord;
use tokio::sync::watch;

use crate::{
    cache::Slot,
    commit::Pending,
    confirmation::{Reveals, Unconfirmed},
    error::{ReadError, ShardError},
    record,
    shard::{Shard, key_of},
    txn::Locked,
};

impl Shard {
    /// Reads one run; an empty run id means the current run. What is read is durable when this returns,
    /// except for write-behind state ("started").
    pub async fn read<T>(
        &self,
        key: &RunKey,
        f: impl FnOnce(&MutableState) -> T,
    ) -> Result<T, ReadError> {
        let mut locked = Locked::lock(self, key_of(&key.namespace_id, &key.workflow_id)).await?;
        let found = locked.find_meant(&key.run_id).await?;
        if let Some(run) = found.map(|at| locked.run_at(at))
            && self.must_store_first(run)
        {
            let key = run.mutable_state.key.clone();
            drop(locked);
            let value = Box::pin(self.read_stored(&key, f)).await?;
            self.await_standby(&key).await?;
            return Ok(value);
        }
        let value = locked.answer(|cached| found.map(|at| f(&cached.runs[at].mutable_state)));
        let value = self.reveal(value, &key.namespace_id, &key.workflow_id);
        value.await?.ok_or(ReadError::NotFound)
    }

    /// Whether the run has a write-behind event, which this handle may reveal only once a standby has
    /// confirmed it. A client that follows the history could otherwise miss the event that replaces it.
    fn must_store_first(&self, run: &Slot) -> bool {
        let is_synchronous = || {
            let id = &run.mutable_state.key.namespace_id;
            let namespace = self.0.host.deps.registry.synchronous_by_id(id);
            namespace.is_some_and(|namespace| namespace.confirming_standby().is_some())
        };
        (run.write_behind.as_ref()).is_some_and(|behind| !behind.nodes.is_empty())
            && self.confirmation_gate().reveals == Reveals::Confirmed
            && is_synchronous()
    }

    /// Returns what was read from a workflow, once it is durable and confirmed.
    pub(crate) async fn reveal<T>(
        &self,
        read: Pending<T>,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<T, ShardError> {
        let (value, gate) = (read.durable().await?, self.confirmation_gate());
        gate.release(value, (namespace_id, workflow_id), None, None)
            .await
    }

    /// Waits until the standby of a synchronous namespace has what [`Self::glance`] has returned.
    pub async fn confirm_glances(&self, keys: &[RunKey]) -> Result<(), ShardError> {
        let registry = &self.0.host.deps.registry;
        let is_synchronous =
            |key: &&RunKey| registry.synchronous_by_id(&key.namespace_id).is_some();
        let keys = Vec::from_iter(keys.iter().filter(is_synchronous));
        if keys.is_empty() {
            return Ok(());
        }
        // The store may have returned a later owner's write, which this one knows nothing about.
        self.confirm().await?;
        try_join_all(keys.into_iter().map(async |key| {
            // It may also have returned a commit whose response has not arrived here. The gate
            // learns of that write only with the response.
            let workflow = key_of(&key.namespace_id, &key.workflow_id);
            if self.0.cache.holds(&workflow) {
                let pending = Locked::lock(self, workflow).await?.answer(|_| ());
                return (self.reveal(pending, &key.namespace_id, &key.workflow_id)).await;
            }
            self.await_standby(key).await
        }))
        .await?;
        Ok(())
    }

    /// Waits until the standby of a synchronous namespace has the workflow's finished commits.
    pub async fn await_standby(&self, key: &RunKey) -> Result<(), ShardError> {
        let (gate, workflow) = (
            self.confirmation_gate(),
            (&key.namespace_id, &key.workflow_id),
        );
        gate.release(Unconfirmed::new(()), workflow, None, None)
            .await
    }

    /// [`Self::read`] for scans: a run that is not in memory is read from the store and not kept.
    /// It does not wait for a standby.
    pub async fn glance<T>(
        &self,
        key: &RunKey,
        f: impl FnOnce(&MutableState) -> T,
    ) -> Result<T, ReadError> {
        // What is not stored yet is in memory.
        if self
            .0
            .cache
            .holds(&key_of(&key.namespace_id, &key.workflow_id))
        {
            return self.unconfirmed().read(key, f).await;
        }
        self.check()?;
        let store = &self.0.host.deps.store.execution;
        let stored = store.run_load(self.id(), key).await;
        let stored = stored.map_err(ShardError::from)?;
        let stored = stored.ok_or(ReadError::NotFound)?;
        let ms = record::decode(key.clone(), stored)
            .map_err(|error| ShardError::Corrupt(error.to_string()))?;
        Ok(f(&ms))
    }

    /// [`Self::current`] for scans.
    pub async fn glance_current(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, ShardError> {
        if self.0.cache.holds(&key_of(namespace_id, workflow_id)) {
            return self.unconfirmed().current(namespace_id, workflow_id).await;
        }
        self.check()?;
        let store = &self.0.host.deps.store.execution;
        let found = store.current_load(self.id(), namespace_id, workflow_id);
        Ok(found.await?)
    }

    /// The workflow id's current pointer.
    pub async fn current(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, ShardError> {
        let mut locked = Locked::lock(self, key_of(namespace_id, workflow_id)).await?;
        locked.load_current().await?;
        let current = locked.answer(|cached| cached.current.clone().flatten());
        self.reveal(current, namespace_id, workflow_id).await
    }

    /// Fires after each commit of the run from now on. Subscribe, then read: the first value says nothing.
    /// The sender goes away when the shard is lost.
    pub fn watch_run(&self, key: &RunKey) -> watch::Receiver<RunProgress> {
        let receiver = self.0.watchers.watch(key);
        if self.is_lost() {
            self.0.watchers.clear();
        }
        receiver
    }

    /// Keys of all runs of the shard, in order, after `after`; for scans.
    pub async fn runs(
        &self,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, ShardError> {
        self.check()?;
        Ok(self
            .0
            .host
            .deps
            .store
            .execution
            .run_list(self.id(), after, limit)
            .await?)
    }
}
