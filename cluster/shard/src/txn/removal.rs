//! Removes a run from this cluster, and announces its deletion to the others.
//!
//! Each step compares the deletion's version with the run's under the lock, because a later active
//! cluster's events can arrive at any time after the caller has decided.

use cluster_core::{Durability, MutableState};
use namespaces::Namespace;
use proto_ids::{FailoverVersion, RunId, RunKey};

use super::Txn;
use crate::{
    error::{ShardError, TxnError},
    record,
    shard::Shard,
    taken::Taken,
};

/// A stored replication task that deletes a run which still exists in this cluster.
#[derive(Clone, Copy, Debug)]
pub struct Announcement {
    version: FailoverVersion,
    /// The version of the run's row that was committed with the task.
    row_version: i64,
}

/// Whether a cluster has continued or kept the run after a deletion with this version. That takes a
/// failover: a restored or migrated run can have events of versions that its namespace never had.
fn is_later(run: &MutableState, namespace: &Namespace, deletion: FailoverVersion) -> bool {
    deletion < run.copy_version() && deletion < namespace.failover_version && namespace.is_global
}

impl Shard {
    /// Removes this cluster's copy of a run, and leaves no tombstone. Allowed on a standby. Succeeds
    /// if the run does not exist.
    pub async fn delete_run(&self, key: &RunKey) -> Result<(), ShardError> {
        self.with_run_locked(key, async |txn| txn.erase(key).await)
            .await
    }

    /// Stores a tombstone and removes the run, unless it is later than the deletion's `version`.
    pub async fn delete_run_for_good(
        &self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<(), ShardError> {
        self.with_run_locked(key, async |txn| txn.remove(key, version, None).await)
            .await
    }

    /// Whether a cluster has continued or kept the run after a deletion with this version.
    pub async fn is_later_than(
        &self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<bool, ShardError> {
        self.with_run_locked(key, async |txn| txn.is_later_than(key, version).await)
            .await
    }

    /// Stores the task that deletes a run in the other clusters. Returns `None` if the run does not
    /// exist or is later than the deletion, or if its namespace is not replicated.
    ///
    /// The tombstone comes first. After a crash and a failover, it is this cluster's only sign that
    /// the others may have deleted the run, and that none of them will send the deletion back.
    pub async fn announce_deletion(
        &self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<Option<Announcement>, TxnError<ShardError>> {
        let announce = async |txn: &mut Txn| {
            if !txn.namespace().is_replicated()
                || txn.peek(&key.run_id).await?.is_none()
                || txn.is_later_than(key, version).await?
            {
                return Ok(None);
            }
            let slot = txn.slot(&key.run_id)?;
            let announcement = Announcement {
                version: version.max(slot.mutable_state.copy_version()),
                row_version: slot.row + 1,
            };
            txn.remember_deletion(key, announcement.version).await?;
            txn.send_deletion(&key.run_id, announcement.version);
            Ok(Some(announcement))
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
        let Announcement {
            version,
            row_version,
        } = announcement;
        let remove = async |txn: &mut Txn| txn.remove(key, version, Some(row_version)).await;
        self.with_run_locked(key, remove).await
    }

    async fn with_run_locked<T>(
        &self,
        key: &RunKey,
        f: impl AsyncFnOnce(&mut Txn) -> Result<T, ShardError>,
    ) -> Result<T, ShardError> {
        match self.replicate(&key.namespace_id, &key.workflow_id, f).await {
            Ok(result) => Ok(result),
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}

impl Txn {
    /// Stores a run's tombstone now, whether or not the transaction commits.
    pub async fn remember_deletion(
        &mut self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<(), ShardError> {
        let shard = self.shard().clone();
        let run = self.peek(&key.run_id).await?;
        let taken = run.and_then(|run| Taken::by(run, shard.0.host.now()));
        shard.store_tombstone(key, version, taken).await
    }

    /// Stages a deletion in the change log for a run that this cluster does not have.
    ///
    /// A standby that lags can receive only the deletion of a short run, which the backup has stored.
    /// If the standby takes over before the backup has the removal, only this entry can supply it.
    pub fn log_deletion_of_missing(&mut self, run_id: &RunId) {
        debug_assert!(self.locked.loaded(run_id).is_none());
        if self.namespace().backup().is_some() {
            let staged = self.stage(run_id);
            staged.delete = true;
            staged.durability = Durability::Durable;
        }
    }

    /// Whether a removal has erased events of the run, and was interrupted before it removed the run.
    pub async fn is_half_removed(&mut self, key: &RunKey) -> Result<bool, ShardError> {
        let shard = self.shard().clone();
        // Without a tombstone, missing events are damage.
        if self.peek(&key.run_id).await?.is_none() || shard.deleted_under(key).await?.is_none() {
            return Ok(false);
        }
        self.earlier_writes().await?;
        let store = &shard.0.host.deps.store.history;
        for history in &self.slot(&key.run_id)?.mutable_state.versions.histories {
            let branch = &history.branch;
            let stored = store.history_branches(shard.id(), &branch.tree_id).await?;
            if !stored.iter().any(|it| it.branch_id == branch.branch_id) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn is_later_than(
        &mut self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<bool, ShardError> {
        let namespace = self.namespace().clone();
        let run = self.peek(&key.run_id).await?;
        Ok(run.is_some_and(|run| is_later(run, &namespace, version)))
    }

    /// `announced_with` is the version of the run's row that was committed with the announcement.
    async fn remove(
        &mut self,
        key: &RunKey,
        version: FailoverVersion,
        announced_with: Option<i64>,
    ) -> Result<(), ShardError> {
        let is_global = self.namespace().is_global;
        if self.peek(&key.run_id).await?.is_none() {
            return match is_global {
                true => self.remember_deletion(key, version).await,
                false => Ok(()),
            };
        }
        if self.is_later_than(key, version).await? {
            return self.finish_interrupted_removal(key, version).await;
        }
        let slot = self.slot(&key.run_id)?;
        // A write after the announcement, such as a client's retry, makes a standby fetch the run again.
        let is_announcement_outdated = announced_with.is_some_and(|row| row != slot.row);
        // A local namespace needs a tombstone only for a deletion through a gateway, which has left
        // a receipt.
        let has_receipts = !slot.mutable_state.execution_info.receipts.is_empty();
        if announced_with.is_none() && (is_global || has_receipts) {
            self.remember_deletion(key, version).await?;
        }
        self.erase(key).await?;
        if is_announcement_outdated {
            self.send_deletion(&key.run_id, version);
        }
        Ok(())
    }

    /// A run that has received later events after an interrupted removal is missing its earlier ones.
    /// It is removed, and the repeated deletion makes the later writer resend it whole.
    async fn finish_interrupted_removal(
        &mut self,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<(), ShardError> {
        let clusters = self.shard().0.host.deps.clusters.clone();
        let writer = clusters.cluster_of(self.slot(&key.run_id)?.mutable_state.copy_version());
        // No other cluster may have this cluster's own events yet. The scrub reports the run.
        if writer == clusters.current_name() || !self.is_half_removed(key).await? {
            return Ok(());
        }
        self.erase(key).await?;
        self.send_deletion(&key.run_id, version);
        Ok(())
    }

    /// Deletes the branches, and stages the run's removal. In this order, a crash leaves the run, and
    /// with it the reason to come again.
    ///
    /// Both happen under the lock, because the store keeps shared events only for the branches that
    /// it has. A reset has stored its branch before, or finds the run gone.
    async fn erase(&mut self, key: &RunKey) -> Result<(), ShardError> {
        let Some(run) = self.peek(&key.run_id).await? else {
            return Ok(());
        };
        let branches = run.versions.histories.clone();
        self.earlier_writes().await?;
        let shard = self.shard().clone();
        let host = &shard.0.host;
        for history in &branches {
            let branch = record::branch_record(shard.id(), &history.branch);
            shard.0.event_cache.forget(host, &branch.branch_id);
            host.deps.store.history.history_delete(&branch).await?;
        }
        self.delete(&key.run_id)
    }
}
