//! The memory store: every trait over plain ordered maps under one lock. It is the reference for what the
//! traits mean (the conformance suite runs on it first) and the store of tests and of simulated time. Its
//! invariant is that of the traits: a write is checked whole before anything changes, so it is done whole
//! or not at all. Nothing here waits, so a write never ends unknown.
//!
//! It can also be told to do no more than its [`Capabilities`] say, and then uses all the freedom that the traits
//! leave to a store.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use proto_ids::{
    ClusterName, NamespaceId, RangeId, RunId, RunKey, ShardId, TaskId, Timestamp, WorkflowId,
};

use crate::{
    Capabilities, Store,
    cluster::{ClusterRecord, MemberRecord},
    execution::{BranchRecord, CurrentRecord, HistoryNode, ItemRowKey, OutboxRow},
    namespace::NamespaceRecord,
    shard::ShardRecord,
    task_queue::{Position, TaskQueueKey},
    visibility::{VisibilityRecord, VisibilityWrite},
};

mod audit;
mod cluster;
mod damage;
mod execution;
mod history;
mod namespace;
mod queue;
mod record;
mod rollback;
mod run_damage;
mod shard;
mod task_queue;
mod visibility;

pub use damage::RowKey;
pub use run_damage::{RowDamage, RunRow};

/// A store in memory. Clones share the data.
#[derive(Clone)]
pub struct MemoryStore {
    state: Arc<Mutex<State>>,
    capabilities: Capabilities,
    is_full: Arc<AtomicBool>,
}

/// The history nodes of a tree, by branch and first event, each with the number of its write.
type Nodes = BTreeMap<(String, i64), (WriteNumber, HistoryNode)>;

/// Everything that is stored.
#[derive(Clone)]
struct State {
    shards: BTreeMap<ShardId, ShardRecord>,
    runs: BTreeMap<(ShardId, RunKey), Run>,
    currents: BTreeMap<CurrentKey, CurrentRecord>,
    branches: BTreeMap<TreeKey, BTreeMap<String, BranchRecord>>,
    nodes: BTreeMap<TreeKey, Nodes>,
    outbox: BTreeMap<(ShardId, TaskId), OutboxRow>,
    timers: BTreeMap<(ShardId, Timestamp, TaskId), Bytes>,
    spill: BTreeMap<crate::spill::SpillPosition, Bytes>,
    lanes: BTreeMap<String, BTreeSet<i64>>,
    /// Rows that are trimmed and not deleted yet.
    trimmed_outbox: Vec<(ShardId, TaskId)>,
    trimmed_timers: Vec<(ShardId, Timestamp, TaskId)>,
    task_queues: BTreeMap<TaskQueueKey, RangeId>,
    backlog: BTreeMap<(TaskQueueKey, Position), Bytes>,
    namespaces: BTreeMap<NamespaceId, NamespaceRecord>,
    namespace_version: i64,
    clusters: BTreeMap<ClusterName, ClusterRecord>,
    members: BTreeMap<String, MemberRecord>,
    queues: BTreeMap<String, Queue>,
    acks: BTreeMap<(String, String), i64>,
    /// By collection and key.
    records: BTreeMap<(String, String), Bytes>,
    audit: BTreeMap<i64, Bytes>,
    visibility: BTreeMap<(NamespaceId, RunId), VisibilityRecord>,
    /// Shards of which every run has its row.
    complete: BTreeSet<ShardId>,
    /// Versions of removals.
    unlisted: BTreeMap<(NamespaceId, RunId), i64>,
    /// The visibility writes before, which a weak store delivers twice.
    delivered: Vec<VisibilityWrite>,
    /// Visibility refuses the rows of workflow ids that begin so.
    refused_prefix: Option<String>,
    timeline: Option<u64>,
}

/// Names a current pointer.
type CurrentKey = (ShardId, NamespaceId, WorkflowId);

/// Orders the writes of a shard across its owners: range, then the batch's number.
type WriteNumber = (i64, i64);

/// Names a history tree.
type TreeKey = (ShardId, String);

#[derive(Clone)]
struct Run {
    version: i64,
    hot: Bytes,
    start: Bytes,
    items: BTreeMap<ItemRowKey, Bytes>,
}

#[derive(Clone, Default)]
struct Queue {
    last_id: i64,
    messages: BTreeMap<i64, Bytes>,
}

impl MemoryStore {
    /// An empty store that can do what an SQL database can.
    pub fn new() -> Self {
        Self::with(Capabilities::SQL)
    }

    /// An empty store that can do this and no more.
    pub fn with(capabilities: Capabilities) -> Self {
        Self {
            state: Arc::default(),
            capabilities,
            is_full: Arc::default(),
        }
    }

    /// A handle per trait, all over this data.
    pub fn store(&self) -> Store {
        let all = Arc::new(self.clone());
        Store {
            execution: all.clone(),
            history: all.clone(),
            shard: all.clone(),
            task_queue: all.clone(),
            namespace: all.clone(),
            cluster: all.clone(),
            queue: all.clone(),
            record: all.clone(),
            audit: all.clone(),
            visibility: all,
        }
    }

    /// A store of its own with what is stored now, trimmed rows excepted: for checks, and as a backup.
    pub fn copy(&self) -> Self {
        let mut state = self.state().clone();
        state.trim();
        Self {
            state: Arc::new(Mutex::new(state)),
            capabilities: self.capabilities,
            is_full: Arc::default(),
        }
    }

    /// Rejects the commits that add events, as a full volume does. Updates in place still succeed.
    pub fn set_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::Relaxed);
    }

    fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// The tasks of all task queues, for checks.
    pub fn backlog(&self) -> Vec<Bytes> {
        self.state().backlog.values().cloned().collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

impl Default for State {
    fn default() -> Self {
        Self {
            shards: BTreeMap::new(),
            runs: BTreeMap::new(),
            currents: BTreeMap::new(),
            branches: BTreeMap::new(),
            nodes: BTreeMap::new(),
            outbox: BTreeMap::new(),
            timers: BTreeMap::new(),
            spill: BTreeMap::new(),
            lanes: BTreeMap::new(),
            trimmed_outbox: Vec::new(),
            trimmed_timers: Vec::new(),
            task_queues: BTreeMap::new(),
            backlog: BTreeMap::new(),
            namespaces: BTreeMap::new(),
            namespace_version: crate::namespace::FIRST_NOTIFICATION_VERSION,
            clusters: BTreeMap::new(),
            members: BTreeMap::new(),
            queues: BTreeMap::new(),
            acks: BTreeMap::new(),
            records: BTreeMap::new(),
            audit: BTreeMap::new(),
            visibility: BTreeMap::new(),
            complete: BTreeSet::new(),
            unlisted: BTreeMap::new(),
            delivered: Vec::new(),
            refused_prefix: None,
            timeline: None,
        }
    }
}

impl Queue {
    fn push(&mut self, data: Bytes) -> i64 {
        self.last_id += 1;
        self.messages.insert(self.last_id, data);
        self.last_id
    }
}
