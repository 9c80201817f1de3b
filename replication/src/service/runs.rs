//! Single runs, for tools and peers: look at one, send one again, make its tasks again, put tasks into a
//! shard's queue.

use cluster_core::{
    MutableState, NoSnapshot, Task, TaskKind, VersionItem, component::activity::ActivityInfo,
};
use cluster_shard::{DlqEntry, QueuedTask, ShardError, TaskDlq, Txn, TxnError};
use proto_ids::{RunId, RunKey, TaskId};
use proto_messages::temporal::server::api::{
    enums::v1::TaskType, persistence::v1::ReplicationTaskInfo,
};
use proto_messages::{Wire, standalone, time};
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        AddTasksRequest, DescribeMutableStateRequest, DescribeMutableStateResponse,
        GenerateLastHistoryReplicationTasksRequest, GenerateLastHistoryReplicationTasksResponse,
        ReapplyEventsRequest, RefreshWorkflowTasksRequest, SyncWorkflowStateRequest,
        SyncWorkflowStateResponse,
    },
    replication::v1::VersionedTransitionArtifact,
};
use replication_ndc::branch;
use replication_peer::{
    dlq::CATEGORY,
    wire::{self, state},
};
use tonic::Status;

use super::{ReplicationHost, run_key};
use crate::{
    apply::status,
    resend::resend_last_batch,
    sender::{BY_STATE, by_state::Snapshot},
};

/// Why a staged change of a run did not happen.
enum Ended {
    NotFound,
    Shard(ShardError),
}

impl From<ShardError> for Ended {
    fn from(error: ShardError) -> Self {
        Self::Shard(error)
    }
}

impl ReplicationHost {
    pub(super) async fn mutable_state(
        &self,
        request: DescribeMutableStateRequest,
    ) -> Result<DescribeMutableStateResponse, Status> {
        let namespace = self.namespace_named(&request.namespace)?;
        let key = run_key(namespace.id.as_str(), request.execution.as_ref())?;
        let key = of_archetype(key, request.archetype_id, &request.archetype);
        let shard = self.shard_of(&key).await?;
        let found = shard
            .read(&key, state::to_wire)
            .await
            .map_err(status::read)?;
        Ok(DescribeMutableStateResponse {
            shard_id: shard.id().to_string(),
            history_addr: self.deps.address.clone(),
            // What is in memory and what is stored are the same by the time of the answer.
            cache_mutable_state: Some(found.clone()),
            database_mutable_state: Some(found),
        })
    }

    /// What a peer lacks of a run's state.
    pub(super) async fn state_since(
        &self,
        request: SyncWorkflowStateRequest,
    ) -> Result<SyncWorkflowStateResponse, Status> {
        let key = run_key(&request.namespace_id, request.execution.as_ref())?;
        if request.archetype_id == standalone::ARCHETYPE {
            return self
                .activity_state(standalone::key_of(key, request.archetype_id))
                .await;
        }
        // Without details: a peer then asks for the equivalent tasks instead.
        let events_only =
            || cluster_rpc::status::failed_precondition("state based replication is not enabled");
        let namespace = self.deps.registry.by_id(&key.namespace_id);
        if !namespace.is_some_and(|n| {
            self.deps
                .settings
                .get_for_namespace(&BY_STATE, n.name.as_str())
        }) {
            return Err(events_only());
        }
        if uuid::Uuid::parse_str(key.run_id.as_str()).is_err() {
            return Err(Status::invalid_argument("Invalid RunId."));
        }
        let shard = self.shard_of(&key).await?;
        let run = match shard
            .read_stored(&key, Snapshot::of)
            .await
            .map_err(status::read)?
        {
            Ok(run) => run,
            Err(NoSnapshot::EventsOnly) => return Err(events_only()),
            Err(NoSnapshot::Buffered) => {
                return Err(cluster_rpc::status::workflow_not_ready(
                    "workflow has buffered events",
                ));
            }
        };
        let theirs = request.version_histories.unwrap_or_default().histories;
        let shared = theirs.iter().filter_map(|theirs| {
            let items = wire::items_from_wire(&theirs.items);
            branch::check(&items).ok()?;
            branch::lowest_common_ancestor(&items, &run.history.items)
        });
        let from = shared
            .map(|last| last.event_id.next())
            .max()
            .unwrap_or(run.next_event_id());
        match run
            .artifact(&shard, request.versioned_transition, from)
            .await
        {
            Ok(None) => Err(Status::unavailable("the run is being deleted")),
            Ok(versioned_transition_artifact) => Ok(SyncWorkflowStateResponse {
                versioned_transition_artifact,
            }),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    /// The whole state of a standalone activity, as a Temporal Server keeps it.
    async fn activity_state(&self, key: RunKey) -> Result<SyncWorkflowStateResponse, Status> {
        let namespace = self
            .deps
            .registry
            .by_id(&key.namespace_id)
            .unwrap_or_default();
        let look = |run: &MutableState| {
            run.to_activity_snapshot(&namespace.custom_search_attribute_aliases)
        };
        let found = self.shard_of(&key).await?.read_stored(&key, look).await;
        let (_, whole) = found
            .map_err(status::read)?
            .ok_or_else(|| ended(TxnError::Decided(Ended::NotFound)))?;
        Ok(SyncWorkflowStateResponse {
            versioned_transition_artifact: Some(VersionedTransitionArtifact {
                state_attributes: Some(state::since(whole, None)),
                ..Default::default()
            }),
        })
    }

    pub(super) async fn send_again(
        &self,
        request: GenerateLastHistoryReplicationTasksRequest,
    ) -> Result<GenerateLastHistoryReplicationTasksResponse, Status> {
        let namespace = self.namespace_named(&request.namespace)?;
        let key = run_key(namespace.id.as_str(), request.execution.as_ref())?;
        let key = of_archetype(key, request.archetype_id, &request.archetype);
        let shard = self.shard_of(&key).await?;
        if request.is_background {
            shard.background_turn(1.0, 1).await;
        }
        let (transitions, length) = self
            .stage(&key, |run| {
                let counts = (
                    run.execution_info.state_transition_count,
                    run.execution_info.next_event_id.get() - 1,
                );
                (last_tasks(run), counts)
            })
            .await?;
        self.sent_again.count(shard.id(), &namespace.id);
        Ok(GenerateLastHistoryReplicationTasksResponse {
            state_transition_count: transitions,
            history_length: length,
        })
    }

    pub(super) async fn refresh_tasks(
        &self,
        request: RefreshWorkflowTasksRequest,
    ) -> Result<(), Status> {
        let key = run_key(&request.namespace_id, request.execution.as_ref())?;
        let key = of_archetype(key, request.archetype_id, &request.archetype);
        let shard = self.shard_of(&key).await?;
        let done = shard
            .replicate(
                &key.namespace_id,
                &key.workflow_id,
                async |txn: &mut Txn| {
                    let run_id = named(txn, &key).await?;
                    let context = txn.decision_context();
                    let run = txn.peek(&run_id).await?.ok_or(Ended::NotFound)?;
                    let tasks = run.pending_tasks(context.borrowed().limits);
                    Ok(txn.add_tasks(&run_id, tasks)?)
                },
            )
            .await;
        done.map_err(ended)
    }

    /// Puts raw tasks of the replication queue into a shard again, under new ids.
    pub(super) async fn add(&self, request: AddTasksRequest) -> Result<(), Status> {
        let invalid = |text: String| Status::invalid_argument(text);
        for task in request.tasks {
            if TaskDlq::CATEGORIES.contains(&task.category_id) {
                let blob = task.blob.unwrap_or_default();
                let entry = DlqEntry::from_bytes(&blob.data)
                    .map_err(|e| invalid(format!("cannot decode a task: {e}")))?;
                let shard = self.shard(request.shard_id).await?;
                shard.retry_from_dlq(&entry).await.map_err(status::shard)?;
                continue;
            }
            if task.category_id != CATEGORY {
                return Err(invalid(format!(
                    "tasks of category {} cannot be added",
                    task.category_id
                )));
            }
            let blob = task.blob.unwrap_or_default();
            let raw = ReplicationTaskInfo::from_wire(blob.data)
                .map_err(|e| invalid(format!("cannot decode a task: {e}")))?;
            let key = RunKey::new(
                raw.namespace_id.as_str(),
                raw.workflow_id.as_str(),
                raw.run_id.as_str(),
            );
            let key = standalone::key_of(key, raw.archetype_id);
            let made = from_raw(&raw).ok_or_else(|| {
                invalid(format!("tasks of type {} cannot be added", raw.task_type))
            })?;
            match self.stage(&key, |_| (vec![made], ())).await {
                Ok(()) => {}
                // A run that is gone has nothing to send.
                Err(status) if status.code() == tonic::Code::NotFound => {}
                Err(status) => return Err(status),
            }
        }
        Ok(())
    }

    /// Delivers events of another cluster's losing branch to the current run.
    pub(super) async fn reapply_events(&self, request: ReapplyEventsRequest) -> Result<(), Status> {
        let lost = run_key(&request.namespace_id, request.workflow_execution.as_ref())?;
        let batch = request.events.unwrap_or_default();
        let events =
            wire::events_from_blob(&batch).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let shard = self.shard_of(&lost).await?;
        let dropped_fields = &self.applier.deps().dropped_fields;
        dropped_fields.report(&lost, &[batch]).await?;
        self.applier.deliver_here(&shard, &lost, &events).await
    }

    /// Adds tasks to a run, if it exists.
    pub(super) async fn stage<T: Send>(
        &self,
        key: &RunKey,
        make: impl FnOnce(&MutableState) -> (Vec<Task>, T) + Send,
    ) -> Result<T, Status> {
        let shard = self.shard_of(key).await?;
        let done = shard
            .replicate(
                &key.namespace_id,
                &key.workflow_id,
                async |txn: &mut Txn| {
                    let run_id = named(txn, key).await?;
                    let run = txn.peek(&run_id).await?.ok_or(Ended::NotFound)?;
                    let (tasks, counts) = make(run);
                    txn.add_tasks(&run_id, tasks)?;
                    Ok(counts)
                },
            )
            .await;
        done.map_err(ended)
    }
}

/// The run that a key means together with an archetype, which tools give by its number or its name.
fn of_archetype(key: RunKey, number: u32, name: &str) -> RunKey {
    match name {
        standalone::ARCHETYPE_NAME => standalone::key_of(key, standalone::ARCHETYPE),
        _ => standalone::key_of(key, number),
    }
}

/// The run a key means: the current one when it names none.
async fn named(txn: &mut Txn, key: &RunKey) -> Result<RunId, Ended> {
    if !key.run_id.is_empty() {
        return Ok(key.run_id.clone());
    }
    Ok(txn.current().await?.ok_or(Ended::NotFound)?.run_id)
}

fn ended(error: TxnError<Ended>) -> Status {
    match error {
        TxnError::Decided(Ended::NotFound) => {
            cluster_rpc::status::not_found("workflow execution not found")
        }
        TxnError::Decided(Ended::Shard(error)) | TxnError::Shard(error) => status::shard(error),
        other => Status::unavailable(other.to_string()),
    }
}

/// The tasks that bring a run to a cluster which has nothing of it: its last events, for which a receiver
/// fetches all earlier ones, and what its activities hold; for a closed run its end.
fn last_tasks(run: &MutableState) -> Vec<Task> {
    let version = run.last_version();
    let task = |kind| Task {
        version,
        fire_at: None,
        kind,
    };
    // A Temporal Server would take the state for the whole of it.
    if !run.is_running() && !run.execution_info.has_foreign_state {
        return vec![task(TaskKind::SyncWorkflowState)];
    }
    let Some(last_batch) = resend_last_batch(run) else {
        return Vec::new();
    };
    let mut tasks = vec![last_batch];
    let changed = run
        .activities
        .iter()
        .filter(|(_, activity)| !is_as_scheduled(run, activity));
    tasks.extend(changed.map(|(scheduled, _)| {
        task(TaskKind::SyncActivity {
            scheduled_event_id: *scheduled,
        })
    }));
    tasks
}

/// Whether its event tells all that there is to know of an activity.
fn is_as_scheduled(run: &MutableState, activity: &ActivityInfo) -> bool {
    let scheduled = VersionItem {
        event_id: activity.scheduled_event_id,
        version: activity.version,
    };
    (activity.attempt, activity.stamp, activity.changes) == (1, 0, 0)
        && !activity.is_started()
        && activity.last_heartbeat_time.is_zero()
        && activity.pause.is_none()
        && branch::contains(&run.versions.current().items, scheduled)
}

/// The queue row that a raw task was.
pub(super) fn row_of(task_id: TaskId, raw: &ReplicationTaskInfo) -> Option<QueuedTask> {
    let at = raw.visibility_time.as_ref();
    Some(QueuedTask {
        task_id,
        run: RunKey::new(
            raw.namespace_id.as_str(),
            raw.workflow_id.as_str(),
            raw.run_id.as_str(),
        ),
        task: from_raw(raw)?,
        at: at.map(time::from_proto).unwrap_or_default(),
    })
}

fn from_raw(raw: &ReplicationTaskInfo) -> Option<Task> {
    let kind = match TaskType::try_from(raw.task_type).ok()? {
        TaskType::ReplicationHistory => TaskKind::ReplicateHistory {
            first_event_id: raw.first_event_id.into(),
            next_event_id: raw.next_event_id.into(),
            new_run_id: (!raw.new_run_id.is_empty()).then(|| RunId::new(&raw.new_run_id)),
            digest: None,
        },
        TaskType::ReplicationSyncActivity => TaskKind::SyncActivity {
            scheduled_event_id: raw.scheduled_event_id.into(),
        },
        TaskType::ReplicationSyncWorkflowState => TaskKind::SyncWorkflowState,
        TaskType::ReplicationDeleteExecution => TaskKind::ReplicateDelete,
        _ => return None,
    };
    Some(Task {
        version: raw.version.into(),
        fire_at: None,
        kind,
    })
}
