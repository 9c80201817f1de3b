//! The watches and logs of a shard's changes behind their lock. Commits pay for them only while
//! there are any.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use cluster_runtime::Random;
use cluster_shard_state::{
    ChangeLog, ChangedRuns, LogCheckpoint, LogPage, LogPosition, LogRead, RunCount, RunWrite,
};
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId};
use schema_store::execution::RowWrite;
use tokio::time::Instant;

use crate::commit::Committed;

/// The most instance ids that a checkpoint passes on. Every verification round carries them.
const INSTANCE_IDS_MAX: usize = 4;

/// What an owner that releases a shard passes on to the next owner.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The instance ids under which the shard has lost no run, newest first.
    pub(crate) instance_ids: Vec<u64>,
    pub(crate) logs: BTreeMap<ClusterName, LogCheckpoint>,
}

/// The watchers of changes.
#[derive(Default)]
pub(crate) struct Changes {
    any: AtomicBool,
    readers: Mutex<Readers>,
    instance: Mutex<Instance>,
}

#[derive(Default)]
struct Instance {
    /// 0 until it is first requested.
    id: u64,
    /// The ids of earlier owners, since which the shard has lost no run.
    earlier_ids: Vec<u64>,
    /// Removals that have begun and have not finished.
    open_removals: usize,
}

/// One lock covers both, so that no change is lost when a watch starts from a log.
#[derive(Default)]
struct Readers {
    watches: cluster_shard_state::Changes,
    /// By remote cluster.
    logs: BTreeMap<ClusterName, ChangeLog>,
}

impl Changes {
    /// Continues from the previous owner's checkpoint. Call it before the shard accepts writes.
    pub(crate) fn resume(&self, checkpoint: Checkpoint, random: &Random) {
        self.instance.lock().earlier_ids = checkpoint.instance_ids;
        let now = Instant::now().into_std();
        self.update(|readers| {
            for (cluster, log) in checkpoint.logs {
                let log = ChangeLog::resume(random.number().max(1), log, now);
                readers.logs.insert(cluster, log);
            }
        });
    }

    /// Takes the logs and the instance ids, so that a late call cannot rely on state that the
    /// checkpoint is missing. Call it after the shard's last write.
    pub(crate) fn take_checkpoint(&self) -> Checkpoint {
        let instance = std::mem::take(&mut *self.instance.lock());
        let ids = [instance.id].into_iter().chain(instance.earlier_ids);
        let ids = ids.filter(|id| *id != 0 && instance.open_removals == 0);
        let logs = self.update(|readers| std::mem::take(&mut readers.logs));
        let logs = logs.into_iter();
        let logs = logs.filter_map(|(cluster, log)| Some((cluster, log.into_checkpoint()?)));
        Checkpoint {
            instance_ids: ids.take(INSTANCE_IDS_MAX).collect(),
            logs: logs.collect(),
        }
    }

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
                match (&write.row, &write.applied_from) {
                    (RowWrite::Delete, _) => {}
                    (_, Some(source)) if source == cluster => log.append_received(key, now),
                    _ => log.append_run(key, now),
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

    pub(crate) fn is_unchanged(&self, id: &NamespaceId, name: &str, after: u64) -> bool {
        let now = Instant::now().into_std();
        self.update(|readers| readers.watches.is_unchanged(id, name, after, now))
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

    /// Returns the instance id, and the earlier ids.
    pub(crate) fn instance_ids(&self, random: &Random) -> (u64, Vec<u64>) {
        let mut instance = self.instance.lock();
        if instance.id == 0 {
            instance.id = random.number().max(1);
        }
        (instance.id, instance.earlier_ids.clone())
    }

    pub(crate) fn renew_instance_id(&self) {
        let mut instance = self.instance.lock();
        instance.id = 0;
        instance.earlier_ids.clear();
    }

    pub(crate) fn begin_removal(&self) {
        self.instance.lock().open_removals += 1;
    }

    pub(crate) fn finish_removal(&self) {
        let mut instance = self.instance.lock();
        instance.open_removals = instance.open_removals.saturating_sub(1);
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
