//! Tasks as outbox and timer rows hold them.

use bytes::Bytes;
use std::num::NonZeroU32;

use cluster_core::{
    BranchDigest, Task, TaskKind,
    task::BufferSpan,
    task::{NexusCall, Timeout},
};
use cluster_shard_state::{QueuedTask, RunCount, StoredChange};
use prost::Message;
use proto_ids::{EventId, FailoverVersion, RunKey, TaskId, Timestamp};
use proto_messages::meridian::record::v1 as stored;

use super::{RecordError, decode_message};

/// The keys that begin the first three fields of a row, each a text.
const NAMESPACE_ID: u8 = 0x0a;
const WORKFLOW_ID: u8 = 0x12;
const RUN_ID: u8 = 0x1a;

/// The tasks of one run as one row.
pub(crate) fn encode_tasks(run: &RunKey, tasks: &[&QueuedTask]) -> Bytes {
    encode_outbox_row(run, tasks, None)
}

/// The same, with the mark of the change log.
pub(crate) fn encode_outbox_row(
    run: &RunKey,
    tasks: &[&QueuedTask],
    change: Option<StoredChange>,
) -> Bytes {
    let stored = stored::Tasks {
        namespace_id: run.namespace_id.to_string(),
        workflow_id: run.workflow_id.to_string(),
        run_id: run.run_id.to_string(),
        tasks: tasks.iter().map(|t| task(t)).collect(),
        change: change.map(|change| stored::RunChange {
            runs: change.count.runs,
            closed_runs: change.count.closed_runs,
            is_deletion: change.is_deletion,
            is_during_removal: change.is_during_removal,
        }),
    };
    Bytes::from(stored.encode_to_vec())
}

/// Returns the run and the mark of an outbox row, if it has a mark.
pub(crate) fn decode_change(data: &[u8]) -> Result<Option<(RunKey, StoredChange)>, RecordError> {
    let stored: stored::Tasks = decode_message("tasks", data)?;
    let run = RunKey::new(stored.namespace_id, stored.workflow_id, stored.run_id);
    let change = stored.change.map(|change| StoredChange {
        count: RunCount {
            runs: change.runs,
            closed_runs: change.closed_runs,
        },
        is_deletion: change.is_deletion,
        is_during_removal: change.is_during_removal,
    });
    Ok(change.map(|change| (run, change)))
}

pub(crate) fn decode_tasks(data: &[u8]) -> Result<Vec<QueuedTask>, RecordError> {
    let stored: stored::Tasks = decode_message("tasks", data)?;
    let run = RunKey::new(stored.namespace_id, stored.workflow_id, stored.run_id);
    let read = |t: stored::Task| {
        Ok(QueuedTask {
            task_id: TaskId::new(t.id),
            run: run.clone(),
            at: Timestamp::from_nanos(t.at),
            task: Task {
                version: FailoverVersion::new(t.version),
                fire_at: t.fire_at.map(Timestamp::from_nanos),
                kind: read_kind(&t)?,
            },
        })
    };
    stored.tasks.into_iter().map(read).collect()
}

/// The run that a row names, where what follows its name cannot be decoded: fields are written in order, so one that
/// was cut still begins with it.
pub(crate) fn run_of_tasks(mut row: &[u8]) -> Option<RunKey> {
    let namespace_id = leading_text(&mut row, NAMESPACE_ID)?;
    let workflow_id = leading_text(&mut row, WORKFLOW_ID)?;
    let run_id = leading_text(&mut row, RUN_ID)?;
    Some(RunKey::new(namespace_id, workflow_id, run_id))
}

fn leading_text<'a>(row: &mut &'a [u8], key: u8) -> Option<&'a str> {
    let mut rest = row.strip_prefix(&[key])?;
    let len = prost::decode_length_delimiter(&mut rest).ok()?;
    let (text, after) = rest.split_at_checked(len)?;
    *row = after;
    std::str::from_utf8(text).ok()
}

fn task(queued: &QueuedTask) -> stored::Task {
    let mut stored = stored::Task {
        id: queued.task_id.get(),
        version: queued.task.version.get(),
        at: queued.at.nanos(),
        fire_at: queued.task.fire_at.map(Timestamp::nanos),
        ..stored::Task::default()
    };
    if let TaskKind::Activity { stamp, .. }
    | TaskKind::ActivityRetry { stamp, .. }
    | TaskKind::WorkerCheck { stamp, .. } = queued.task.kind
    {
        stored.stamp = stamp;
    }
    write_kind(&queued.task.kind, &mut stored);
    stored
}

fn write_kind(kind: &TaskKind, to: &mut stored::Task) {
    let none = EventId::default();
    let (number, event, value) = match kind {
        TaskKind::WorkflowTask {
            scheduled_event_id,
            attempt,
        } => (1, *scheduled_event_id, i64::from(*attempt)),
        TaskKind::Activity {
            scheduled_event_id,
            attempt,
            ..
        } => (2, *scheduled_event_id, i64::from(*attempt)),
        TaskKind::StartChild { initiated_event_id } => (3, *initiated_event_id, 0),
        TaskKind::SignalExternal { initiated_event_id } => (4, *initiated_event_id, 0),
        TaskKind::CancelExternal { initiated_event_id } => (5, *initiated_event_id, 0),
        TaskKind::Close => (6, none, 0),
        TaskKind::DeleteExecution => (7, none, 0),
        TaskKind::UserTimer { started_event_id } => (8, *started_event_id, 0),
        TaskKind::ActivityTimeout {
            scheduled_event_id,
            attempt,
            timeout,
        } => {
            to.timeout = timeout_number(*timeout);
            (9, *scheduled_event_id, i64::from(*attempt))
        }
        TaskKind::ActivityRetry {
            scheduled_event_id,
            attempt,
            ..
        } => (10, *scheduled_event_id, i64::from(*attempt)),
        TaskKind::WorkflowTaskTimeout {
            scheduled_event_id,
            attempt,
            timeout,
        } => {
            to.timeout = timeout_number(*timeout);
            (11, *scheduled_event_id, i64::from(*attempt))
        }
        TaskKind::WorkflowBackoff => (12, none, 0),
        TaskKind::RunTimeout => (13, none, 0),
        TaskKind::ExecutionTimeout => (14, none, 0),
        TaskKind::Retention => (15, none, 0),
        TaskKind::Visibility => (16, none, 0),
        TaskKind::ReplicateHistory {
            first_event_id,
            next_event_id,
            new_run_id,
            digest,
        } => {
            if let Some(digest) = digest {
                to.digest = Bytes::copy_from_slice(digest.as_bytes());
            }
            to.text = new_run_id.as_ref().map(ToString::to_string);
            (17, *first_event_id, next_event_id.get())
        }
        TaskKind::SyncActivity { scheduled_event_id } => (18, *scheduled_event_id, 0),
        TaskKind::SyncWorkflowState => (19, none, 0),
        TaskKind::ReplicateDelete => (20, none, 0),
        TaskKind::SyncUnwrittenRequests {
            last_event_id,
            added,
        } => {
            // A host below format level 7 ignores these two fields, and sends the whole buffer.
            to.stamp = added.map_or(0, |span| span.count.get().cast_signed());
            (
                30,
                *last_event_id,
                added.map_or(0, |span| span.first.into()),
            )
        }
        TaskKind::InheritDeletion => (31, none, 0),
        TaskKind::WorkerCheck {
            scheduled_event_id,
            attempt,
            ..
        } => (32, *scheduled_event_id, i64::from(*attempt)),
        TaskKind::ScheduleWake { event_id } => (21, *event_id, 0),
        TaskKind::ScheduleActions { event_id } => (22, *event_id, 0),
        TaskKind::BatchStep { event_id } => (23, *event_id, 0),
        TaskKind::Callback { id, attempt } => {
            to.text = Some(id.clone());
            (24, none, i64::from(*attempt))
        }
        TaskKind::NexusCall {
            scheduled_event_id,
            call,
            round,
        } => {
            to.text = (*call == NexusCall::Cancel).then(|| "cancel".to_owned());
            (25, *scheduled_event_id, i64::from(*round))
        }
        TaskKind::NexusTimeout {
            scheduled_event_id,
            timeout,
        } => {
            to.timeout = timeout_number(*timeout);
            (26, *scheduled_event_id, 0)
        }
        TaskKind::FastForward => (27, none, 0),
        TaskKind::Reapply {
            first_event_id,
            last_event_id,
        } => (28, *first_event_id, last_event_id.get()),
        TaskKind::Ledger {
            first_event_id,
            last_event_id,
            ends_local_activity,
        } => {
            to.stamp = (*ends_local_activity).into();
            (29, *first_event_id, last_event_id.get())
        }
    };
    (to.kind, to.event, to.number) = (number, event.get(), value);
}

fn read_kind(t: &stored::Task) -> Result<TaskKind, RecordError> {
    let event = EventId::new(t.event);
    let attempt = i32::try_from(t.number).unwrap_or(i32::MAX);
    Ok(match t.kind {
        1 => TaskKind::WorkflowTask {
            scheduled_event_id: event,
            attempt,
        },
        2 => TaskKind::Activity {
            scheduled_event_id: event,
            attempt,
            stamp: t.stamp,
        },
        3 => TaskKind::StartChild {
            initiated_event_id: event,
        },
        4 => TaskKind::SignalExternal {
            initiated_event_id: event,
        },
        5 => TaskKind::CancelExternal {
            initiated_event_id: event,
        },
        6 => TaskKind::Close,
        7 => TaskKind::DeleteExecution,
        8 => TaskKind::UserTimer {
            started_event_id: event,
        },
        9 => TaskKind::ActivityTimeout {
            scheduled_event_id: event,
            attempt,
            timeout: read_timeout(t.timeout)?,
        },
        10 => TaskKind::ActivityRetry {
            scheduled_event_id: event,
            attempt,
            stamp: t.stamp,
        },
        11 => TaskKind::WorkflowTaskTimeout {
            scheduled_event_id: event,
            attempt,
            timeout: read_timeout(t.timeout)?,
        },
        12 => TaskKind::WorkflowBackoff,
        13 => TaskKind::RunTimeout,
        14 => TaskKind::ExecutionTimeout,
        15 => TaskKind::Retention,
        16 => TaskKind::Visibility,
        17 => TaskKind::ReplicateHistory {
            first_event_id: event,
            next_event_id: EventId::new(t.number),
            new_run_id: t.text.as_deref().map(Into::into),
            digest: BranchDigest::from_bytes(&t.digest),
        },
        18 => TaskKind::SyncActivity {
            scheduled_event_id: event,
        },
        19 => TaskKind::SyncWorkflowState,
        20 => TaskKind::ReplicateDelete,
        21 => TaskKind::ScheduleWake { event_id: event },
        22 => TaskKind::ScheduleActions { event_id: event },
        23 => TaskKind::BatchStep { event_id: event },
        24 => TaskKind::Callback {
            id: t.text.clone().unwrap_or_default(),
            attempt,
        },
        25 => TaskKind::NexusCall {
            scheduled_event_id: event,
            call: t
                .text
                .as_ref()
                .map_or(NexusCall::Start, |_| NexusCall::Cancel),
            round: attempt,
        },
        26 => TaskKind::NexusTimeout {
            scheduled_event_id: event,
            timeout: read_timeout(t.timeout)?,
        },
        27 => TaskKind::FastForward,
        28 => TaskKind::Reapply {
            first_event_id: event,
            last_event_id: EventId::new(t.number),
        },
        29 => TaskKind::Ledger {
            first_event_id: event,
            last_event_id: EventId::new(t.number),
            ends_local_activity: t.stamp != 0,
        },
        30 => TaskKind::SyncUnwrittenRequests {
            last_event_id: event,
            added: (u32::try_from(t.number).ok())
                .zip(NonZeroU32::new(t.stamp.cast_unsigned()))
                .map(|(first, count)| BufferSpan { first, count }),
        },
        31 => TaskKind::InheritDeletion,
        32 => TaskKind::WorkerCheck {
            scheduled_event_id: event,
            attempt,
            stamp: t.stamp,
        },
        other => return Err(RecordError::Unknown("task kind", other.to_string())),
    })
}

fn timeout_number(timeout: Timeout) -> u32 {
    match timeout {
        Timeout::ScheduleToStart => 1,
        Timeout::StartToClose => 2,
        Timeout::ScheduleToClose => 3,
        Timeout::Heartbeat => 4,
    }
}

fn read_timeout(number: u32) -> Result<Timeout, RecordError> {
    Ok(match number {
        1 => Timeout::ScheduleToStart,
        2 => Timeout::StartToClose,
        3 => Timeout::ScheduleToClose,
        4 => Timeout::Heartbeat,
        other => return Err(RecordError::Unknown("timeout", other.to_string())),
    })
}
