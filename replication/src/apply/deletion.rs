//! Applies another cluster's deletion of a run.
//!
//! A deletion is acknowledged before it is carried out, so it may arrive after a failover. The active
//! cluster then decides: it either deletes the run in all clusters, or keeps it and resends it to the
//! clusters that have already deleted their copy.

use std::{collections::BTreeSet, time::Duration};

use cluster_core::{MutableState, Task, TaskKind};
use cluster_shard::{ReadError, Txn};
use namespaces::Namespace;
use proto_ids::{
    ClusterName, FailoverVersion, RunKey,
    mutant::{self, Mutant},
};
use proto_messages::{
    Wire,
    temporal::{
        api::common::v1::WorkflowExecution,
        server::api::{
            enums::v1::TaskType,
            persistence::v1::{ReplicationTaskInfo, WorkflowMutableState},
        },
    },
};
use proto_replication::{
    meridian::replication::v1::Outcome,
    temporal::server::api::adminservice::v1::{
        AddTasksRequest, DescribeMutableStateRequest, DescribeMutableStateResponse,
        add_tasks_request,
    },
};
use replication_ndc::runs::survives_deletion;
use replication_peer::{dlq::CATEGORY, remotes::request, tally::is_passing, wire};
use tonic::{Code, Status};

use super::{
    context::{Applier, ApplyTarget},
    error::ApplyError,
    pointer, status,
};
use crate::resend::resend_last_batch;

/// How long a task waits for another cluster to describe a run, or to agree to resend it.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether another cluster has a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerCopy {
    Present,
    Missing,
}

impl Applier {
    /// Applies a deletion that the source made under `version`.
    pub(super) async fn delete(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        version: FailoverVersion,
    ) -> Result<Outcome, Status> {
        if at
            .namespace
            .is_active_in(&self.deps().clusters.current_name())
        {
            return Box::pin(decide_deletion(at, key, version)).await;
        }
        let has_copy = !matches!(at.shard.read(key, |_| ()).await, Err(ReadError::NotFound));
        if !has_copy {
            Box::pin(self.follow_vacancy(at, key)).await?;
        }
        if !is_late(at, version) {
            let deleted = at.shard.delete_run_for_good(key).await;
            return deleted.map(|()| Outcome::Applied).map_err(status::shard);
        }
        if has_copy {
            Box::pin(self.forward_deletion(at, key)).await?;
        }
        let removal = has_copy.then(|| at.shard.begin_removal());
        let deleted = at.shard.delete_run_for_good(key).await;
        deleted.map_err(status::shard)?;
        if let Some(removal) = removal {
            // The active cluster's stored verification result may still count this copy.
            removal.finish_with_loss();
        }
        // Also without a copy: an earlier attempt may have deleted it, and have died before it asked.
        Box::pin(self.fetch_if_kept(at, key)).await?;
        Ok(Outcome::Applied)
    }

    /// Asks the active cluster to resend a run that a late deletion has removed here, if it has kept
    /// the run. Its own resend may have arrived before that deletion.
    ///
    /// Fails while the active cluster does not respond. Only the unacknowledged deletion records that
    /// this cluster may be missing the run.
    pub(super) async fn fetch_if_kept(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let active = &at.namespace.active_cluster;
        if *active == self.deps().clusters.current_name() || mutant::is(Mutant::KeptRunNotResent) {
            return Ok(());
        }
        let resend = self.request_resend(at, active, key);
        self.ask_about(active, key, resend).await.map(drop)
    }

    /// Settles a run that this cluster has deleted, and that a standby still sends. Fetches the run if
    /// the active cluster has it, and otherwise sends the deletion again.
    ///
    /// Either leaves a stored task. It is not enough that the active cluster has no copy now, because
    /// the source may become active again and deliver the run to the other clusters.
    pub(super) async fn fetch_or_delete_again(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
    ) -> Result<(), Status> {
        // These repairs would hide the mutants from the checkers.
        if mutant::is(Mutant::KeptRunNotResent) || mutant::is(Mutant::EarlyDeletionForgotten) {
            return Ok(());
        }
        let active = &at.namespace.active_cluster;
        if *active != self.deps().clusters.current_name() {
            let resend = self.request_resend(at, active, key);
            if self.ask_about(active, key, resend).await? != Some(PeerCopy::Missing) {
                return Ok(());
            }
        }
        // The task does not show how far the source has continued the run since it sent the task.
        let describe = self.describe_run(at, &at.source, key);
        let described = self.ask_about(&at.source, key, describe).await?.flatten();
        let state = described.and_then(|described| described.database_mutable_state);
        let Some(version) = state.as_ref().and_then(last_version) else {
            return Ok(());
        };
        let deleted_under = at.shard.deleted_under(&key.run_id).await;
        if deleted_under.map_err(status::shard)? < Some(version.into()) {
            return Ok(());
        }
        // A restored database may have forgotten that the run came back.
        let is_trusted = |namespace: &Namespace| !namespace.is_held_since_restore();
        let repeated = at.shard.repeat_deletion_if(key, is_trusted).await;
        repeated.map_err(status::shard)
    }

    /// Limits a call about a deleted run to another cluster. Fails if the puller should retry, and
    /// returns `None` if a retry would fail too, so that the task would never be applied.
    async fn ask_about<T>(
        &self,
        cluster: &ClusterName,
        key: &RunKey,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Option<T>, Status> {
        let response = tokio::time::timeout(PEER_TIMEOUT, call)
            .await
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("the call timed out")));
        match response {
            Ok(response) => Ok(Some(response)),
            Err(error) if is_passing(&error) && self.deps().clusters.get(cluster).is_some() => {
                Err(Status::unavailable(format!(
                    "cannot ask cluster {cluster} whether it keeps the deleted run {key}: {}",
                    error.message()
                )))
            }
            Err(error) => {
                tracing::warn!(run = %key, remote_cluster = %cluster, %error,
                    "the cluster is not registered, or refuses a call about a deleted run; the clusters may differ until the next comparison");
                Ok(None)
            }
        }
    }

    /// Sends the deletion to the other clusters if the active cluster does not have the run, and so
    /// cannot decide. While this cluster was active, it may have sent its copy back to the source.
    ///
    /// Fails while the active cluster does not respond, so that the puller retries. The deletion
    /// cannot be forwarded later, because forwarding needs the local copy.
    async fn forward_deletion(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let active = &at.namespace.active_cluster;
        let is_missing = async { Ok(self.describe_run(at, active, key).await?.is_none()) };
        if self.ask_about(active, key, is_missing).await? != Some(true) {
            return Ok(());
        }
        let forward = async |txn: &mut Txn| {
            if txn.peek(&key.run_id).await?.is_some() {
                let task = Task {
                    version: txn.namespace().failover_version,
                    fire_at: None,
                    kind: TaskKind::ReplicateDelete,
                };
                txn.add_tasks(&key.run_id, vec![task])?;
            }
            Ok::<_, ApplyError>(())
        };
        let forwarded = (at.shard).replicate(&key.namespace_id, &key.workflow_id, forward);
        forwarded.await.map_err(|error| status::txn(error, key))
    }

    /// Returns `None` if `cluster` does not have the run. An empty run id asks for the current run.
    pub(super) async fn describe_run(
        &self,
        at: &ApplyTarget,
        cluster: &ClusterName,
        key: &RunKey,
    ) -> Result<Option<DescribeMutableStateResponse>, Status> {
        let describe = request(DescribeMutableStateRequest {
            namespace: at.namespace.name.to_string(),
            execution: Some(WorkflowExecution {
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
            }),
            skip_force_reload: true,
            ..Default::default()
        });
        let mut admin = self.deps().remotes.admin(cluster)?;
        match admin.describe_mutable_state(describe).await {
            Ok(described) => Ok(Some(described.into_inner())),
            Err(error) if error.code() == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Asks `cluster` to resend a run and its activities if it still has the run.
    pub(super) async fn request_resend(
        &self,
        at: &ApplyTarget,
        cluster: &ClusterName,
        key: &RunKey,
    ) -> Result<PeerCopy, Status> {
        let remotes = &self.deps().remotes;
        let Some(described) = self.describe_run(at, cluster, key).await? else {
            return Ok(PeerCopy::Missing);
        };
        // A Temporal cluster applies every deletion, and does not forward it.
        if remotes.is_temporal(cluster, &key.namespace_id).await {
            return Ok(PeerCopy::Present);
        }
        let state = described.database_mutable_state.unwrap_or_default();
        let resend = request(AddTasksRequest {
            shard_id: described.shard_id.parse().unwrap_or_default(),
            tasks: raw_resend_tasks(key, &state),
        });
        remotes.admin(cluster)?.add_tasks(resend).await?;
        Ok(PeerCopy::Present)
    }
}

/// Whether a failover has followed the deletion, so that the active cluster may have the run.
fn is_late(at: &ApplyTarget, version: FailoverVersion) -> bool {
    // A Temporal cluster's deletion may have no version.
    let may_have_version = version != FailoverVersion::default() || 2 < at.namespace.clusters.len();
    // Even if the source is active again, this cluster may have been active in between. It may then
    // have sent the run back to the source, or to a third cluster that had applied the deletion.
    let predates_failover = may_have_version && version < at.namespace.failover_version;
    predates_failover || !at.namespace.is_active_in(&at.source)
}

/// Decides on another cluster's deletion in the active cluster.
async fn decide_deletion(
    at: &ApplyTarget,
    key: &RunKey,
    version: FailoverVersion,
) -> Result<Outcome, Status> {
    if matches!(at.shard.read(key, |_| ()).await, Err(ReadError::NotFound)) {
        // The other clusters may all delete the run before its writer's events arrive here. The
        // tombstone has the deletion's version, so that a later version can still continue the run.
        // It comes first, so that the transaction below finds a run that arrives in between.
        let remembered = at.shard.remember_early_deletion(key, version).await;
        remembered.map_err(status::shard)?;
    }
    let take_over = async |txn: &mut Txn| take_over_deletion(txn, key).await;
    let taken = at
        .shard
        .replicate(&key.namespace_id, &key.workflow_id, take_over);
    taken.await.map_err(|error| status::txn(error, key))
}

/// Makes the deletion this cluster's own, which notifies the run's parent first, or resends the run.
async fn take_over_deletion(txn: &mut Txn, key: &RunKey) -> Result<Outcome, ApplyError> {
    let active_since = txn.namespace().failover_version;
    let is_replicated = txn.namespace().is_replicated();
    let Some(run) = txn.peek(&key.run_id).await? else {
        return Ok(Outcome::Skipped);
    };
    if survives_deletion(
        &pointer::facts(run),
        run.execution_info.zombie,
        active_since,
    ) {
        if is_replicated && !mutant::is(Mutant::KeptRunNotResent) {
            let tasks = resend_tasks(run);
            txn.add_tasks(&key.run_id, tasks)?;
        }
        return Ok(Outcome::Skipped);
    }
    let task = Task {
        version: active_since,
        fire_at: None,
        kind: TaskKind::DeleteExecution,
    };
    txn.add_tasks(&key.run_id, vec![task])?;
    Ok(Outcome::Applied)
}

/// Resends a deleted run that a later version has brought back to the active cluster. The deletion
/// may still be in flight, and then removes the other copies, including that of the later writer.
pub(super) async fn resend_revived(
    txn: &mut Txn,
    key: &RunKey,
    here: &ClusterName,
) -> Result<(), ApplyError> {
    if txn.namespace().is_active_in(here)
        && let Some(run) = txn.peek(&key.run_id).await?
    {
        let tasks = resend_tasks(run);
        txn.add_tasks(&key.run_id, tasks)?;
    }
    Ok(())
}

/// Tasks that send the run's last event and its activities. A receiver fetches the earlier events.
fn resend_tasks(run: &MutableState) -> Vec<Task> {
    resend_last_batch(run)
        .into_iter()
        .chain(run.resend_activities())
        .collect()
}

/// The version of the last event on the current branch of another cluster's run.
fn last_version(state: &WorkflowMutableState) -> Option<i64> {
    let branches = state.execution_info.as_ref()?.version_histories.as_ref()?;
    let current = usize::try_from(branches.current_version_history_index).ok()?;
    Some(branches.histories.get(current)?.items.last()?.version)
}

/// [`resend_tasks`] for a run of another cluster, in the form that its AddTasks call takes.
fn raw_resend_tasks(key: &RunKey, state: &WorkflowMutableState) -> Vec<add_tasks_request::Task> {
    let of_type = |task_type: TaskType| ReplicationTaskInfo {
        namespace_id: key.namespace_id.to_string(),
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
        task_type: task_type.into(),
        version: last_version(state).unwrap_or_default(),
        ..Default::default()
    };
    let last_event = ReplicationTaskInfo {
        first_event_id: state.next_event_id.saturating_sub(1),
        next_event_id: state.next_event_id,
        ..of_type(TaskType::ReplicationHistory)
    };
    let activities: BTreeSet<i64> = state.activity_infos.keys().copied().collect();
    let activities = activities.into_iter().map(|id| ReplicationTaskInfo {
        scheduled_event_id: id,
        ..of_type(TaskType::ReplicationSyncActivity)
    });
    let encode = |task: ReplicationTaskInfo| add_tasks_request::Task {
        category_id: CATEGORY,
        blob: Some(wire::blob(task.to_wire())),
    };
    [last_event]
        .into_iter()
        .chain(activities)
        .map(encode)
        .collect()
}
