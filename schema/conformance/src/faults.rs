//! A wrapper around any store, whose calls fail or block when a test says so.
//!
//! These faults are exact: they hit the next commit, or one workflow. The simulator has its own
//! store for random faults.

mod gate;

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RunId, RunKey, ShardId, TaskId, Timestamp, WorkflowId};
use schema_store::{
    Capabilities, CommitError, Store, StoreError,
    execution::{
        BranchRecord, CommitBatch, CurrentRecord, ExecutionStore, HistoryNode, OutboxRow,
        RunRecord, TimerRow,
    },
    history::{HistoryRange, HistoryStore, SweptPage},
    spill::{SpillExtent, SpillPosition},
    visibility::{
        VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore, VisibilityWrite,
        query::Query,
    },
};

pub use gate::Gate;

/// The way in which one commit fails.
#[derive(Clone, Debug)]
pub enum Fault {
    /// The store is unreachable; nothing was written.
    Unavailable,
    /// The connection broke after the write.
    UnknownStored,
    /// The connection broke before the write.
    UnknownNotStored,
    /// The store is full; nothing was written.
    Full,
    /// The guard of this workflow's run fails. A batch without the workflow succeeds.
    Conflict(&'static str),
}

/// The controls of a wrapped store. At first, no call fails.
#[derive(Default)]
pub struct Faults {
    /// Blocks and counts commits.
    pub commits: Gate,
    /// The workflow whose commits are refused.
    pub poison: Mutex<Option<&'static str>>,
    /// The number of upcoming reads of runs that fail as during an outage.
    pub failing_loads: AtomicUsize,
    /// Reads of workflows whose id has this prefix fail as during an outage.
    pub locked_prefix: Mutex<Option<&'static str>>,
    /// The workflow whose runs fail to load with [`StoreError::Corrupt`].
    pub unreadable: Mutex<Option<&'static str>>,
    /// The workflow whose runs load, but with a state that cannot be decoded.
    pub corrupt: Mutex<Option<&'static str>>,
    /// The shard whose outbox cannot be read.
    pub unreadable_outbox: Mutex<Option<ShardId>>,
    /// If set, timers cannot be read.
    pub no_timer_reads: AtomicBool,
    /// Blocks and counts deletions of history branches.
    pub deletions: Gate,
    /// If set, the deletion of a branch takes effect, but returns an error.
    pub deletions_fail: Mutex<bool>,
    /// The workflow whose visibility rows are refused.
    pub unlisted: Mutex<Option<&'static str>>,
    /// The workflow whose visibility writes fail as during an outage.
    pub throttled: Mutex<Option<&'static str>>,
    /// The number of writes that failed because of `throttled`.
    pub throttled_writes: AtomicUsize,
    next_commits: Mutex<VecDeque<Fault>>,
}

struct FaultyStore {
    faults: Arc<Faults>,
    execution: Arc<dyn ExecutionStore>,
    history: Arc<dyn HistoryStore>,
    visibility: Arc<dyn VisibilityStore>,
}

impl Faults {
    /// Wraps the store's runs, histories and visibility. Earlier clones of it are not affected.
    pub fn wrap(store: &mut Store) -> Arc<Self> {
        let faults = Arc::new(Self::default());
        let wrapper = Arc::new(FaultyStore {
            faults: faults.clone(),
            execution: store.execution.clone(),
            history: store.history.clone(),
            visibility: store.visibility.clone(),
        });
        store.execution = wrapper.clone();
        store.history = wrapper.clone();
        store.visibility = wrapper;
        faults
    }

    /// Queues a fault. Each commit takes the oldest one.
    pub fn inject(&self, fault: Fault) {
        self.next_commits.lock().push_back(fault);
    }

    fn is_locked(&self, workflow_id: &WorkflowId) -> bool {
        let prefix = *self.locked_prefix.lock();
        prefix.is_some_and(|prefix| workflow_id.as_str().starts_with(prefix))
    }
}

impl FaultyStore {
    async fn commit_or_fail(&self, batch: CommitBatch) -> Result<(), CommitError> {
        let poison = *self.faults.poison.lock();
        let update_of = |id: &str| {
            batch
                .updates
                .iter()
                .find(|u| u.key.workflow_id.as_str() == id)
        };
        if poison.is_some_and(|id| update_of(id).is_some()) {
            return Err(CommitError::Refused("poison".into()));
        }
        let fault = self.faults.next_commits.lock().pop_front();
        match fault {
            None => self.execution.commit(batch).await,
            Some(Fault::Unavailable) => Err(CommitError::Unavailable("injected".into())),
            Some(Fault::Full) => Err(CommitError::Full("injected".into())),
            Some(Fault::UnknownStored) => {
                self.execution.commit(batch).await?;
                Err(CommitError::Unknown("injected".into()))
            }
            Some(Fault::UnknownNotStored) => Err(CommitError::Unknown("injected".into())),
            Some(Fault::Conflict(id)) => match update_of(id) {
                Some(update) => Err(CommitError::Conflict(vec![update.key.clone()])),
                None => self.execution.commit(batch).await,
            },
        }
    }
}

#[async_trait]
impl ExecutionStore for FaultyStore {
    fn capabilities(&self) -> Capabilities {
        self.execution.capabilities()
    }

    async fn commit(&self, batch: CommitBatch) -> Result<(), CommitError> {
        self.faults.commits.pass(self.commit_or_fail(batch)).await
    }

    async fn commit_happened(
        &self,
        shard: ShardId,
        lane: &str,
        seq: i64,
    ) -> Result<bool, StoreError> {
        self.execution.commit_happened(shard, lane, seq).await
    }

    async fn run_load(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        if *self.faults.unreadable.lock() == Some(key.workflow_id.as_str()) {
            return Err(StoreError::Corrupt("injected".into()));
        }
        let left = &self.faults.failing_loads;
        let one_less = |n: usize| n.checked_sub(1);
        let fails = left.try_update(Ordering::SeqCst, Ordering::SeqCst, one_less);
        unavailable_if(fails.is_ok() || self.faults.is_locked(&key.workflow_id))?;
        let mut found = self.execution.run_load(shard, key).await?;
        if let Some(run) = &mut found
            && *self.faults.corrupt.lock() == Some(key.workflow_id.as_str())
        {
            run.hot = Bytes::from_static(&[0xff; 9]);
        }
        Ok(found)
    }

    async fn current_load(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        unavailable_if(self.faults.is_locked(workflow_id))?;
        self.execution
            .current_load(shard, namespace_id, workflow_id)
            .await
    }

    async fn outbox_read(
        &self,
        shard: ShardId,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        unavailable_if(*self.faults.unreadable_outbox.lock() == Some(shard))?;
        self.execution.outbox_read(shard, after, limit).await
    }

    async fn timer_read(
        &self,
        shard: ShardId,
        after: (Timestamp, TaskId),
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        unavailable_if(self.faults.no_timer_reads.load(Ordering::SeqCst))?;
        self.execution.timer_read(shard, after, until, limit).await
    }

    async fn spill_list(&self, shard: ShardId) -> Result<Vec<SpillExtent>, StoreError> {
        self.execution.spill_list(shard).await
    }

    async fn spill_read(
        &self,
        after: &SpillPosition,
        until: i64,
        limit: usize,
    ) -> Result<Vec<(i64, Bytes)>, StoreError> {
        self.execution.spill_read(after, until, limit).await
    }

    async fn run_list(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        self.execution.run_list(shard, after, limit).await
    }

    async fn run_list_in_namespace(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        self.execution
            .run_list_in_namespace(shard, namespace_id, after, limit)
            .await
    }
}

#[async_trait]
impl VisibilityStore for FaultyStore {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let has = |id: Option<&str>| {
            writes.iter().any(|write| match write {
                VisibilityWrite::Put(record) => id == Some(record.workflow_id.as_str()),
                VisibilityWrite::Delete { .. } | VisibilityWrite::Purge { .. } => false,
            })
        };
        if has(*self.faults.unlisted.lock()) {
            return Err(StoreError::Invalid("injected".into()));
        }
        if has(*self.faults.throttled.lock()) {
            self.faults.throttled_writes.fetch_add(1, Ordering::SeqCst);
            return Err(StoreError::Unavailable("injected".into()));
        }
        self.visibility.visibility_write(writes).await
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        let found = self
            .visibility
            .visibility_list(namespace_id, query, page_size, after);
        found.await
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        self.visibility.visibility_count(namespace_id, query).await
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        self.visibility.visibility_get(namespace_id, run_id).await
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        self.visibility.visibility_is_complete(shard).await
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        self.visibility.visibility_set_complete(shard).await
    }

    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        self.visibility.visibility_refresh().await
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        self.visibility.visibility_clear().await
    }

    async fn visibility_note_lost_runs(&self) -> Result<(), StoreError> {
        self.visibility.visibility_note_lost_runs().await
    }

    async fn visibility_await_refill(&self, shard: ShardId) -> Result<(), StoreError> {
        self.visibility.visibility_await_refill(shard).await
    }
}

#[async_trait]
impl HistoryStore for FaultyStore {
    async fn history_read(&self, range: HistoryRange) -> Result<Vec<HistoryNode>, StoreError> {
        self.history.history_read(range).await
    }

    async fn history_branches(
        &self,
        shard: ShardId,
        tree_id: &str,
    ) -> Result<Vec<BranchRecord>, StoreError> {
        self.history.history_branches(shard, tree_id).await
    }

    async fn history_delete(&self, branch: &BranchRecord) -> Result<(), StoreError> {
        self.faults
            .deletions
            .pass(self.history.history_delete(branch))
            .await?;
        unavailable_if(*self.faults.deletions_fail.lock())
    }

    async fn history_sweep(&self, limit: usize) -> Result<SweptPage, StoreError> {
        self.history.history_sweep(limit).await
    }
}

fn unavailable_if(is_failing: bool) -> Result<(), StoreError> {
    if is_failing {
        return Err(StoreError::Unavailable("injected".into()));
    }
    Ok(())
}
