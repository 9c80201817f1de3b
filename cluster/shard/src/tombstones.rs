//! The last runs of a shard that clients deleted, or that expired before another cluster had their end. A cluster that is restored from a backup, or whose changes were given up,
//! may have them still, and would go on with them after a failover. No comparison can find them, since the active cluster
//! may lack a run for worse reasons; so such a cluster is told of the deletions again. They also keep late events of a cluster
//! that has lost its role from bringing a run back.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use namespaces::Namespace;
use prost::Message;
use proto_ids::{
    FailoverVersion, NamespaceId, RunId, RunKey, ShardId, Timestamp, WorkflowId,
    mutant::{self, Mutant},
    timeouts::RECEIPT_LIFETIME,
};
use schema_store::{StoreError, queue::QueueStore};
use tokio::sync::MutexGuard;

use crate::{
    error::{ReadError, ShardError, TxnError},
    shard::{Shard, TombstonesRead},
    taken::Taken,
    txn::{Announcement, Txn},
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
    /// The namespace's failover version at the time; 0 in those of earlier releases.
    #[prost(int64, tag = "4")]
    version: i64,
    /// Unset if no call to the run can be repeated.
    #[prost(message, optional, tag = "5")]
    taken: Option<Taken>,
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
    /// [`Self::delete_run`] for a run that has to go in all clusters: it leaves a tombstone first.
    pub async fn delete_run_for_good(&self, key: &RunKey) -> Result<(), ShardError> {
        self.remove_with_tombstone(key, None).await
    }

    /// Stores the task that deletes a run in the other clusters. Returns `None` if the run does not
    /// exist, or its namespace is not replicated.
    ///
    /// The tombstone comes first. After a crash and a failover, it is this cluster's only sign that
    /// the others may have deleted the run, and that none of them will send the deletion back.
    pub async fn announce_deletion(
        &self,
        key: &RunKey,
    ) -> Result<Option<Announcement>, TxnError<ShardError>> {
        let namespace = self.0.host.deps.registry.by_id(&key.namespace_id);
        if let Some(namespace) = namespace.filter(|namespace| namespace.is_replicated()) {
            let now = self.0.host.now();
            let taken = match self.read(key, |run| Taken::by(run, now)).await {
                Ok(taken) => taken,
                Err(ReadError::NotFound) => return Ok(None),
                Err(ReadError::Shard(error)) => return Err(TxnError::Shard(error)),
            };
            let stored = self.store_tombstone(key, namespace.failover_version, taken);
            stored.await.map_err(TxnError::Shard)?;
        }
        let announce = async |txn: &mut Txn| {
            if !txn.namespace().is_replicated() || txn.peek(&key.run_id).await?.is_none() {
                return Ok(None);
            }
            txn.announce_deletion(&key.run_id).map(Some)
        };
        self.replicate(&key.namespace_id, &key.workflow_id, announce)
            .await
    }

    /// Like [`Self::delete_run_for_good`], and ensures that the run's last replication task is its
    /// deletion.
    pub async fn delete_announced(
        &self,
        key: &RunKey,
        announcement: Announcement,
    ) -> Result<(), ShardError> {
        self.remove_with_tombstone(key, Some(announcement)).await
    }

    async fn remove_with_tombstone(
        &self,
        key: &RunKey,
        announcement: Option<Announcement>,
    ) -> Result<(), ShardError> {
        let namespace = self.0.host.deps.registry.by_id(&key.namespace_id);
        let namespace = namespace.filter(|namespace| namespace.is_global);
        let version = namespace.map(|namespace| namespace.failover_version);
        let now = self.0.host.now();
        let read = self.read(key, |run| {
            (Taken::by(run, now), run.execution_info.receipts.is_empty())
        });
        match (read.await, version) {
            // A local namespace needs a tombstone only for a deletion through a gateway, which has
            // left a receipt.
            (Ok((_, true)), None) => {}
            // The announcement has stored it, and no failover has followed.
            (Ok(_), Some(version))
                if announcement.is_some()
                    && Some(version) <= self.deleted_under(&key.run_id).await? => {}
            (Ok((taken, _)), version) => {
                self.store_tombstone(key, version.unwrap_or_default(), taken)
                    .await?;
            }
            (Err(ReadError::NotFound), None) => return Ok(()),
            (Err(ReadError::NotFound), Some(version)) => {
                if !self.remember_early_deletion(key, version).await? {
                    return Ok(());
                }
            }
            (Err(ReadError::Shard(error)), _) => return Err(error),
        }
        self.remove_run(key, announcement).await
    }

    /// Stores a tombstone for a run that is missing but may yet arrive: in a backfill, or on the
    /// stream of a third cluster. It rejects that run's late events up to `version`.
    ///
    /// Returns whether it stored one. The run may then have arrived just before it.
    pub async fn remember_early_deletion(
        &self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<bool, ShardError> {
        let namespace = self.0.host.deps.registry.by_id(&key.namespace_id);
        let may_arrive = namespace.is_some_and(|n| n.is_partial() || 2 < n.clusters.len());
        if !may_arrive || mutant::is(Mutant::EarlyDeletionForgotten) {
            return Ok(false);
        }
        // Repairs repeat deletions, whose copies would push other tombstones out.
        if Some(version) <= self.deleted_under(&key.run_id).await? {
            return Ok(false);
        }
        self.store_tombstone(key, version, None).await?;
        Ok(true)
    }

    async fn store_tombstone(
        &self,
        key: &RunKey,
        version: FailoverVersion,
        taken: Option<Taken>,
    ) -> Result<(), ShardError> {
        let tombstone = Tombstone {
            namespace_id: key.namespace_id.to_string(),
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
            version: version.get(),
            taken,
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

    /// The failover version under which a run was deleted for good, if it is among the last ones. Asks the store each time.
    pub async fn deleted_under(
        &self,
        run_id: &RunId,
    ) -> Result<Option<FailoverVersion>, ShardError> {
        let read = self.read_tombstones().await?;
        Ok(read.runs.get(run_id).map(|(_, version)| *version))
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
        let others = read.runs.values().filter(|(other, _)| {
            other.workflow_id == key.workflow_id
                && other.namespace_id == key.namespace_id
                && other.run_id != key.run_id
        });
        let newest = others.max_by_key(|(other, version)| (*version, other.run_id.as_str()));
        Ok(newest.cloned())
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
                let (key, version) = found.into_deletion();
                read.recent.extend(taken.map(|taken| (key.clone(), taken)));
                read.runs.insert(key.run_id.clone(), (key, version));
            }
        }
        let oldest = self.0.host.now().minus(RECEIPT_LIFETIME).nanos();
        read.recent.retain(|(_, taken)| oldest <= taken.time);
        Ok(read)
    }

    /// Tells other clusters again of the deletions in a namespace, or in all, as far as they are active here. Idempotent.
    pub async fn repeat_deletions(
        &self,
        namespace_id: Option<&NamespaceId>,
    ) -> Result<(), ShardError> {
        let mut all = read_all(&*self.0.host.deps.store.queue, self.id()).await?;
        all.retain(|(key, _)| namespace_id.is_none_or(|id| key.namespace_id == *id));
        let repeated = stream::iter(all).map(|(key, version)| self.repeat_deletion(key, version));
        repeated.buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Sends the deletion of one run again, which this cluster applied under `version`. Does nothing
    /// if the run exists here again.
    pub async fn repeat_deletion(
        &self,
        key: RunKey,
        version: FailoverVersion,
    ) -> Result<(), ShardError> {
        let clusters = &self.0.host.deps.clusters;
        let here = clusters.current_name();
        // A standby repeats the deletions that it made while active. The active cluster decides on them.
        let was_active =
            version != FailoverVersion::default() && clusters.cluster_of(version) == here;
        let is_ours = |namespace: &Namespace| was_active || namespace.is_active_in(&here);
        self.repeat_deletion_if(&key, is_ours).await
    }

    /// Like [`Self::repeat_deletion`], but in any role and for any cluster's deletion.
    pub async fn repeat_deletion_if(
        &self,
        key: &RunKey,
        is_wanted: impl Fn(&Namespace) -> bool,
    ) -> Result<(), ShardError> {
        let repeat = async |txn: &mut Txn| {
            let is_sent = txn.namespace().is_replicated() && is_wanted(txn.namespace());
            if is_sent && txn.peek(&key.run_id).await?.is_none() {
                txn.repeat_deletion(&key.run_id);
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
