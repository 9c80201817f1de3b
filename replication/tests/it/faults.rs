//! A store whose rows of one workflow cannot be read, and whose writes can be held back.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use proto_ids::{NamespaceId, RunKey, ShardId, TaskId, Timestamp, WorkflowId};
use schema_store::{
    Capabilities, CommitError, Store, StoreError,
    execution::{
        BranchRecord, CommitBatch, CurrentRecord, ExecutionStore, HistoryNode, OutboxRow,
        RunRecord, TimerRow,
    },
    history::{HistoryRange, HistoryStore},
    spill::{SpillExtent, SpillPosition},
};
use tokio::sync::watch;

/// The store, and what is wrong with it.
pub struct Faults {
    inner: Arc<dyn ExecutionStore>,
    history: Arc<dyn HistoryStore>,
    /// The workflow whose runs hold garbage.
    pub corrupt: Mutex<Option<&'static str>>,
    /// The shard whose outbox cannot be read.
    pub unreadable_outbox: Mutex<Option<ShardId>>,
    pub commits: Gate,
    /// Those of branches.
    pub deletions: Gate,
    /// They are done, and answered with an error.
    pub deletions_fail: Mutex<bool>,
}

/// Holds calls back.
#[derive(Default)]
pub struct Gate {
    is_closed: watch::Sender<bool>,
    calls: watch::Sender<usize>,
}

impl Gate {
    pub fn close(&self) {
        self.is_closed.send_replace(true);
    }

    pub async fn one_waits(&self) {
        self.calls
            .subscribe()
            .wait_for(|calls| *calls > 0)
            .await
            .unwrap();
    }

    /// Returns when the calls that waited are done.
    pub async fn open(&self) {
        self.is_closed.send_replace(false);
        self.calls
            .subscribe()
            .wait_for(|calls| *calls == 0)
            .await
            .unwrap();
    }

    async fn pass<T>(&self, call: impl Future<Output = T>) -> T {
        self.calls.send_modify(|calls| *calls += 1);
        self.is_closed.subscribe().wait_for(|is| !is).await.unwrap();
        let answer = call.await;
        self.calls.send_modify(|calls| *calls -= 1);
        answer
    }
}

impl Faults {
    pub fn before(store: &mut Store) -> Arc<Self> {
        let faults = Arc::new(Self {
            inner: store.execution.clone(),
            history: store.history.clone(),
            corrupt: Mutex::default(),
            unreadable_outbox: Mutex::default(),
            commits: Gate::default(),
            deletions: Gate::default(),
            deletions_fail: Mutex::default(),
        });
        store.history = faults.clone();
        store.execution = faults.clone();
        faults
    }
}

#[async_trait]
impl HistoryStore for Faults {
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
        self.deletions
            .pass(self.history.history_delete(branch))
            .await?;
        match *self.deletions_fail.lock() {
            true => Err(StoreError::Unavailable("the connection broke".to_owned())),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl ExecutionStore for Faults {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn commit(&self, batch: CommitBatch) -> Result<(), CommitError> {
        self.commits.pass(self.inner.commit(batch)).await
    }

    async fn commit_happened(
        &self,
        shard: ShardId,
        lane: &str,
        seq: i64,
    ) -> Result<bool, StoreError> {
        self.inner.commit_happened(shard, lane, seq).await
    }

    async fn run_load(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        let mut found = self.inner.run_load(shard, key).await?;
        if let Some(run) = &mut found
            && *self.corrupt.lock() == Some(key.workflow_id.as_str())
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
        let inner = &self.inner;
        inner.current_load(shard, namespace_id, workflow_id).await
    }

    async fn outbox_read(
        &self,
        shard: ShardId,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError> {
        if *self.unreadable_outbox.lock() == Some(shard) {
            return Err(StoreError::Unavailable("the outbox cannot be read".into()));
        }
        self.inner.outbox_read(shard, after, limit).await
    }

    async fn timer_read(
        &self,
        shard: ShardId,
        after: (Timestamp, TaskId),
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError> {
        self.inner.timer_read(shard, after, until, limit).await
    }

    async fn spill_list(&self, shard: ShardId) -> Result<Vec<SpillExtent>, StoreError> {
        self.inner.spill_list(shard).await
    }

    async fn spill_read(
        &self,
        after: &SpillPosition,
        until: i64,
        limit: usize,
    ) -> Result<Vec<(i64, bytes::Bytes)>, StoreError> {
        self.inner.spill_read(after, until, limit).await
    }

    async fn run_list(
        &self,
        shard: ShardId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        self.inner.run_list(shard, after, limit).await
    }

    async fn run_list_in_namespace(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        after: Option<RunKey>,
        limit: usize,
    ) -> Result<Vec<RunKey>, StoreError> {
        (self
            .inner
            .run_list_in_namespace(shard, namespace_id, after, limit))
        .await
    }
}
