//! Carries out what [`replication_ndc::deletion`] decides: on another cluster's deletion of a run, and
//! on another cluster's copy of a run that is deleted here.

use cluster_core::{EventBatch, MutableState, NonHistoryState, Task, TaskKind};
use cluster_shard::Txn;
use namespaces::{Clusters, Namespace};
use proto_ids::{ClusterName, FailoverVersion, FormatLevel, RunId, RunKey};
use proto_replication::meridian::replication::v1::Outcome;
use replication_ndc::deletion::{
    Active, Extent, LocalCopy, OnCopy, OnDeletion, Peers, View, is_always_accepted, on_copy,
    on_deletion,
};
use tonic::Status;

use super::{
    absorb::take_non_history,
    context::{Applier, ApplyTarget},
    error::ApplyError,
    status,
};
use crate::resend::resend_last_batch;

/// The namespace as the receiver of a message from `source` sees it.
pub(crate) fn view(clusters: &Clusters, namespace: &Namespace, source: &ClusterName) -> View {
    View {
        version: namespace.failover_version,
        // The source of an import is this cluster.
        active: if namespace.is_active_in(source) {
            Active::Source
        } else if namespace.is_active_in(&clusters.current_name()) {
            Active::Here
        } else {
            Active::Third
        },
        peers: match clusters.all_meridian_at(namespace, FormatLevel::V7) {
            true => Peers::Current,
            false => Peers::Older,
        },
    }
}

pub(super) fn extent(run: &MutableState) -> Extent {
    let last = run.versions.current().last().unwrap_or_default();
    Extent {
        last: (last.version, last.event_id),
        kept: run.execution_info.kept_version,
    }
}

impl Applier {
    /// Applies a deletion whose task has the version `sent`.
    pub(super) async fn delete(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        sent: FailoverVersion,
    ) -> Result<Outcome, Status> {
        let version = self.deletion_version(at, sent);
        let decide = async |txn: &mut Txn| self.decide_deletion(txn, at, key, version).await;
        let decided = (at.shard).replicate(&key.namespace_id, &key.workflow_id, decide);
        match decided.await.map_err(|error| status::txn(error, key))? {
            OnDeletion::Remove { may_be_kept } => {
                let removal = may_be_kept.then(|| at.shard.begin_removal());
                let deleted = at.shard.delete_run_for_good(key, version).await;
                deleted.map_err(status::shard)?;
                if let Some(removal) = removal {
                    // The active cluster's stored verification result may still count this copy.
                    removal.finish_with_loss();
                }
                Ok(Outcome::Applied)
            }
            OnDeletion::Remember => {
                Box::pin(self.follow_vacancy(at, key)).await?;
                Ok(Outcome::Applied)
            }
            OnDeletion::TakeOver => Ok(Outcome::Applied),
            OnDeletion::Skip | OnDeletion::Resend | OnDeletion::KeepAndResend => {
                Ok(Outcome::Skipped)
            }
        }
    }

    /// A Temporal cluster's deletion may have no version. It then gets the last one under which its
    /// source was active.
    fn deletion_version(&self, at: &ApplyTarget, sent: FailoverVersion) -> FailoverVersion {
        if sent != FailoverVersion::default() {
            return sent;
        }
        if at.namespace.is_active_in(&at.source) {
            return at.namespace.failover_version;
        }
        let clusters = &self.deps().clusters;
        let history = at.namespace.failover_history.iter().rev();
        let mut versions = history.map(|(_, version)| *version);
        let initial = (clusters.get(&at.source)).map(|it| it.initial_failover_version.into());
        versions
            .find(|version| clusters.cluster_of(*version) == at.source)
            .or(initial.filter(|initial| *initial < at.namespace.failover_version))
            .unwrap_or(sent)
    }

    /// Decides under the run's lock, and stores or stages everything but a removal.
    async fn decide_deletion(
        &self,
        txn: &mut Txn,
        at: &ApplyTarget,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<OnDeletion, ApplyError> {
        let view = view(&self.deps().clusters, txn.namespace(), &at.source);
        let is_half_removed = txn.is_half_removed(key).await?;
        let copy = txn.peek(&key.run_id).await?.map(|run| LocalCopy {
            version: run.copy_version(),
            is_executing: run.is_running() && !run.execution_info.zombie,
            is_half_removed,
        });
        let decision = on_deletion(version, copy, view);
        match decision {
            OnDeletion::Skip | OnDeletion::Remove { .. } => {}
            OnDeletion::Remember => {
                txn.remember_deletion(key, version).await?;
                txn.log_deletion_of_missing(&key.run_id);
            }
            OnDeletion::TakeOver => {
                // The tombstone shows the task that the deletion was confirmed.
                txn.remember_deletion(key, version).await?;
                let task = Task {
                    version,
                    fire_at: None,
                    kind: TaskKind::DeleteExecution,
                };
                txn.add_tasks(&key.run_id, vec![task])?;
            }
            OnDeletion::Resend => resend(txn, &key.run_id).await?,
            OnDeletion::KeepAndResend => {
                let kept = NonHistoryState {
                    kept_version: view.version,
                    ..NonHistoryState::default()
                };
                take_non_history(txn, &key.run_id, kept).await?;
                resend(txn, &key.run_id).await?;
            }
        }
        Ok(decision)
    }

    /// Decides on the source's copy of a run.
    pub(super) async fn decide_copy(
        &self,
        txn: &mut Txn,
        at: &ApplyTarget,
        key: &RunKey,
        copy: Extent,
    ) -> Result<OnCopy, ApplyError> {
        if txn.peek(&key.run_id).await?.is_some() {
            return Ok(OnCopy::Accept);
        }
        let mut view = view(&self.deps().clusters, txn.namespace(), &at.source);
        if is_always_accepted(copy.version(), view) {
            return Ok(OnCopy::Accept);
        }
        let deletion = at.shard.deletion(key).await?;
        // An older release's tombstone can cover events that were written after the deletion.
        if deletion.is_some_and(|deletion| deletion.applied_under.is_none()) {
            view.peers = Peers::Older;
        }
        Ok(on_copy(copy, deletion.map(|it| it.version), view))
    }

    /// Returns the deletion that covers a standby's copy, before any work is spent on its task. The
    /// transaction that would create the run has to decide again.
    pub(super) async fn covering_deletion(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<Option<FailoverVersion>, Status> {
        // The decision on the active cluster's copy needs its kept version.
        if at.namespace.is_active_in(&at.source) {
            return Ok(None);
        }
        let copy = Extent::of_version(version);
        let decide = async |txn: &mut Txn| self.decide_copy(txn, at, key, copy).await;
        let decided = Box::pin((at.shard).replicate(&key.namespace_id, &key.workflow_id, decide));
        match decided.await.map_err(|error| status::txn(error, key))? {
            OnCopy::Refuse(deletion) => Ok(Some(deletion)),
            OnCopy::Accept | OnCopy::AcceptAndResend => Ok(None),
        }
    }

    /// Drops the events of a deleted run, and sends its deletion again.
    pub(super) async fn refuse_copy(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        deletion: FailoverVersion,
        batches: &[EventBatch],
    ) -> Result<(), Status> {
        Box::pin(self.record_discarded(at, key, batches)).await?;
        // A restored database may have forgotten that the run came back.
        if at.namespace.is_held_since_restore() {
            return Ok(());
        }
        let repeated = at.shard.repeat_deletion(key.clone(), deletion).await;
        repeated.map_err(status::shard)
    }
}

/// Stages the tasks that send the run's last event and its activities. A receiver fetches the
/// earlier events.
pub(super) async fn resend(txn: &mut Txn, run_id: &RunId) -> Result<(), ApplyError> {
    let tasks = |run: &MutableState| {
        let last_batch = resend_last_batch(run).into_iter();
        last_batch.chain(run.resend_activities()).collect()
    };
    if txn.namespace().is_replicated()
        && let Some(tasks) = txn.peek(run_id).await?.map(tasks)
    {
        txn.add_tasks(run_id, tasks)?;
    }
    Ok(())
}
