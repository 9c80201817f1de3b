//! The cache of workflow state. One entry per workflow id holds its lock, its loaded runs and its current
//! pointer, possibly ahead of the store. Entries are evicted by bytes, least recently used first (second
//! chance), those without an open run much sooner; one that is in use, waits for a commit or holds unstored
//! state has references and stays.
//!
//! When a write fails, the entry's epoch rises: cached state belongs to the old epoch and is dropped by the
//! next holder of the lock, and writes of the old epoch that still wait for their lane fail there.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering},
    },
};

use cluster_core::{Delta, MutableState, Task};
use cluster_shard_state::WorkflowKey;
use parking_lot::Mutex;
use proto_ids::{RunId, RunKey, TaskId, maps::HashMap};
use schema_store::execution::{CurrentRecord, HistoryNode};
use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard},
    time::Instant,
};

use crate::{
    checksum::RunChecksum,
    commit::{Ticket, Workflow},
    host::Host,
};

/// One workflow id.
pub(crate) struct Entry {
    pub(crate) key: WorkflowKey,
    /// Whether its namespace was a restore or a rehearsal when it was created. A copy writes all its
    /// runs and then leaves them, so they must neither fill the cache nor displace those in use.
    is_cold: bool,
    epoch: AtomicU64,
    cached: Arc<AsyncMutex<Cached>>,
    used: AtomicBool,
    /// The [`Inactive`] state, or 0.
    inactive: AtomicU8,
    bytes: AtomicUsize,
}

/// Why an entry is evicted before the cache is full.
#[derive(Clone, Copy)]
pub(crate) enum Inactive {
    /// All its loaded runs are closed, or it belongs to a copy that has not been resumed.
    Closed = 1,
    /// It has no run and no pointer, usually because the workflow was deleted.
    Empty = 2,
}

/// The cached state of a workflow id.
#[derive(Default)]
pub(crate) struct Cached {
    /// The epoch the rest belongs to.
    pub(crate) epoch: u64,
    /// The last write that was submitted; an answer that depends on this state waits for it.
    pub(crate) last: Option<Arc<Ticket>>,
    /// Set while the last writes only schedule or start a workflow task: an upper bound on the
    /// replication tasks of the writes before them.
    pub(crate) before_workflow_task: Option<TaskId>,
    /// State in memory is invalid: it is dropped once the last write has ended.
    pub(crate) reload: bool,
    /// The current pointer; the outer `None` means not loaded.
    pub(crate) current: Option<Option<CurrentRecord>>,
    /// Loaded runs.
    pub(crate) runs: Vec<Slot>,
    /// Runs whose deletion is on its way: the store still has them.
    pub(crate) deleted: Vec<(RunId, Arc<Ticket>)>,
}

/// A loaded run.
pub(crate) struct Slot {
    pub(crate) mutable_state: MutableState,
    /// The row version that will be stored when all submitted writes are; 0 when there is no row yet.
    pub(crate) row: i64,
    /// Write-behind state: ahead of all submitted writes.
    pub(crate) write_behind: Option<WriteBehind>,
    /// Tasks may have been done on the basis of state that was not submitted.
    pub(crate) ahead: bool,
    /// The last write of this run.
    pub(crate) last: Option<Arc<Ticket>>,
    pub(crate) execution_info_bytes: usize,
    pub(crate) start_bytes: usize,
    pub(crate) item_bytes: usize,
    /// The checksum of the submitted rows. `None` in a namespace that is not replicated.
    pub(crate) checksum: Option<RunChecksum>,
}

/// Write-behind state of a run.
pub(crate) struct WriteBehind {
    pub(crate) since: Instant,
    pub(crate) delta: Delta,
    pub(crate) nodes: Vec<HistoryNode>,
    pub(crate) tasks: Vec<Task>,
    /// Set when the tasks are stored: the copies armed in memory before are then void.
    pub(crate) superseded: Arc<AtomicBool>,
}

/// Entries of one shard.
#[derive(Default)]
pub(crate) struct Cache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_key: HashMap<WorkflowKey, Arc<Entry>>,
    /// Eviction order.
    clock: VecDeque<Weak<Entry>>,
    /// Entries that were closed, in that order; some may be open again or gone.
    closed: VecDeque<Weak<Entry>>,
    /// The same for entries that became empty.
    empty: VecDeque<Weak<Entry>>,
    /// This shard's part of the host's count of closed entries.
    closed_counted: usize,
}

/// Entries without an open run that a shard keeps: what follows a close (the tasks, the visibility row, clients that
/// look at the result) finds them, later readers may load them again.
const CLOSED_KEPT: usize = 512;
/// The same for all shards of a host. Beyond it, a shard that closes a run evicts its oldest ones.
const HOST_CLOSED_KEPT: usize = 2_048;
/// A shard may always keep this many, even if idle shards hold the host's whole allowance.
const CLOSED_KEPT_MIN: usize = 4;
/// Empty entries that a shard keeps. The newest ones are still in use, and cannot be evicted.
const EMPTY_KEPT: usize = 8;

impl Cached {
    /// Adds a run. Most ids have one, and `push` alone would reserve kilobytes for three more.
    pub(crate) fn add(&mut self, run: Slot) {
        self.runs.reserve_exact(1);
        self.runs.push(run);
    }

    fn inactive(&self) -> Option<Inactive> {
        if self.runs.is_empty() {
            let has_pointer = matches!(self.current, Some(Some(_)));
            return (!has_pointer).then_some(Inactive::Empty);
        }
        let is_open = self.runs.iter().any(|run| run.mutable_state.is_running());
        (!is_open).then_some(Inactive::Closed)
    }
}

impl Slot {
    fn bytes(&self) -> usize {
        // The struct, its strings and maps; the rest is close to its stored size.
        size_of::<Self>()
            + 1_500
            + self.mutable_state.item_struct_bytes()
            + 2 * (self.execution_info_bytes + self.start_bytes + self.item_bytes)
            + self.checksum.as_ref().map_or(0, RunChecksum::bytes)
    }
}

impl Entry {
    fn new(host: &Host, key: WorkflowKey) -> Self {
        let namespace = host.deps.registry.by_id(&key.namespace_id);
        Self {
            key,
            is_cold: namespace.is_some_and(|namespace| namespace.is_inert_copy()),
            epoch: AtomicU64::new(1),
            cached: Arc::new(AsyncMutex::new(Cached {
                epoch: 1,
                ..Cached::default()
            })),
            used: AtomicBool::new(true),
            inactive: AtomicU8::new(0),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Locks what is cached.
    pub(crate) async fn lock(&self) -> OwnedMutexGuard<Cached> {
        self.cached.clone().lock_owned().await
    }

    /// Accounts for what the holder of the lock leaves. Returns the state if it has just become inactive.
    pub(crate) fn account(&self, host: &Host, cached: &mut Cached) -> Option<Inactive> {
        // The slot of a removed run takes kilobytes.
        cached.runs.shrink_to_fit();
        let bytes = 300 + cached.runs.iter().map(Slot::bytes).sum::<usize>();
        Host::recount(
            &host.cache_bytes,
            self.bytes.swap(bytes, Ordering::Relaxed),
            bytes,
        );
        let inactive = (cached.inactive()).or(self.is_cold.then_some(Inactive::Closed));
        let state = inactive.map_or(0, |inactive| inactive as u8);
        let before = self.inactive.swap(state, Ordering::Relaxed);
        inactive.filter(|_| state != before)
    }

    /// Accounts for an entry of a shard that is lost.
    pub(crate) fn forget(&self, host: &Host) {
        Host::recount(&host.cache_bytes, self.bytes.swap(0, Ordering::Relaxed), 0);
    }

    fn branches(&self) -> Vec<String> {
        let Ok(cached) = self.cached.try_lock() else {
            return Vec::new();
        };
        let histories = cached
            .runs
            .iter()
            .flat_map(|run| &run.mutable_state.versions.histories);
        histories
            .map(|history| history.branch.branch_id.to_string())
            .collect()
    }

    pub(crate) fn run_key(&self, run_id: &RunId) -> RunKey {
        RunKey {
            namespace_id: self.key.namespace_id.clone(),
            workflow_id: self.key.workflow_id.clone(),
            run_id: run_id.clone(),
        }
    }
}

impl Workflow for Entry {
    fn key(&self) -> &WorkflowKey {
        &self.key
    }

    fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    fn end_epoch(&self) {
        self.epoch.fetch_add(1, Ordering::AcqRel);
    }
}

impl Cache {
    /// The entry, made if need be; and some of the least used ones go when there are too many bytes.
    pub(crate) fn entry(&self, host: &Host, key: WorkflowKey) -> Arc<Entry> {
        let mut entries = self.0.lock();
        if let Some(found) = entries.by_key.get(&key) {
            found.used.store(true, Ordering::Relaxed);
            return found.clone();
        }
        let made = Arc::new(Entry::new(host, key.clone()));
        entries.by_key.insert(key, made.clone());
        entries.clock.push_back(Arc::downgrade(&made));
        entries.compact();
        if host.cache_bytes.load(Ordering::Relaxed) > host.options.cache_bytes {
            entries.evict(host, 16);
        }
        made
    }

    /// Whether anything of the workflow id is in memory.
    pub(crate) fn holds(&self, key: &WorkflowKey) -> bool {
        self.0.lock().by_key.contains_key(key)
    }

    /// Evicts while the process holds too many bytes.
    pub(crate) fn trim(&self, host: &Host) {
        let mut entries = self.0.lock();
        let looks = entries.clock.len();
        entries.evict(host, looks);
    }

    /// Queues an inactive entry, and evicts the oldest ones of its kind. Returns the ids of their
    /// branches whose events need not stay cached.
    pub(crate) fn retire(&self, host: &Host, entry: &Arc<Entry>, kind: Inactive) -> Vec<String> {
        let mut entries = self.0.lock();
        entries.queue(kind).push_back(Arc::downgrade(entry));
        let evicted = entries.evict_inactive(host, kind);
        drop(entries);
        evicted.iter().flat_map(|entry| entry.branches()).collect()
    }

    /// Forgets everything.
    pub(crate) fn clear(&self, host: &Host) {
        let mut entries = self.0.lock();
        for entry in entries.by_key.values() {
            entry.forget(host);
        }
        Host::recount(&host.closed_entries, entries.closed_counted, 0);
        *entries = Entries::default();
    }
}

impl Entries {
    fn evict(&mut self, host: &Host, looks: usize) {
        for _ in 0..looks {
            if host.cache_bytes.load(Ordering::Relaxed) <= host.options.cache_bytes {
                return;
            }
            let Some(next) = self.clock.pop_front() else {
                return;
            };
            let Some(entry) = next.upgrade() else {
                continue;
            };
            if entry.used.swap(false, Ordering::Relaxed) || !self.remove_idle(host, &entry) {
                self.clock.push_back(next);
            }
        }
    }

    fn queue(&mut self, kind: Inactive) -> &mut VecDeque<Weak<Entry>> {
        match kind {
            Inactive::Closed => &mut self.closed,
            Inactive::Empty => &mut self.empty,
        }
    }

    fn evict_inactive(&mut self, host: &Host, kind: Inactive) -> Vec<Arc<Entry>> {
        let kept = match kind {
            Inactive::Closed => {
                let all = host.closed_entries.load(Ordering::Relaxed);
                let others = all.saturating_sub(self.closed_counted);
                HOST_CLOSED_KEPT
                    .saturating_sub(others)
                    .clamp(CLOSED_KEPT_MIN, CLOSED_KEPT)
            }
            Inactive::Empty => EMPTY_KEPT,
        };
        let mut evicted = Vec::new();
        // One that is still in use gets to the end; a look at two others makes up for it.
        for _ in 0..3 {
            if self.queue(kind).len() <= kept {
                break;
            }
            let entry = self.queue(kind).pop_front().and_then(|next| next.upgrade());
            let Some(entry) =
                entry.filter(|entry| entry.inactive.load(Ordering::Relaxed) == kind as u8)
            else {
                continue;
            };
            match self.remove_idle(host, &entry) {
                true => evicted.push(entry),
                false => self.queue(kind).push_back(Arc::downgrade(&entry)),
            }
        }
        Host::recount(&host.closed_entries, self.closed_counted, self.closed.len());
        self.closed_counted = self.closed.len();
        evicted
    }

    /// Removes the entry if it is not in use and no write of it waits.
    fn remove_idle(&mut self, host: &Host, entry: &Arc<Entry>) -> bool {
        // The map's reference and the caller's.
        let is_idle = Arc::strong_count(entry) == 2;
        if is_idle && self.by_key.remove(&entry.key).is_some() {
            Host::recount(&host.cache_bytes, entry.bytes.load(Ordering::Relaxed), 0);
        }
        is_idle
    }

    /// Drops what is left in the clock of entries that went otherwise.
    fn compact(&mut self) {
        if self.clock.len() > 2 * self.by_key.len() + 64 {
            self.clock.retain(|entry| entry.strong_count() > 0);
            self.closed.retain(|entry| entry.strong_count() > 0);
        }
    }
}
