//! The last runs of a shard that clients deleted, or that expired before another cluster had their end.
//!
//! A tombstone rejects the late copies of its run, and lets this cluster send the deletion again to a
//! cluster that has missed it or has lost it in a restore. See docs/internals/deletions.md.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message;
use proto_ids::{
    FailoverVersion, NamespaceId, RunId, RunKey, ShardId, Timestamp, WorkflowId,
    timeouts::RECEIPT_LIFETIME,
};
use schema_store::{StoreError, queue::QueueStore};
use tokio::sync::MutexGuard;

use crate::{
    error::{ShardError, TxnError},
    shard::{Deletion, Shard, TombstonesRead},
    taken::Taken,
    txn::Txn,
};

/// How the names of the durable queues begin; the shard follows.
pub const TOMBSTONES: &str = "tombstones/";

/// Deletions that a shard remembers at least.
const KEPT: i64 = 10_000;
/// Deletions between two trims.
const TRIM_EVERY: i64 = 100;
/// Deletions that are repeated at once, and so share a commit.
const AT_ONCE: usize = 64;

#[derive(Message)]
struct Tombstone {
    #[prost(string, tag = "1")]
    namespace_id: String,
    #[prost(string, tag = "2")]
    workflow_id: String,
    #[prost(string, tag = "3")]
    run_id: String,
    /// The version of the deletion. Releases up to 0.6.0 stored that of the removal, or 0.
    #[prost(int64, tag = "4")]
    version: i64,
    /// Unset if no call to the run can be repeated.
    #[prost(message, optional, tag = "5")]
    taken: Option<Taken>,
    /// See [`Deletion::applied_under`].
    #[prost(int64, optional, tag = "6")]
    applied_under: Option<i64>,
}

impl Tombstone {
    fn into_deletion(self) -> (RunKey, FailoverVersion) {
        let key = RunKey::new(self.namespace_id, self.workflow_id, self.run_id);
        (key, self.version.into())
    }
}

fn queue_name(shard: ShardId) -> String {
    format!("{TOMBSTONES}{shard}")
}

/// The runs that a shard was about to delete. One may be there still, or again.
pub async fn tombstones(
    queues: &dyn QueueStore,
    shard: ShardId,
) -> Result<Vec<RunKey>, StoreError> {
    let all = read_all(queues, shard).await?;
    Ok(all.into_iter().map(|(key, _)| key).collect())
}

/// Returns each run with the failover version of its deletion.
async fn read_all(
    queues: &dyn QueueStore,
    shard: ShardId,
) -> Result<Vec<(RunKey, FailoverVersion)>, StoreError> {
    let rows = queues
        .queue_read(&queue_name(shard), 0, 2 * KEPT as usize)
        .await?;
    let read = rows
        .into_iter()
        .filter_map(|row| Tombstone::decode(row.data).ok());
    Ok(read.map(Tombstone::into_deletion).collect())
}

impl Shard {
    pub(crate) async fn store_tombstone(
        &self,
        key: &RunKey,
        version: FailoverVersion,
        taken: Option<Taken>,
    ) -> Result<(), ShardError> {
        let namespace = self.0.host.deps.registry.by_id(&key.namespace_id);
        let applied_under = namespace.map(|namespace| namespace.failover_version);
        // Repairs repeat deletions, whose tombstones would push others out.
        let is_stored = |it: Deletion| version <= it.version && applied_under <= it.applied_under;
        if taken.is_none() && self.deletion(key).await?.is_some_and(is_stored) {
            return Ok(());
        }
        let tombstone = Tombstone {
            namespace_id: key.namespace_id.to_string(),
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
            version: version.get(),
            taken,
            applied_under: applied_under.map(FailoverVersion::get),
        };
        let queues = &self.0.host.deps.store.queue;
        let name = queue_name(self.id());
        let data = Bytes::from(tombstone.encode_to_vec());
        let id = queues.queue_enqueue(&name, data).await?;
        if id > KEPT && id % TRIM_EVERY == 0 {
            queues.queue_delete(&name, 0, id - KEPT).await?;
        }
        Ok(())
    }

    /// The version of a run's deletion, if it is among the last ones. Asks the store each time.
    pub async fn deleted_under(&self, key: &RunKey) -> Result<Option<FailoverVersion>, ShardError> {
        Ok(self.deletion(key).await?.map(|deletion| deletion.version))
    }

    /// Like [`Self::deleted_under`], with the time at which this cluster applied the deletion.
    pub async fn deletion(&self, key: &RunKey) -> Result<Option<Deletion>, ShardError> {
        Ok(self.read_tombstones().await?.runs.get(key).copied())
    }

    /// Returns what each run of a workflow id has taken that was deleted since `since`. Reads the store.
    pub(crate) async fn deleted_since(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
        since: Timestamp,
    ) -> Result<Vec<(RunId, Taken)>, ShardError> {
        let read = self.read_tombstones().await?;
        let found = read.recent.iter().filter(|(key, taken)| {
            (&key.namespace_id, &key.workflow_id) == (namespace_id, workflow_id)
                && since.nanos() <= taken.time
        });
        Ok(Vec::from_iter(
            found.map(|(key, taken)| (key.run_id.clone(), taken.clone())),
        ))
    }

    /// Returns a deleted run that had the same workflow id as `key`, with the version of its deletion.
    pub async fn other_deleted_run(
        &self,
        key: &RunKey,
    ) -> Result<Option<(RunKey, FailoverVersion)>, ShardError> {
        let read = self.read_tombstones().await?;
        let others = read.runs.iter().filter(|(other, _)| {
            other.workflow_id == key.workflow_id
                && other.namespace_id == key.namespace_id
                && other.run_id != key.run_id
        });
        let newest = others.max_by_key(|(other, it)| (it.version, other.run_id.as_str()));
        Ok(newest.map(|(other, it)| (other.clone(), it.version)))
    }

    async fn read_tombstones(&self) -> Result<MutexGuard<'_, TombstonesRead>, ShardError> {
        let mut read = self.0.tombstones.lock().await;
        if read.runs.len() > 2 * KEPT as usize {
            *read = TombstonesRead::default();
        }
        let (queues, name) = (&self.0.host.deps.store.queue, queue_name(self.id()));
        for row in queues
            .queue_read(&name, read.last, 2 * KEPT as usize)
            .await?
        {
            read.last = row.id;
            if let Ok(mut found) = Tombstone::decode(row.data) {
                let taken = found.taken.take();
                let applied_under = found.applied_under.map(FailoverVersion::new);
                let (key, version) = found.into_deletion();
                read.recent.extend(taken.map(|taken| (key.clone(), taken)));
                let known = read.runs.entry(key).or_default();
                known.version = version.max(known.version);
                known.applied_under = applied_under.max(known.applied_under);
            }
        }
        let oldest = self.0.host.now().minus(RECEIPT_LIFETIME).nanos();
        read.recent.retain(|(_, taken)| oldest <= taken.time);
        Ok(read)
    }

    /// Sends the deletions of a namespace, or of all, to the other clusters again. Idempotent.
    ///
    /// A standby sends only those that were requested from it. The active cluster has the others.
    pub async fn repeat_deletions(
        &self,
        namespace_id: Option<&NamespaceId>,
    ) -> Result<(), ShardError> {
        let deps = &self.0.host.deps;
        let here = deps.clusters.current_name();
        let mut all = read_all(&*deps.store.queue, self.id()).await?;
        all.retain(|(key, version)| {
            let was_active = || {
                *version != FailoverVersion::default() && deps.clusters.cluster_of(*version) == here
            };
            let is_active = || {
                let namespace = deps.registry.by_id(&key.namespace_id);
                namespace.is_some_and(|namespace| namespace.is_active_in(&here))
            };
            namespace_id.is_none_or(|id| key.namespace_id == *id) && (was_active() || is_active())
        });
        let repeated = stream::iter(all).map(|(key, version)| self.repeat_deletion(key, version));
        repeated.buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Sends one deletion again. Does nothing if the run exists here again.
    pub async fn repeat_deletion(
        &self,
        key: RunKey,
        version: FailoverVersion,
    ) -> Result<(), ShardError> {
        let repeat = async |txn: &mut Txn| {
            if txn.namespace().is_replicated() && txn.peek(&key.run_id).await?.is_none() {
                txn.send_deletion(&key.run_id, version);
            }
            Ok(())
        };
        match self
            .replicate(&key.namespace_id, &key.workflow_id, repeat)
            .await
        {
            // A run that cannot be read is there.
            Ok(())
            | Err(TxnError::NamespaceNotFound(_) | TxnError::Decided(ShardError::Corrupt(_))) => {
                Ok(())
            }
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}
