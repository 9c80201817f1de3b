//! Disks of simulated processes: memory stores that outlive them, and what can be wrong with one. Reads, commits,
//! acquisitions of shards, task queues and visibility fail or stall independently of one another.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cluster_runtime::Random;
use futures::future::BoxFuture;
use namespaces::{clusters::restored, rules::OwnCluster};
use parking_lot::Mutex;
use schema_store::{
    Capabilities, Store,
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};

use crate::network::Host;

/// How long a call of a store takes that has no trouble.
const LATENCY: Duration = Duration::from_millis(1);
/// How long a call waits for a store that it cannot reach, as with the SQL stores.
const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// The kinds of calls that can have a trouble of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreCall {
    /// Reads of runs, histories, queues and directories.
    Read,
    /// Commits of runs.
    Commit,
    /// Acquisitions of shards.
    Acquire,
    /// All of matching's backlog.
    TaskQueue,
    /// All of visibility.
    Visibility,
    /// Other writes: namespaces, clusters, durable queues.
    Other,
}

impl StoreCall {
    /// Every kind.
    pub const ALL: [Self; 6] = [
        Self::Read,
        Self::Commit,
        Self::Acquire,
        Self::TaskQueue,
        Self::Visibility,
        Self::Other,
    ];
}

/// What goes wrong with a kind of calls. Each is a share of the calls, from 0 to 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoreFaults {
    /// Refused: nothing was done, and the caller is told so.
    pub refused: f64,
    /// Writes that are done, of which the caller is told that nobody knows. Reads are refused instead.
    pub lost_after: f64,
    /// Writes that are not done, of which the caller is told that nobody knows. Reads are refused instead.
    pub lost_before: f64,
    /// Calls that take as long as `stall` in addition.
    pub stalled: f64,
    /// How long a stalled call takes.
    pub stall: Duration,
}

/// A store that outlives the processes that use it. Clones are the same.
#[derive(Clone)]
pub struct Disk(Arc<DiskInner>);

struct DiskInner {
    random: Random,
    store: Mutex<MemoryStore>,
    /// Takes the place of the visibility of `store` once that is lost.
    lists: Mutex<Option<MemoryStore>>,
    faults: Mutex<BTreeMap<StoreCall, StoreFaults>>,
    is_down: AtomicBool,
    /// The names of the processes that cannot reach it.
    cut_off: Mutex<BTreeSet<String>>,
    backup: Mutex<Option<MemoryStore>>,
}

impl Disk {
    pub(crate) fn new(random: Random) -> Self {
        Self(Arc::new(DiskInner {
            random,
            store: Mutex::new(empty()),
            lists: Mutex::default(),
            faults: Mutex::default(),
            is_down: AtomicBool::new(false),
            cut_off: Mutex::default(),
            backup: Mutex::default(),
        }))
    }

    /// Loses everything. No process may be using it.
    pub fn wipe(&self) {
        *self.0.store.lock() = empty();
        *self.0.lists.lock() = None;
    }

    /// Loses the rows of lists, which are kept apart from now on and are in no copy. No process may be using it.
    pub fn lose_lists(&self) {
        *self.0.lists.lock() = Some(empty());
    }

    /// Keeps a copy of what is on it now; processes may be using it.
    pub fn back_up(&self) {
        *self.0.backup.lock() = Some(self.copy());
    }

    /// Replaces its content with what another disk has now. No process may be using this one.
    pub fn copy_from(&self, original: &Self) {
        *self.0.store.lock() = original.copy();
    }

    /// Puts what was kept last in the place of what is on it, if anything was. No process may be using it.
    pub fn restore(&self) -> bool {
        let kept = self.0.backup.lock().as_ref().map(MemoryStore::copy);
        let is_kept = kept.is_some();
        if let Some(kept) = kept {
            *self.0.store.lock() = kept;
            *self.0.lists.lock() = None;
        }
        is_kept
    }

    /// Puts the backup in place under the running processes. Returns false if there is none.
    pub fn roll_back(&self) -> bool {
        let backup = self.0.backup.lock();
        let restored = backup
            .as_ref()
            .map(|backup| self.rows().roll_back_to(backup));
        restored.is_some()
    }

    /// Does what `meridian schema restored` does. No process may be using it.
    pub async fn declare_restored(&self, cluster: &str) -> anyhow::Result<()> {
        let own = OwnCluster {
            name: cluster.into(),
            ..Default::default()
        };
        restored::settle(&own, &self.rows().store(), &self.0.random).await?;
        Ok(())
    }

    /// Its rows, to be changed behind the back of the processes that use it.
    pub fn rows(&self) -> MemoryStore {
        self.0.store.lock().clone()
    }

    /// What is on it now.
    pub(crate) fn copy(&self) -> MemoryStore {
        self.0.store.lock().copy()
    }

    /// A store of this disk, with the lists that have replaced lost ones.
    pub(crate) fn with_lists(&self, mut store: Store) -> Store {
        if let Some(lists) = &*self.0.lists.lock() {
            store.visibility = lists.store().visibility;
        }
        store
    }

    /// Sets what goes wrong with a kind of calls from now on.
    pub fn set_faults(&self, calls: StoreCall, faults: StoreFaults) {
        self.0.faults.lock().insert(calls, faults);
    }

    /// Takes it away from everybody, or gives it back: every call is refused meanwhile.
    pub fn set_down(&self, is_down: bool) {
        self.0.is_down.store(is_down, Ordering::Relaxed);
    }

    /// Lets every process reach it again.
    pub fn reconnect(&self) {
        self.0.cut_off.lock().clear();
    }

    pub(crate) fn cut_off(&self, process: &str) {
        self.0.cut_off.lock().insert(process.to_owned());
    }

    /// The store as a process sees it, as long as it lives.
    pub(crate) fn store_of(&self, host: &Arc<Host>) -> Store {
        let store = self.with_lists(self.rows().store());
        let observer = DiskOfHost {
            disk: self.clone(),
            host: host.clone(),
        };
        observed(store, Arc::new(observer))
    }
}

fn empty() -> MemoryStore {
    let store = MemoryStore::with(Capabilities::WEAKEST);
    store.start_timeline();
    store
}

struct DiskOfHost {
    disk: Disk,
    host: Arc<Host>,
}

impl Observer for DiskOfHost {
    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}

    fn before(&self, part: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let (call, is_write) = kind(part, operation);
        let faults = self.disk.0.faults.lock().get(&call).copied();
        let (random, disk) = (self.disk.0.random.clone(), self.disk.clone());
        let host = self.host.clone();
        Some(Box::pin(async move {
            tokio::time::sleep(LATENCY).await;
            let is_cut_off = disk.0.cut_off.lock().contains(host.name());
            let fate = match faults {
                _ if is_cut_off => {
                    tokio::time::sleep(CALL_TIMEOUT).await;
                    if is_write {
                        Fate::UndoneUntold
                    } else {
                        Fate::Refused
                    }
                }
                _ if disk.0.is_down.load(Ordering::Relaxed) => Fate::Refused,
                Some(faults) => faults.strike(&random, is_write).await,
                None => Fate::Done,
            };
            host.count_store_call();
            host.note(format_args!("{operation} {fate:?}"));
            host.runs().await;
            if host.life().is_cancelled() {
                // What is left of a dead process does not reach its disk.
                std::future::pending::<()>().await;
            }
            fate
        }))
    }
}

impl StoreFaults {
    /// Every call takes two seconds more: what a process that dies within them has written is not stored.
    pub fn hanging() -> Self {
        Self {
            stalled: 1.0,
            stall: Duration::from_secs(2),
            ..Self::default()
        }
    }

    async fn strike(&self, random: &Random, is_write: bool) -> Fate {
        if random.part() < self.stalled {
            tokio::time::sleep(self.stall).await;
        }
        let drawn = random.part();
        let unknown = self.lost_after + self.lost_before;
        match drawn {
            _ if drawn < self.refused => Fate::Refused,
            _ if drawn >= self.refused + unknown => Fate::Done,
            _ if !is_write => Fate::Refused,
            _ if drawn < self.refused + self.lost_after => Fate::DoneUntold,
            _ => Fate::UndoneUntold,
        }
    }
}

/// The kind of a call, and whether it writes.
fn kind(part: Part, operation: &str) -> (StoreCall, bool) {
    let reads = ["Get", "Read", "List", "Count"];
    let is_write = !reads.iter().any(|verb| operation.starts_with(verb));
    let call = match operation {
        _ if part == Part::Visibility => StoreCall::Visibility,
        "UpdateWorkflowExecution" => StoreCall::Commit,
        "UpdateShard" => StoreCall::Acquire,
        "GetTaskQueue" | "CreateTasks" | "GetTasks" | "UpdateTaskQueue" => StoreCall::TaskQueue,
        _ if is_write => StoreCall::Other,
        _ => StoreCall::Read,
    };
    (call, is_write)
}
