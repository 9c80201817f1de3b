//! A workflow id under its lock, loaded on demand.
//!
//! Transactions change what is cached. All others get out of here what they looked at as a [`Pending`] answer, which
//! opens when everything it rests on is durable.

use std::{sync::Arc, time::Duration};

use cluster_runtime::Sampled;
use cluster_shard_state::WorkflowKey;
use proto_ids::RunId;
use schema_store::execution::CurrentRecord;
use tokio::{sync::OwnedMutexGuard, time::Instant};

use crate::{
    cache::{Cached, Entry, Slot},
    checksum::RunChecksum,
    commit::{Pending, Workflow},
    error::ShardError,
    record,
    shard::Shard,
};

/// A locked entry of the cache.
pub(crate) struct Locked {
    pub(super) shard: Shard,
    pub(super) entry: Arc<Entry>,
    pub(super) cached: OwnedMutexGuard<Cached>,
    since: Instant,
    /// A run that the store does not have. Only the holder of the lock could create it.
    absent: Option<RunId>,
}

/// A lock held for longer than this is worth a line in the log: nothing but the store is awaited under it.
const LONG_HOLD: Duration = Duration::from_secs(2);

/// On a machine that is too slow every hold is long.
static LONG_HOLDS: Sampled = Sampled::new();

impl Locked {
    /// Locks the entry and drops what became void since.
    pub(crate) async fn lock(shard: &Shard, key: WorkflowKey) -> Result<Self, ShardError> {
        shard.check()?;
        let entry = shard.0.cache.entry(&shard.0.host, key);
        let cached = entry.lock().await;
        let mut locked = Self {
            shard: shard.clone(),
            entry,
            cached,
            since: Instant::now(),
            absent: None,
        };
        locked.refresh().await;
        shard.check()?;
        Ok(locked)
    }

    async fn refresh(&mut self) {
        if self.cached.reload
            && let Some(last) = self.cached.last.clone()
        {
            // However it ends, afterwards the store has all there is.
            let _ = last.wait().await;
        }
        let epoch = self.entry.epoch();
        if self.cached.reload || self.cached.epoch != epoch {
            if !self.cached.reload {
                self.regenerate_lost();
            }
            *self.cached = Cached {
                epoch,
                ..Cached::default()
            };
            self.shard.forget_write_behind(&self.entry.key);
        }
    }

    /// Invalidates what is in memory: it is dropped as soon as the writes under way have ended, and pending
    /// tasks are generated again by [`Shard::regenerate_tasks`].
    pub(super) fn invalidate(&mut self) {
        self.cached.reload = true;
        self.regenerate_lost();
    }

    /// Regenerates pending tasks of runs where a task may have been done on the basis of state that is dropped now.
    fn regenerate_lost(&self) {
        let lossy = self.cached.runs.iter().filter(|s| s.ahead);
        let runs = lossy.map(|s| s.mutable_state.key.run_id.clone()).collect();
        self.shard.regenerate_tasks(&self.entry, runs);
    }

    /// Returns what `f` finds in memory, once it is durable. The lock is given up.
    pub(crate) fn answer<T>(self, f: impl FnOnce(&Cached) -> T) -> Pending<T> {
        let value = f(&self.cached);
        self.pending(value)
    }

    /// A value that was decided under the lock, to be awaited after the unlock.
    pub(super) fn pending<T>(&self, value: T) -> Pending<T> {
        Pending::new(value, self.cached.last.clone())
    }

    /// The loaded run at a place that [`Self::find_meant`] has returned.
    pub(crate) fn run_at(&self, at: usize) -> &Slot {
        &self.cached.runs[at]
    }

    /// The shard, and since when the lock is held.
    pub(super) fn stopwatch(&self) -> (Shard, Instant) {
        (self.shard.clone(), self.since)
    }

    /// Loads the current pointer, if it is not in memory.
    pub(crate) async fn load_current(&mut self) -> Result<(), ShardError> {
        self.current().await.map(|_| ())
    }

    /// Where the run that a request means is among the loaded ones: an empty run id means the current run.
    pub(crate) async fn find_meant(&mut self, run_id: &RunId) -> Result<Option<usize>, ShardError> {
        if !run_id.is_empty() {
            return self.find(run_id).await;
        }
        match self.current().await?.as_ref().map(|c| c.run_id.clone()) {
            Some(current) => self.find(&current).await,
            None => Ok(None),
        }
    }

    /// The current pointer.
    pub(super) async fn current(&mut self) -> Result<&Option<CurrentRecord>, ShardError> {
        if self.cached.current.is_none() {
            let key = &self.entry.key;
            let store = &self.shard.0.host.deps.store.execution;
            let found = store
                .current_load(self.shard.id(), &key.namespace_id, &key.workflow_id)
                .await?;
            if found.is_some() {
                self.confirm_loaded().await?;
            }
            self.cached.current = Some(found);
        }
        Ok(self.cached.current.as_ref().unwrap_or(&None))
    }

    /// Where the run is among the loaded ones; it is loaded if need be.
    pub(super) async fn find(&mut self, run_id: &RunId) -> Result<Option<usize>, ShardError> {
        if let Some(at) = self.loaded(run_id) {
            return Ok(Some(at));
        }
        self.cached.deleted.retain(|(_, write)| !write.is_done());
        let is_deleted = self.cached.deleted.iter().any(|(id, _)| id == run_id);
        if is_deleted || self.absent.as_ref() == Some(run_id) {
            return Ok(None);
        }
        let key = self.entry.run_key(run_id);
        let host = &self.shard.0.host;
        host.meters.loads.inc();
        let Some(stored) = host
            .deps
            .store
            .execution
            .run_load(self.shard.id(), &key)
            .await?
        else {
            self.absent = Some(run_id.clone());
            return Ok(None);
        };
        self.confirm_loaded().await?;
        let (execution_info_bytes, start_bytes) = (stored.hot.len(), stored.start.len());
        let item_bytes = stored.items.iter().map(|(_, value)| value.len()).sum();
        let row = stored.version;
        let namespace = host.deps.registry.by_id(&key.namespace_id);
        let is_replicated = namespace.is_some_and(|namespace| namespace.is_replicated());
        let checksum = (is_replicated || RunChecksum::is_stored_in(&stored))
            .then(|| RunChecksum::of_stored(&key, &stored));
        let ms = record::decode(key, stored).map_err(|error| {
            let run = self.entry.run_key(run_id);
            // A client that tries again and again would fill the log.
            if host.is_first_told_unreadable(&run) {
                tracing::error!(shard = %self.shard.id(), %run, %error, "cannot read a stored run");
            }
            ShardError::Corrupt(error.to_string())
        })?;
        self.cached.add(Slot {
            mutable_state: ms,
            row,
            write_behind: None,
            ahead: false,
            last: None,
            execution_info_bytes,
            start_bytes,
            item_bytes,
            checksum,
        });
        Ok(Some(self.cached.runs.len() - 1))
    }

    /// Fails if a later owner may have written what was just loaded. The standby's confirmations to
    /// this owner say nothing about those writes, so the gate would release them unconfirmed.
    async fn confirm_loaded(&self) -> Result<(), ShardError> {
        let deps = &self.shard.0.host.deps;
        let namespace = deps
            .registry
            .synchronous_by_id(&self.entry.key.namespace_id);
        if namespace.is_some_and(|it| it.is_active_in(&deps.clusters.current_name())) {
            Box::pin(self.shard.confirm()).await?;
        }
        Ok(())
    }

    /// Where the run is among the loaded ones.
    pub(super) fn loaded(&self, run_id: &RunId) -> Option<usize> {
        self.cached
            .runs
            .iter()
            .position(|s| s.mutable_state.key.run_id == *run_id)
    }

    /// Forgets closed runs whose writes are all done, so that a long chain does not pile up.
    pub(super) fn prune(&mut self) {
        if self.cached.runs.len() <= 4 {
            return;
        }
        let current = self
            .cached
            .current
            .as_ref()
            .and_then(|c| c.as_ref())
            .map(|c| c.run_id.clone());
        self.cached.runs.retain(|slot| {
            slot.mutable_state.is_running()
                || slot.write_behind.is_some()
                || slot.last.as_ref().is_some_and(|t| !t.is_done())
                || current.as_ref() == Some(&slot.mutable_state.key.run_id)
        });
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        let held = self.since.elapsed();
        if held > LONG_HOLD {
            LONG_HOLDS.say(|unsaid| {
                tracing::warn!(shard = %self.shard.id(), namespace = %self.entry.key.namespace_id,
                    workflow_id = %self.entry.key.workflow_id, ?held, unsaid, "a workflow lock was held for a long time");
            });
        }
        let host = &self.shard.0.host;
        if self.shard.is_lost() {
            self.entry.forget(host);
        } else if let Some(kind) = self.entry.account(host, &mut self.cached) {
            for branch_id in self.shard.0.cache.retire(host, &self.entry, kind) {
                self.shard.0.event_cache.forget(host, &branch_id);
            }
        }
    }
}
