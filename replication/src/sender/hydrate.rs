//! Makes a message of a queue row, from what the shard holds now.

use cluster_core::{
    BranchDigest, MutableState, TRANSIENT_EVENT, TaskKind, VersionHistories, VersionHistory,
    VersionItem,
    component::{
        activity::{ActivityInfo, Pause},
        start::BaseRun,
    },
};
use cluster_rpc::INTERNAL_MESSAGE_BYTES_MAX;
use cluster_shard::{HistoryBatch, QueuedTask, ReadError, Shard};
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::{
    Wire,
    temporal::server::api::{
        enums::v1::{ReplicationTaskType, TaskType},
        persistence::v1::ReplicationTaskInfo,
        workflow::v1::BaseExecutionInfo,
    },
    time,
};
use proto_replication::{
    meridian::replication::v1::{ActivityChanges, RunState},
    temporal::server::api::replication::v1::{
        HistoryTaskAttributes, ReplicationTask, SyncActivityTaskAttributes,
        SyncWorkflowStateTaskAttributes, VerifyVersionedTransitionTaskAttributes,
        replication_task::Attributes,
    },
};
use replication_ndc::branch;
use replication_peer::wire::{self, Checkpoint, ErasedEvents, state};

use super::source::SourceError;

/// Batches one row may stand for.
pub(super) const BATCHES_MAX: usize = 100;

/// Bytes of one task, with room for what is around it on the way.
const MESSAGE_BYTES_MAX: usize = INTERNAL_MESSAGE_BYTES_MAX - (64 << 10);

/// Causes of a failure in one task. Readers of protobuf go a hundred messages deep, and some are around it.
const FAILURE_DEPTH_MAX: usize = 90;

/// The message of a row. A run that is gone from the active cluster was deleted, by its retention at least, before the
/// other one had all of it: what that has would stay open for ever, and come to life again in a failover.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
    is_active: bool,
) -> Result<Option<ReplicationTask>, SourceError> {
    let made = match &row.task.kind {
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            new_run_id,
            digest,
        } => {
            let when_gone = match is_active {
                true => ReplicationTaskType::DeleteExecutionTask,
                false => ErasedEvents::REPORT_TYPE,
            };
            history(
                shard,
                row,
                *first_event_id,
                *next_event_id,
                new_run_id.as_ref(),
                *digest,
                is_active,
            )
            .await?
            .or(Some((when_gone, None)))
        }
        TaskKind::SyncActivity { scheduled_event_id } => {
            // The activity may have started since this task. If this cluster lost that write-behind
            // start after sending it, the standby would stay ahead.
            let found = shard
                .read_stored(&row.run, |run| {
                    let activity = run.activities.get(scheduled_event_id)?;
                    // Also for a closed run, which still describes its pending activities.
                    Some(activity_attributes(run, activity))
                })
                .await;
            present(found)?.flatten().map(|attributes| {
                let attributes = Attributes::SyncActivityTaskAttributes(attributes);
                (ReplicationTaskType::SyncActivityTask, Some(attributes))
            })
        }
        TaskKind::SyncWorkflowState => {
            let found = shard
                .read(&row.run, |run| {
                    (!run.is_running()).then(|| state::closed_to_wire(run))
                })
                .await;
            present(found)?.flatten().map(|workflow_state| {
                let attributes =
                    Attributes::SyncWorkflowStateTaskAttributes(SyncWorkflowStateTaskAttributes {
                        workflow_state: Some(workflow_state),
                        is_force_replication: true,
                        is_close_transfer_task_acked: false,
                    });
                (ReplicationTaskType::SyncWorkflowStateTask, Some(attributes))
            })
        }
        TaskKind::ReplicateDelete => Some((ReplicationTaskType::DeleteExecutionTask, None)),
        other => {
            return Err(SourceError::Stuck(format!(
                "{other:?} is not a replication task"
            )));
        }
    };
    let made = made.map(|(task_type, attributes)| task(row, task_type, attributes));
    if let Some(task) = &made {
        fits(task).map_err(SourceError::Stuck)?;
    }
    Ok(made)
}

/// What is sent instead of events that cannot be: that there are some. The receiver fetches them, or has a dead letter, and so knows what
/// it lacks even when this cluster is gone.
pub(super) fn notice(row: &QueuedTask) -> Option<ReplicationTask> {
    let last = last_event(row)?;
    let attributes = Attributes::VerifyVersionedTransitionTaskAttributes(
        VerifyVersionedTransitionTaskAttributes {
            namespace_id: row.run.namespace_id.to_string(),
            workflow_id: row.run.workflow_id.to_string(),
            run_id: row.run.run_id.to_string(),
            next_event_id: last.event_id.next().get(),
            event_version_history: wire::items_to_wire(&[last]),
            ..Default::default()
        },
    );
    Some(task(
        row,
        ReplicationTaskType::VerifyVersionedTransitionTask,
        Some(attributes),
    ))
}

/// Whether the row names events that its run does not have.
pub(super) async fn is_on_no_branch(shard: &Shard, row: &QueuedTask) -> Result<bool, SourceError> {
    let is_missing = |run: &MutableState| {
        last_event(row).is_some_and(|last| holder(&run.versions, last).is_none())
    };
    Ok(present(shard.read(&row.run, is_missing).await)?.unwrap_or(false))
}

fn last_event(row: &QueuedTask) -> Option<VersionItem> {
    let TaskKind::ReplicateHistory { next_event_id, .. } = row.task.kind else {
        return None;
    };
    Some(VersionItem {
        event_id: EventId::new(next_event_id.get() - 1),
        version: row.task.version,
    })
}

/// The task of a row with this content.
pub(super) fn task(
    row: &QueuedTask,
    task_type: ReplicationTaskType,
    attributes: Option<Attributes>,
) -> ReplicationTask {
    ReplicationTask {
        task_type: task_type as i32,
        source_task_id: row.task_id.get(),
        attributes,
        visibility_time: Some(time::to_proto(row.at)),
        raw_task_info: Some(raw(row)),
        ..ReplicationTask::default()
    }
}

/// Whether the receivers can decode the message: otherwise it would break there every time it is sent.
fn fits(task: &ReplicationTask) -> Result<(), String> {
    let bytes = task.wire_len();
    if bytes > MESSAGE_BYTES_MAX {
        return Err(format!(
            "the message has {bytes} bytes; the limit is {MESSAGE_BYTES_MAX}"
        ));
    }
    if let Some(Attributes::SyncActivityTaskAttributes(activity)) = &task.attributes {
        let first = activity.last_failure.as_ref();
        let depth = std::iter::successors(first, |f| f.cause.as_deref()).count();
        if depth > FAILURE_DEPTH_MAX {
            return Err(format!(
                "the activity's failure has {depth} nested causes; the limit is {FAILURE_DEPTH_MAX}"
            ));
        }
    }
    Ok(())
}

type Made = (ReplicationTaskType, Option<Attributes>);

/// `None` when the run is gone, or came back to a standby without these events.
async fn history(
    shard: &Shard,
    row: &QueuedTask,
    first: EventId,
    next: EventId,
    new_run: Option<&RunId>,
    digest: Option<BranchDigest>,
    is_active: bool,
) -> Result<Option<Made>, SourceError> {
    let look = |run: &MutableState| (run.versions.clone(), wire::non_history_to_wire(run));
    let Some((versions, mut run_state)) = present(shard.read(&row.run, look).await)? else {
        return Ok(None);
    };
    let last = VersionItem {
        event_id: EventId::new(next.get() - 1),
        version: row.task.version,
    };
    // Buffered events are valid only after the last batch.
    if let Some(state) = &mut run_state
        && versions.current().last() != Some(last)
    {
        state.buffered = None;
    }
    // Earlier tasks have carried the other receipts, unless their activity had ended by then.
    if let Some(state) = &mut run_state {
        let is_due = |event_id: i64| first.get() - 1 <= event_id;
        (state.receipts).retain(|receipt| is_due(receipt.last_event_id) || receipt.activity != 0);
    }
    let Some(history) = holder(&versions, last) else {
        if is_active {
            return Err(SourceError::Stuck(format!(
                "no branch contains event {}@{}",
                last.event_id, last.version
            )));
        }
        // The run was deleted by its retention, and came back from the active cluster, which had not got so far. What was
        // deleted cannot be had any more.
        tracing::warn!(run = %row.run, event = %last.event_id, version = %last.version,
            "an event was deleted before it was replicated");
        return Ok(None);
    };
    let read = shard
        .history(&row.run, Some(&history.branch), first, next, BATCHES_MAX)
        .await;
    let Some(page) = present(read)? else {
        return Ok(None);
    };
    // Batches travel as they were written: other bounds would be other nodes in the receiver's store.
    let is_whole = page.next.is_none()
        && page.batches.first().is_some_and(|b| b.first <= first)
        && page.batches.last().is_some_and(|b| b.next >= next);
    if !is_whole {
        // A deletion removes the history first. It may have begun after the run was looked at, or a
        // crash may have interrupted it.
        let is_deleted = shard.read(&row.run, MutableState::is_deletion_requested);
        if present(is_deleted.await)?.unwrap_or(true) {
            return Ok(None);
        }
        // The receiver notices what it lacks at the next batch, and asks.
        return Err(SourceError::Stuck(format!(
            "some of the events {first}..{next} are missing"
        )));
    }
    let (new_run_events, new_run_state) = match new_run {
        Some(run_id) => first_batch(shard, &row.run, run_id).await?.unzip(),
        None => (None, None),
    };
    let base_execution_info = base_to_fork(shard, &row.run, run_state.as_ref(), first).await?;
    let mut blobs: Vec<_> = page
        .batches
        .into_iter()
        .map(|b| wire::blob(b.data))
        .collect();
    let events = if blobs.len() == 1 { blobs.pop() } else { None };
    let attributes = HistoryTaskAttributes {
        namespace_id: row.run.namespace_id.to_string(),
        workflow_id: row.run.workflow_id.to_string(),
        run_id: row.run.run_id.to_string(),
        version_history_items: wire::items_to_wire(&history.items),
        events,
        new_run_id: match (&new_run_events, new_run) {
            (Some(_), Some(run_id)) => run_id.to_string(),
            _ => String::new(),
        },
        new_run_events: new_run_events.map(|batch| wire::blob(batch.data)),
        base_execution_info,
        events_batches: blobs,
        run_state: Checkpoint::attach(checkpoint(history, last, digest), run_state),
        new_run_state: new_run_state.flatten(),
        collection_window: None,
    };
    Ok(Some((
        ReplicationTaskType::HistoryV2Task,
        Some(Attributes::HistoryTaskAttributes(attributes)),
    )))
}

/// The digest of the branch after `last`. A row that was queued again has none of its own.
fn checkpoint(
    history: &VersionHistory,
    last: VersionItem,
    of_row: Option<BranchDigest>,
) -> Option<Checkpoint> {
    let event_id = last.event_id;
    let at_end = Checkpoint::at_end(history).filter(|end| end.event_id == event_id);
    at_end.or(of_row.map(|digest| Checkpoint { event_id, digest }))
}

/// What a Temporal Server is told of the base of a run that a reset made.
async fn base_to_fork(
    shard: &Shard,
    key: &RunKey,
    state: Option<&RunState>,
    first: EventId,
) -> Result<Option<BaseExecutionInfo>, SourceError> {
    let Some(base) = state.and_then(|state| state.base.as_ref()) else {
        return Ok(None);
    };
    let can = Box::pin(forks_at(shard, key, &BaseRun::from_replica(base), first)).await?;
    Ok(can.then(|| base.clone()))
}

/// Whether a Temporal Server can fork the base's branch for events that begin with `first`. It cannot cut a batch, and would fail for
/// good if it were told to; told nothing, it fetches the run from its start.
async fn forks_at(
    shard: &Shard,
    key: &RunKey,
    base: &BaseRun,
    first: EventId,
) -> Result<bool, SourceError> {
    let last = base.last_shared;
    if last.event_id.next() != first {
        return Ok(false);
    }
    let key = RunKey {
        run_id: base.run_id.clone(),
        ..key.clone()
    };
    let look =
        |run: &MutableState| holder(&run.versions, last).map(|history| history.branch.clone());
    let Some(branch) = present(shard.read(&key, look).await)?.flatten() else {
        return Ok(false);
    };
    let page = present(
        shard
            .history(&key, Some(&branch), last.event_id, first, 1)
            .await,
    )?;
    Ok(page.is_some_and(|page| page.batches.iter().any(|batch| batch.next == first)))
}

/// The first batch of the run that continues another one, and what no event tells of it.
pub(super) async fn first_batch(
    shard: &Shard,
    key: &RunKey,
    run_id: &RunId,
) -> Result<Option<(HistoryBatch, Option<RunState>)>, SourceError> {
    let key = RunKey {
        run_id: run_id.clone(),
        ..key.clone()
    };
    let (first, second) = (EventId::new(1), EventId::new(2));
    let page = present(shard.history(&key, None, first, second, 1).await)?;
    let Some(batch) = page.and_then(|page| page.batches.into_iter().next()) else {
        return Ok(None);
    };
    let non_history = present(shard.read(&key, wire::non_history_to_wire).await)?;
    Ok(Some((batch, non_history.flatten())))
}

/// The branch that holds an event.
fn holder(versions: &VersionHistories, event: VersionItem) -> Option<&VersionHistory> {
    let current = versions.histories.get(versions.current);
    current
        .into_iter()
        .chain(&versions.histories)
        .find(|history| branch::contains(&history.items, event))
}

pub(super) fn present<T>(read: Result<T, ReadError>) -> Result<Option<T>, SourceError> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(ReadError::NotFound) => Ok(None),
        Err(ReadError::Shard(error)) => Err(error.into()),
    }
}

fn activity_attributes(run: &MutableState, activity: &ActivityInfo) -> SyncActivityTaskAttributes {
    let at = |time: proto_ids::Timestamp| (!time.is_zero()).then(|| time::to_proto(time));
    // After a failover, unchanged options must replace those that the previous cluster has changed.
    let scheduled_under = run
        .versions
        .current()
        .version_of(activity.scheduled_event_id);
    let may_differ = 0 < activity.changes || scheduled_under != Some(activity.version);
    let started_event_id = match activity.started_event_id.get() {
        0 if activity.is_started() => TRANSIENT_EVENT,
        id => id,
    };
    let policy = activity.retry_policy.clone().unwrap_or_default();
    SyncActivityTaskAttributes {
        namespace_id: run.key.namespace_id.to_string(),
        workflow_id: run.key.workflow_id.to_string(),
        run_id: run.key.run_id.to_string(),
        version: activity.version.get(),
        scheduled_event_id: activity.scheduled_event_id.get(),
        scheduled_time: at(activity.attempt_scheduled_time),
        started_event_id,
        started_time: at(activity.started_time),
        last_heartbeat_time: at(activity.last_heartbeat_time),
        details: activity.heartbeat_details.clone(),
        attempt: activity.attempt,
        last_failure: activity.last_failure.clone(),
        last_worker_identity: activity.last_worker_identity.clone(),
        version_history: Some(wire::history_to_wire(run.versions.current())),
        first_scheduled_time: at(activity.scheduled_time),
        last_attempt_complete_time: at(activity.last_attempt_complete_time),
        stamp: activity.stamp,
        paused: activity.pause.is_some(),
        retry_initial_interval: policy.initial_interval,
        retry_maximum_interval: policy.maximum_interval,
        retry_maximum_attempts: policy.maximum_attempts,
        retry_backoff_coefficient: policy.backoff_coefficient,
        start_version: activity.version.get(),
        receipts: run.receipts_of_activity(activity.scheduled_event_id),
        changes: may_differ.then(|| ActivityChanges {
            count: activity.changes,
            pause_info: activity.pause.as_ref().map(Pause::to_replica),
            activity_reset: activity.reset,
            reset_heartbeats: activity.reset_heartbeat,
            options: Some(activity.options()),
            request_ids: activity.request_ids.as_deref().cloned(),
            slot: activity.slot.as_deref().cloned(),
        }),
        last_deployment_version: activity.last_deployment_version.as_deref().cloned(),
        started_identity: activity.identity.clone(),
        ..SyncActivityTaskAttributes::default()
    }
}

/// The row as a peer's dead-letter queue keeps it.
pub(super) fn raw(row: &QueuedTask) -> ReplicationTaskInfo {
    let mut raw = ReplicationTaskInfo {
        namespace_id: row.run.namespace_id.to_string(),
        workflow_id: row.run.workflow_id.to_string(),
        run_id: row.run.run_id.to_string(),
        version: row.task.version.get(),
        task_id: row.task_id.get(),
        visibility_time: Some(time::to_proto(row.at)),
        archetype_id: cluster_core::WORKFLOW_ARCHETYPE,
        ..ReplicationTaskInfo::default()
    };
    let task_type = match &row.task.kind {
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            new_run_id,
            ..
        } => {
            raw.first_event_id = first_event_id.get();
            raw.next_event_id = next_event_id.get();
            raw.new_run_id = new_run_id
                .as_ref()
                .map(RunId::to_string)
                .unwrap_or_default();
            TaskType::ReplicationHistory
        }
        TaskKind::SyncUnwrittenRequests { last_event_id, .. } => {
            raw.first_event_id = last_event_id.get();
            raw.next_event_id = last_event_id.next().get();
            TaskType::ReplicationHistory
        }
        TaskKind::SyncActivity { scheduled_event_id } => {
            raw.scheduled_event_id = scheduled_event_id.get();
            TaskType::ReplicationSyncActivity
        }
        TaskKind::SyncWorkflowState => {
            raw.is_force_replication = true;
            TaskType::ReplicationSyncWorkflowState
        }
        _ => TaskType::ReplicationDeleteExecution,
    };
    raw.task_type = task_type as i32;
    raw
}
