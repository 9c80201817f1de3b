//! The tasks of namespaces whose replication is paused.
//!
//! A stream stores such a task as a record and then passes it, so the other namespaces of the shard
//! keep their pace and their acknowledgements. Invariant: the record exists from before the peer
//! acknowledges the task's id until the peer has acknowledged a copy of the task.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use cluster_runtime::SharedClock;
use cluster_shard::{QueuedTask, Shard};
use namespaces::{Clusters, Namespace, replication_pause};
use parking_lot::Mutex;
use proto_ids::{ClusterName, FormatLevel, RangeId, ShardId, Timestamp};
use proto_messages::{Wire, temporal::server::api::persistence::v1::ReplicationTaskInfo};
use schema_store::{StoreError, record::RecordStore};

use super::hydrate;

/// Keys are `SHARD/TASK_ID/RUN_ID:FIRST_EVENT:NEXT_EVENT/CLUSTER`. Values are `ReplicationTaskInfo`.
const COLLECTION: &str = "held-replication-tasks";
const PAGE: usize = 1_000;

/// The held tasks of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct HeldTasks {
    store: Arc<dyn RecordStore>,
    clusters: Clusters,
    clock: SharedClock,
    cache: Arc<Mutex<Cache>>,
}

/// A task that a cluster has not received.
pub(crate) struct HeldTask {
    pub key: String,
    pub cluster: ClusterName,
    pub raw: ReplicationTaskInfo,
    value: Bytes,
}

/// Lets a shard without held tasks read the store only once per range.
#[derive(Default)]
struct Cache {
    empty: BTreeMap<ShardId, RangeId>,
    /// Counts writes, so that a read which overlaps one is not cached.
    writes: u64,
}

impl HeldTasks {
    /// Keeps the tasks in `store`.
    pub fn new(store: Arc<dyn RecordStore>, clusters: Clusters, clock: SharedClock) -> Self {
        Self {
            store,
            clusters,
            clock,
            cache: Arc::default(),
        }
    }

    /// Returns whether the namespace is paused. A host below level 4 would never release a task.
    pub(crate) fn must_hold(&self, namespace: &Namespace) -> bool {
        replication_pause::is_paused(namespace, Timestamp::from_nanos(self.clock.now_nanos()))
            && self.clusters.format_level() >= FormatLevel::V4
            // A confirmation passes held tasks.
            && namespace.synchronous().is_none()
    }

    /// Stores a task durably. Idempotent.
    pub(crate) async fn put(
        &self,
        shard: ShardId,
        row: &QueuedTask,
        cluster: &str,
    ) -> Result<(), StoreError> {
        let raw = hydrate::raw(row);
        // A new stream can merge more events into a task under the same id.
        let key = format!(
            "{shard}/{:020}/{}:{}:{}/{cluster}",
            raw.task_id, raw.run_id, raw.first_event_id, raw.next_event_id
        );
        let value = raw.to_wire();
        let stored = self.store.record_set(COLLECTION, &key, None, value).await;
        let mut cache = self.cache.lock();
        cache.writes += 1;
        cache.empty.remove(&shard);
        ignore_conflict(stored)
    }

    /// Returns whether the shard is known to have no tasks, without reading the store.
    pub(crate) fn has_none(&self, shard: &Shard) -> bool {
        let range = shard.range();
        self.cache.lock().empty.get(&shard.id()) == Some(&range)
    }

    /// Returns the tasks of a shard that this host owns, oldest first.
    pub(crate) async fn list(&self, shard: &Shard) -> Result<Vec<HeldTask>, StoreError> {
        let (id, range) = (shard.id(), shard.range());
        let writes = match &*self.cache.lock() {
            cache if cache.empty.get(&id) == Some(&range) => return Ok(Vec::new()),
            cache => cache.writes,
        };
        let (prefix, mut tasks) = (format!("{id}/"), Vec::<HeldTask>::new());
        loop {
            let after = tasks.last().map(|task| task.key.as_str());
            let page = self.store.record_list(COLLECTION, &prefix, after, PAGE);
            let page = page.await?;
            let is_last = page.len() < PAGE;
            tasks.extend(page.into_iter().map(|record| HeldTask {
                cluster: record.key.splitn(4, '/').nth(3).unwrap_or_default().into(),
                // A damaged record names no namespace and is dropped. Verification finds its run.
                raw: ReplicationTaskInfo::from_wire(record.value.clone()).unwrap_or_default(),
                key: record.key,
                value: record.value,
            }));
            if is_last {
                break;
            }
        }
        let mut cache = self.cache.lock();
        if tasks.is_empty() && cache.writes == writes {
            cache.empty.insert(id, range);
        }
        Ok(tasks)
    }

    /// Deletes a task. Idempotent.
    pub(crate) async fn remove(&self, task: &HeldTask) -> Result<(), StoreError> {
        let deleted = self.store.record_delete(COLLECTION, &task.key, &task.value);
        ignore_conflict(deleted.await)
    }
}

fn ignore_conflict(outcome: Result<(), StoreError>) -> Result<(), StoreError> {
    match outcome {
        Err(StoreError::Conflict(_)) => Ok(()),
        outcome => outcome,
    }
}
