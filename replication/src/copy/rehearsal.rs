//! Makes a worker replay a copied run, and reads the result.
//!
//! The run gets a real workflow task, because the Go SDK does not check for non-determinism when it
//! replays for a query. The task has no new events, so compatible code makes no progress and starts
//! no local activity.

use cluster_core::{EventBatch, MutableState, component::workflow_task::RequestWorkflowTask};
use cluster_shard::{ReadError, Shard, Txn};
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{EventId, RunId, RunKey};
use proto_messages::temporal::api::{
    deployment::v1::WorkerDeploymentVersion,
    enums::v1::EventType,
    failure::v1::Failure,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use proto_replication::meridian::replication::v1::{
    CopiedRunsRequest, GetReplaysResponse, Replay, ReplayState,
};
use replication_peer::wire;
use tonic::Status;

use super::transaction::{CopyError, run_key};
use crate::apply::{rebuild, status};

/// Runs whose results are read concurrently.
const CONCURRENCY: usize = 8;
/// Batches that are read at once from the end of a history.
const PAGE: usize = 4;
const FAILURE_CHARS_MAX: usize = 500;

/// Drops the events that no worker has processed, and schedules a workflow task. A run that cannot
/// be replayed stays a zombie.
pub(super) async fn dispatch(
    txn: &mut Txn,
    run_id: &RunId,
    tested: Option<&WorkerDeploymentVersion>,
) -> Result<(), CopyError> {
    let context = txn.decision_context();
    let context = context.borrowed();
    let Some(before) = txn.peek(run_id).await? else {
        return Ok(());
    };
    let (key, history) = (before.key.clone(), before.versions.current().clone());
    let end = before.execution_info.next_event_id;
    let batches = rebuild::read_from(txn.shard(), &key, &history.branch, 1.into(), end).await?;
    let kept = until_last_processed(batches);
    let Some(next) = kept.last().map(EventBatch::next_event_id) else {
        return Ok(());
    };
    let branch = history.branch.fork(context.seed.uuid(0), next);
    let (mut run, _) = MutableState::replay(key, branch.clone(), kept, context.limits)?;
    let pinned = run.version_directive().and_then(|it| it.pinned);
    let is_for_other_version = pinned
        .zip(tested)
        .is_some_and(|(pinned, tested)| pinned != *tested);
    if !run.is_running() || run.is_paused() || is_for_other_version {
        return Ok(());
    }
    // The run keeps its first branch, so that its deletion removes those events too.
    run.versions.histories.push(history);
    let mut transition = run.handle(RequestWorkflowTask, &context)?;
    transition.tasks = run.pending_tasks(context.limits);
    // Timers would only be stored and dropped.
    transition.tasks.retain(|task| task.fire_at.is_none());
    txn.replace(run, Vec::new())?;
    txn.new_branch(run_id, &branch)?;
    txn.put(run_id, transition)?;
    Ok(txn.set_current(run_id)?)
}

/// Cuts a history after the commands of its last completed workflow task. Returns no batch if it has
/// no such task.
fn until_last_processed(mut batches: Vec<EventBatch>) -> Vec<EventBatch> {
    let mut following = None;
    while let Some(mut batch) = batches.pop() {
        let types = Vec::from_iter(batch.events.iter().map(HistoryEvent::event_type));
        let completed = (types.iter()).rposition(|kind| *kind == EventType::WorkflowTaskCompleted);
        if let Some(completed) = completed {
            let last_command = types.iter().rposition(|kind| is_command(*kind));
            let end = completed.max(last_command.unwrap_or(0)) + 1;
            // A worker requests a task without new events while it runs a local activity. A replay
            // that ended here would run that activity again.
            if types.get(end).copied().or(following) != Some(EventType::WorkflowTaskScheduled) {
                batch.events.truncate(end);
                batches.push(batch);
                break;
            }
        }
        following = types.first().copied();
    }
    batches
}

/// Whether a worker's response to a workflow task wrote the event.
fn is_command(kind: EventType) -> bool {
    use EventType as T;
    matches!(
        kind,
        T::ActivityTaskScheduled
            | T::ActivityTaskCancelRequested
            | T::TimerStarted
            | T::TimerCanceled
            | T::MarkerRecorded
            | T::StartChildWorkflowExecutionInitiated
            | T::SignalExternalWorkflowExecutionInitiated
            | T::RequestCancelExternalWorkflowExecutionInitiated
            | T::UpsertWorkflowSearchAttributes
            | T::WorkflowPropertiesModified
            | T::NexusOperationScheduled
            | T::NexusOperationCancelRequested
            | T::WorkflowExecutionUpdateAccepted
            | T::WorkflowExecutionUpdateCompleted
    )
}

pub(crate) async fn replays(
    shard: &Shard,
    request: CopiedRunsRequest,
) -> Result<GetReplaysResponse, Status> {
    let reads = Vec::from_iter(request.runs.into_iter().map(|key| async move {
        match read_replay(shard, &run_key(key)).await {
            Err(ReadError::NotFound) => Ok(None),
            read => read.map_err(status::read),
        }
    }));
    let replays: Vec<_> = stream::iter(reads)
        .buffered(CONCURRENCY)
        .try_collect()
        .await?;
    Ok(GetReplaysResponse {
        replays: replays.into_iter().flatten().collect(),
    })
}

async fn read_replay(shard: &Shard, key: &RunKey) -> Result<Option<Replay>, ReadError> {
    let describe = |run: &MutableState| {
        // Only `dispatch` forks a run. A run that a test worker or a client has started has no fork.
        let is_dispatched = 1 < run.versions.histories.len();
        let state = if !run.has_worker() || !(is_dispatched || run.execution_info.zombie) {
            return None;
        } else if is_dispatched {
            ReplayState::Waiting
        } else {
            ReplayState::Skipped
        };
        Some(Replay {
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
            workflow_type: run.start.workflow_type.name.clone(),
            task_queue: run.start.task_queue.clone(),
            state: state.into(),
            ..Replay::default()
        })
    };
    let Some(mut replay) = shard.glance(key, describe).await? else {
        return Ok(None);
    };
    let events = events_since_last_copied_task(shard, key).await?;
    let first_new = events.partition_point(is_copied);
    replay.build_id = events[..first_new]
        .iter()
        .find_map(build_of)
        .unwrap_or_default();
    if replay.state() == ReplayState::Waiting {
        judge(&mut replay, &events[first_new..]);
    }
    Ok(Some(replay))
}

/// The import has cleared the task ids, and this cluster numbers every event that it writes.
fn is_copied(event: &HistoryEvent) -> bool {
    event.task_id == 0
}

/// Returns the history from the last copied completion of a workflow task, or else all of it.
async fn events_since_last_copied_task(
    shard: &Shard,
    key: &RunKey,
) -> Result<Vec<HistoryEvent>, ReadError> {
    let mut events = Vec::new();
    let mut until = Some(EventId::new(i64::MAX));
    'pages: while let Some(end) = until {
        let page = shard
            .history_reverse(key, None, 1.into(), end, PAGE)
            .await?;
        until = page.next;
        for batch in page.batches {
            let batch = wire::events_from_blob(&wire::blob(batch.data));
            let batch = batch.map_err(|error| cluster_shard::ShardError::Corrupt(error.0))?;
            for event in batch.into_iter().rev() {
                let is_start =
                    is_copied(&event) && event.event_type() == EventType::WorkflowTaskCompleted;
                events.push(event);
                if is_start {
                    break 'pages;
                }
            }
        }
    }
    events.reverse();
    Ok(events)
}

/// Takes the result from the events of the rehearsal's workflow task. Later tasks are ignored.
fn judge(replay: &mut Replay, events: &[HistoryEvent]) {
    let mut failure = None;
    // A client's request to the copy gives the worker a reason to respond with commands.
    let mut has_input = false;
    for event in events {
        match (&event.attributes, replay.state()) {
            (Some(Attributes::WorkflowTaskStartedEventAttributes(_)), ReplayState::Waiting) => {
                replay.set_state(ReplayState::Started);
            }
            (Some(Attributes::WorkflowTaskCompletedEventAttributes(_)), _) => {
                replay.set_state(ReplayState::Replayed);
            }
            (Some(Attributes::WorkflowTaskFailedEventAttributes(failed)), _) => {
                failure = Some(explain(
                    failed.failure.as_ref(),
                    failed.cause().as_str_name(),
                ));
            }
            // A worker can be configured to fail the workflow instead of the task.
            (Some(Attributes::WorkflowExecutionFailedEventAttributes(failed)), _) => {
                failure = Some(explain(failed.failure.as_ref(), "the workflow failed"));
            }
            (Some(Attributes::WorkflowTaskScheduledEventAttributes(_)), ReplayState::Replayed) => {
                return;
            }
            (Some(Attributes::WorkflowTaskScheduledEventAttributes(_)), _) => {}
            (Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(_)), _) => {
                has_input = true;
            }
            (_, ReplayState::Replayed) if !has_input && is_progress(event.event_type()) => {
                let kind = event.event_type();
                failure = Some(format!(
                    "the history has no new events, but the worker's response caused {kind:?}"
                ));
            }
            (_, ReplayState::Waiting) => has_input = true,
            _ => {}
        }
        if let Some(build_id) = build_of(event) {
            replay.worker_build_id = build_id;
        }
        if let Some(failure) = failure {
            replay.set_state(ReplayState::Failed);
            replay.failure = failure;
            return;
        }
    }
}

/// Whether the event shows that the workflow's code has left the point at which it was waiting.
fn is_progress(kind: EventType) -> bool {
    use EventType as T;
    let closes = [
        T::WorkflowExecutionCompleted,
        T::WorkflowExecutionCanceled,
        T::WorkflowExecutionContinuedAsNew,
    ];
    is_command(kind) || closes.contains(&kind)
}

fn explain(failure: Option<&Failure>, otherwise: &str) -> String {
    let message = failure.map(|failure| failure.message.as_str());
    let message = message.filter(|text| !text.is_empty()).unwrap_or(otherwise);
    message.chars().take(FAILURE_CHARS_MAX).collect()
}

#[expect(
    deprecated,
    reason = "older SDKs report their build only in these fields"
)]
fn build_of(event: &HistoryEvent) -> Option<String> {
    let names = match event.attributes.as_ref()? {
        Attributes::WorkflowTaskCompletedEventAttributes(a) => [
            a.deployment_version.as_ref().map(|v| &v.build_id),
            a.worker_version.as_ref().map(|v| &v.build_id),
            Some(&a.binary_checksum),
        ],
        Attributes::WorkflowTaskFailedEventAttributes(a) => [
            None,
            a.worker_version.as_ref().map(|v| &v.build_id),
            Some(&a.binary_checksum),
        ],
        _ => return None,
    };
    names
        .into_iter()
        .flatten()
        .find(|name| !name.is_empty())
        .cloned()
}

#[cfg(test)]
mod tests {
    use EventType::*;

    use super::*;

    fn kept(history: &[&[EventType]]) -> Vec<EventType> {
        let event = |kind: &EventType| HistoryEvent {
            event_type: (*kind).into(),
            ..HistoryEvent::default()
        };
        let batches = history.iter().map(|kinds| EventBatch {
            events: kinds.iter().map(event).collect(),
        });
        let kept = until_last_processed(batches.collect());
        let events = kept.iter().flat_map(|batch| &batch.events);
        events.map(HistoryEvent::event_type).collect()
    }

    #[test]
    fn a_command_fails_a_replay_unless_the_worker_had_new_input() {
        let state = |has_signal: bool, last: EventType| {
            let started = Attributes::WorkflowTaskStartedEventAttributes(Default::default());
            let completed = Attributes::WorkflowTaskCompletedEventAttributes(Default::default());
            let signal = has_signal.then_some((WorkflowExecutionSignaled, None));
            let task = [
                (WorkflowTaskStarted, Some(started)),
                (WorkflowTaskCompleted, Some(completed)),
            ];
            let events = signal.into_iter().chain(task).chain([(last, None)]);
            let events = Vec::from_iter(events.map(|(kind, attributes)| HistoryEvent {
                event_type: kind.into(),
                attributes,
                ..HistoryEvent::default()
            }));
            let mut replay = Replay::default();
            replay.set_state(ReplayState::Waiting);
            judge(&mut replay, &events);
            replay.state()
        };
        assert_eq!(
            state(false, WorkflowExecutionCompleted),
            ReplayState::Failed
        );
        assert_eq!(state(false, ActivityTaskScheduled), ReplayState::Failed);
        assert_eq!(
            state(false, WorkflowExecutionSignaled),
            ReplayState::Replayed
        );
        assert_eq!(state(true, ActivityTaskScheduled), ReplayState::Replayed);
    }

    #[test]
    fn a_replay_ends_before_new_events_and_before_a_running_local_activity() {
        let start: &[_] = &[
            WorkflowExecutionStarted,
            WorkflowTaskScheduled,
            WorkflowTaskStarted,
        ];
        assert_eq!(kept(&[start]), []);

        let processed = [start, &[WorkflowTaskCompleted, TimerStarted]].concat();
        let signaled = [
            WorkflowExecutionSignaled,
            WorkflowTaskScheduled,
            WorkflowTaskStarted,
        ];
        assert_eq!(kept(&[&processed]), processed);
        assert_eq!(kept(&[&[&processed[..], &signaled].concat()]), processed);

        let next_task: &[_] = &[WorkflowTaskScheduled, WorkflowTaskStarted];
        let heartbeat = [&[WorkflowTaskCompleted], next_task].concat();
        assert_eq!(kept(&[&processed, &signaled, &heartbeat]), processed);
        assert_eq!(
            kept(&[&processed, &signaled, &[WorkflowTaskCompleted], next_task]),
            processed
        );
    }
}
