//! The watches and logs of a shard's changes behind their lock. Commits pay for them only while
//! there are any.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use cluster_runtime::Random;
use cluster_shard_state::{
    ChangeLog, ChangedRuns, LogPage, LogPosition, LogRead, RunCount, RunWrite,
};
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId};
use schema_store::execution::RowWrite;
use tokio::time::Instant;

use crate::commit::Committed;

/// The watchers of changes.
#[derive(Default)]
pub(crate) struct Changes {
    any: AtomicBool,
    readers: Mutex<Readers>,
    /// 0 until it is first requested.
    instance_id: AtomicU64,
}

/// One lock covers both, so that no change is lost when a watch starts from a log.
#[derive(Default)]
struct Readers {
    watches: cluster_shard_state::Changes,
    /// By remote cluster.
    logs: BTreeMap<ClusterName, ChangeLog>,
}

impl Changes {
    /// A commit of the run is durable.
    pub(crate) fn note(&self, _: &Committed, write: &RunWrite) {
        if !self.any.load(Ordering::Acquire) {
            return;
        }
        let (key, now) = (&write.key, Instant::now().into_std());
        self.update(|readers| {
            readers.watches.note(key, now);
            readers.logs.retain(|_, log| !log.is_expired(now));
            for (cluster, log) in &mut readers.logs {
                if !log.covers(&key.namespace_id) {
                    continue;
                }
                let is_deleted = matches!(write.row, RowWrite::Delete);
                if !is_deleted && write.applied_from.as_ref() != Some(cluster) {
                    log.append_run(key, now);
                }
                let count = write.run_count();
                if count != RunCount::default() {
                    log.append_count(&key.namespace_id, count, now);
                }
            }
        });
    }

    pub(crate) fn end(&self, name: &str) -> Option<Instant> {
        let began = self.update(|readers| readers.watches.end(name));
        began.map(Instant::from_std)
    }

    pub(crate) fn since(
        &self,
        id: &NamespaceId,
        name: &str,
        after: u64,
        limit: usize,
    ) -> ChangedRuns {
        let now = Instant::now().into_std();
        self.update(|readers| readers.watches.since(id, name, after, limit, now))
    }

    pub(crate) fn read_log(
        &self,
        cluster: &ClusterName,
        read: &LogRead,
        random: &Random,
    ) -> LogPage {
        let now = Instant::now().into_std();
        self.update(|readers| {
            let log = readers.logs.entry(cluster.clone());
            let log = log.or_insert_with(|| ChangeLog::new(random.number().max(1), now));
            log.read(read, now)
        })
    }

    pub(crate) fn watch_from_log(
        &self,
        id: &NamespaceId,
        name: &str,
        cluster: &ClusterName,
        after: LogPosition,
    ) -> Option<(usize, RunCount)> {
        let now = Instant::now().into_std();
        self.update(|readers| {
            let (runs, count) = readers.logs.get(cluster)?.changes_after(id, after)?;
            let is_started = readers.watches.begin_with(id, name, &runs, now);
            is_started.then_some((runs.len(), count))
        })
    }

    pub(crate) fn instance_id(&self, random: &Random) -> u64 {
        let draw = |id| (id == 0).then(|| random.number().max(1));
        // An error means that there is an id already.
        let _ = self
            .instance_id
            .fetch_update(Ordering::AcqRel, Ordering::Acquire, draw);
        self.instance_id.load(Ordering::Acquire)
    }

    pub(crate) fn renew_instance_id(&self, random: &Random) {
        self.instance_id
            .store(random.number().max(1), Ordering::Release);
    }

    fn update<T>(&self, change: impl FnOnce(&mut Readers) -> T) -> T {
        let mut readers = self.readers.lock();
        // Set first: a commit that ends while a reader is added must wait for the lock.
        self.any.store(true, Ordering::SeqCst);
        let result = change(&mut readers);
        let any = !readers.watches.is_empty() || !readers.logs.is_empty();
        self.any.store(any, Ordering::Release);
        result
    }
}
