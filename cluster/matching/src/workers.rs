//! The workers that this process knows of: what those of its namespaces last said of themselves, and which have just
//! stopped. Nothing of it is stored. Workers tell again every minute, and a new owner of the namespace hears it then.

use std::{collections::BTreeMap, ops::Bound, sync::Arc, time::Duration};

use cluster_rpc::status;
use cluster_runtime::{AnyKey, Key, Settings, clock::SharedClock};
use parking_lot::Mutex;
use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::temporal::api::{enums::v1::WorkerStatus, worker::v1::WorkerHeartbeat};
use tonic::Status;

use filter::Filter;

mod filter;

static KEPT: Key<Duration> = Key::new(
    "matching.workerRegistryEntryTTL",
    Duration::from_secs(300),
    "How long a worker is listed after its last heartbeat.",
);
static KEPT_AT_LEAST: Key<Duration> = Key::new(
    "matching.workerRegistryMinEvictAge",
    Duration::from_secs(60),
    "How long a worker is listed after its last heartbeat even when the registry is full.",
);
static WORKERS_MAX: Key<usize> = Key::new(
    "matching.workerRegistryMaxEntries",
    1_000_000,
    "Maximum number of workers that a process tracks. Workers with the oldest heartbeats are evicted first.",
);

/// The settings of this file.
pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&KEPT, &KEPT_AT_LEAST, &WORKERS_MAX];

/// Pause between two looks for workers that went silent.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// How long polls of a worker that has stopped are turned away.
const STOPPED_FOR: Duration = Duration::from_secs(30);
/// Workers that are turned away at most: they choose their keys.
const STOPPED_MAX: usize = 10_000;
/// How the names of the server's own task queues begin.
const OF_SYSTEM: &str = "temporal-sys-";

/// The workers of some namespaces.
pub(crate) struct Workers {
    settings: Settings,
    clock: SharedClock,
    known: Mutex<Known>,
    /// Those that have stopped lately, by their keys.
    stopped: Mutex<HashMap<String, Timestamp>>,
}

#[derive(Default)]
struct Known {
    /// By namespace, then by the worker's key.
    workers: HashMap<String, BTreeMap<String, Worker>>,
    swept: Timestamp,
}

struct Worker {
    heartbeat: Arc<WorkerHeartbeat>,
    heard: Timestamp,
}

/// A part of a list, and where the next one begins.
pub(crate) struct Page {
    pub(crate) workers: Vec<Arc<WorkerHeartbeat>>,
    pub(crate) next: Vec<u8>,
}

impl Workers {
    pub(crate) fn new(settings: Settings, clock: SharedClock) -> Self {
        Self {
            settings,
            clock,
            known: Mutex::default(),
            stopped: Mutex::default(),
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }

    /// Takes down what workers say. One that says it has shut down is forgotten.
    pub(crate) fn record(&self, namespace_id: &str, heartbeats: Vec<WorkerHeartbeat>) {
        let now = self.now();
        let mut known = self.known.lock();
        let workers = known.workers.entry(namespace_id.to_owned()).or_default();
        for heartbeat in heartbeats {
            let key = heartbeat.worker_instance_key.clone();
            if heartbeat.status() == WorkerStatus::Shutdown {
                workers.remove(&key);
                continue;
            }
            let worker = Worker {
                heartbeat: Arc::new(heartbeat),
                heard: now,
            };
            workers.insert(key, worker);
        }
    }

    /// The workers that a filter matches, in the order of their keys.
    fn find(
        &self,
        namespace_id: &str,
        query: &str,
        with_system: bool,
        after: Bound<String>,
    ) -> Result<Vec<Arc<WorkerHeartbeat>>, Status> {
        let filter = Filter::parse(query)?;
        let (now, kept) = (self.now(), self.settings.get(&KEPT));
        let mut found: Vec<_> = {
            let known = self.known.lock();
            let workers = known.workers.get(namespace_id);
            let workers = workers.map(|w| w.range((after, Bound::Unbounded)));
            let heard = workers.into_iter().flatten().map(|(_, worker)| worker);
            heard
                .filter(|worker| now.since(worker.heard) < kept)
                .map(|worker| worker.heartbeat.clone())
                .collect()
        };
        found.retain(|worker| {
            (with_system || !worker.task_queue.starts_with(OF_SYSTEM)) && filter.matches(worker)
        });
        Ok(found)
    }

    /// A page of the workers that a filter matches. A size of 0 is no limit.
    pub(crate) fn list(
        &self,
        namespace_id: &str,
        query: &str,
        with_system: bool,
        size: usize,
        token: Vec<u8>,
    ) -> Result<Page, Status> {
        let after = match token.is_empty() {
            true => Bound::Unbounded,
            false => Bound::Excluded(
                String::from_utf8(token)
                    .map_err(|_| status::invalid_argument("invalid next_page_token"))?,
            ),
        };
        let mut workers = self.find(namespace_id, query, with_system, after)?;
        let mut next = Vec::new();
        if size > 0 && workers.len() > size {
            workers.truncate(size);
            next = workers[size - 1].worker_instance_key.clone().into_bytes();
        }
        Ok(Page { workers, next })
    }

    /// How many workers a filter matches.
    pub(crate) fn count(
        &self,
        namespace_id: &str,
        query: &str,
        with_system: bool,
    ) -> Result<usize, Status> {
        let found = self.find(namespace_id, query, with_system, Bound::Unbounded);
        found.map(|workers| workers.len())
    }

    /// What a worker said last.
    pub(crate) fn describe(
        &self,
        namespace_id: &str,
        key: &str,
    ) -> Result<Arc<WorkerHeartbeat>, Status> {
        let kept = self.settings.get(&KEPT);
        let known = self.known.lock();
        let worker = known.workers.get(namespace_id).and_then(|w| w.get(key));
        worker
            .filter(|worker| self.now().since(worker.heard) < kept)
            .map(|worker| worker.heartbeat.clone())
            .ok_or_else(|| status::not_found(format!("Worker {key} not found")))
    }

    /// Forgets workers that went silent, once in a while.
    pub(crate) fn sweep(&self) {
        let now = self.now();
        let mut known = self.known.lock();
        if now.since(known.swept) < SWEEP_EVERY {
            return;
        }
        known.swept = now;
        let kept = self.settings.get(&KEPT);
        known.retain(|worker| now.since(worker.heard) < kept);
        let most = self.settings.get(&WORKERS_MAX);
        let mut heard: Vec<_> = known.all().map(|worker| worker.heard).collect();
        if heard.len() > most {
            let at = heard.len() - most - 1;
            let (_, last, _) = heard.select_nth_unstable(at);
            let (last, kept) = (*last, self.settings.get(&KEPT_AT_LEAST));
            known.retain(|worker| worker.heard > last || now.since(worker.heard) < kept);
        }
    }

    /// A worker has stopped: its polls that are still on their way must not take tasks with them.
    pub(crate) fn stop(&self, key: &str) {
        let now = self.now();
        let mut stopped = self.stopped.lock();
        stopped.retain(|_, at| now.since(*at) < STOPPED_FOR);
        if stopped.len() < STOPPED_MAX {
            stopped.insert(key.to_owned(), now);
        }
    }

    /// Whether a worker has stopped lately.
    pub(crate) fn has_stopped(&self, key: &str) -> bool {
        let at = self.stopped.lock().get(key).copied();
        at.is_some_and(|at| self.now().since(at) < STOPPED_FOR)
    }
}

impl Known {
    fn all(&self) -> impl Iterator<Item = &Worker> {
        self.workers.values().flat_map(BTreeMap::values)
    }

    fn retain(&mut self, stays: impl Fn(&Worker) -> bool) {
        self.workers.retain(|_, workers| {
            workers.retain(|_, worker| stays(worker));
            !workers.is_empty()
        });
    }
}

#[cfg(test)]
mod tests;
