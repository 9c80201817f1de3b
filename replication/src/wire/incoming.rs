//! A task as it arrives, taken apart and checked.

use cluster_core::{
    EventBatch, NonHistoryState, VersionItem,
    component::{standalone::ToldActivity, start::BaseRun},
};
use proto_ids::{EventId, RunId, RunKey, TaskId};
use proto_messages::temporal::server::api::{
    enums::v1::ReplicationTaskType,
    history::v1::VersionHistories,
    replication::v1::{
        HistoryTaskAttributes, NewRunInfo, ReplicationTask, SyncActivityTaskAttributes,
        replication_task::Attributes,
    },
};
use proto_messages::{meridian::replication::v1::RunState, standalone};

use super::{
    Malformed, batch_from_blob, batches_from_blobs, items_from_wire, non_history_from_wire,
};

mod state;

pub use state::{IncomingState, of_standalone};

/// A replication task from another cluster.
#[derive(Clone, Debug)]
pub struct IncomingTask {
    /// Its position in the source's queue.
    pub task_id: TaskId,
    /// The run.
    pub key: RunKey,
    /// Its kind.
    pub kind: Kind,
}

/// The kind of an incoming task.
#[derive(Clone, Debug)]
pub enum Kind {
    /// Apply events.
    History(Box<IncomingHistory>),
    /// Take over an activity's in-flight state.
    Activity(Box<SyncActivityTaskAttributes>),
    /// Have the events up to a state, then take over what they do not tell.
    State(Box<IncomingState>),
    /// Come to the state that a Temporal Server has of a standalone activity. None where the task has not all of it.
    Standalone(Option<Box<ToldActivity>>),
    /// Delete the run.
    Delete,
    /// Without meaning in a stream.
    Nothing,
    /// Of an unknown type.
    Unknown(i32),
}

/// Events of one branch.
#[derive(Clone, Debug)]
pub struct IncomingHistory {
    /// The whole branch at its source; may reach past the events.
    pub items: Vec<VersionItem>,
    /// At least one batch; gapless.
    pub batches: Vec<EventBatch>,
    /// The run this one continues as, when the last batch closed it.
    pub new_run: Option<NewRun>,
    /// State of the run outside history.
    pub non_history: NonHistoryState,
}

/// First batch of a run that comes with the end of another one.
#[derive(Clone, Debug)]
pub struct NewRun {
    /// The run.
    pub run_id: RunId,
    /// Its first batch.
    pub batch: EventBatch,
    /// State of it outside history.
    pub non_history: NonHistoryState,
}

impl IncomingTask {
    /// Takes a task apart.
    pub fn read(task: &ReplicationTask) -> Result<Self, Malformed> {
        let task_type = ReplicationTaskType::try_from(task.task_type);
        let kind = match (task_type, &task.attributes) {
            (_, Some(Attributes::SyncVersionedTransitionTaskAttributes(a)))
                if a.archetype_id == standalone::ARCHETYPE =>
            {
                Kind::Standalone(state::of_standalone(
                    a.versioned_transition_artifact.as_ref(),
                )?)
            }
            (_, Some(Attributes::VerifyVersionedTransitionTaskAttributes(a)))
                if a.archetype_id == standalone::ARCHETYPE =>
            {
                Kind::Standalone(None)
            }
            (
                Ok(ReplicationTaskType::HistoryV2Task),
                Some(Attributes::HistoryTaskAttributes(a)),
            ) => Kind::History(IncomingHistory::read(a)?.into()),
            (
                Ok(ReplicationTaskType::SyncActivityTask),
                Some(Attributes::SyncActivityTaskAttributes(a)),
            ) => Kind::Activity(Box::new(a.clone())),
            (
                Ok(ReplicationTaskType::SyncWorkflowStateTask),
                Some(Attributes::SyncWorkflowStateTaskAttributes(a)),
            ) => Kind::State(state::of_closed(a)?.into()),
            (
                Ok(ReplicationTaskType::BackfillHistoryTask),
                Some(Attributes::BackfillHistoryTaskAttributes(a)),
            ) => Kind::State(state::of_backfill(a)?.into()),
            (
                Ok(ReplicationTaskType::VerifyVersionedTransitionTask),
                Some(Attributes::VerifyVersionedTransitionTaskAttributes(a)),
            ) => Kind::State(IncomingState::at(items_from_wire(&a.event_version_history)).into()),
            (
                Ok(ReplicationTaskType::SyncVersionedTransitionTask),
                Some(Attributes::SyncVersionedTransitionTaskAttributes(a)),
            ) => Kind::State(state::of_transition(a)?.into()),
            (Ok(ReplicationTaskType::DeleteExecutionTask), _) => Kind::Delete,
            (
                Ok(
                    ReplicationTaskType::SyncShardStatusTask
                    | ReplicationTaskType::HistoryMetadataTask,
                ),
                _,
            ) => Kind::Nothing,
            (Ok(ReplicationTaskType::SyncHsmTask), Some(Attributes::SyncHsmAttributes(a))) => {
                Kind::State(state::of_machines(a)?.into())
            }
            _ => Kind::Unknown(task.task_type),
        };
        Ok(Self {
            task_id: task.source_task_id.into(),
            key: run_key(task),
            kind,
        })
    }
}

impl IncomingHistory {
    fn read(a: &HistoryTaskAttributes) -> Result<Self, Malformed> {
        let batches = match &a.events {
            Some(events) if !events.data.is_empty() => vec![batch_from_blob(events)?],
            _ => at_least_one(batches_from_blobs(&a.events_batches)?)?,
        };
        if batches.iter().any(|b| b.version() != batches[0].version()) {
            return Err(Malformed(
                "a task contains events of two failover versions".to_owned(),
            ));
        }
        let new_run = match &a.new_run_events {
            Some(events) if !events.data.is_empty() => Some(NewRun {
                run_id: match a.new_run_id.as_str() {
                    "" => continued_as(&batches).ok_or_else(|| absent("id of the new run"))?,
                    id => RunId::new(id),
                },
                batch: batch_from_blob(events)?,
                non_history: non_history(a.new_run_state.as_ref()),
            }),
            _ => None,
        };
        let mut non_history = non_history(a.run_state.as_ref());
        if let Some(base) = &a.base_execution_info {
            non_history.base = Some(BaseRun::from_replica(base));
        }
        Ok(Self {
            items: items_from_wire(&a.version_history_items),
            batches,
            new_run,
            non_history,
        })
    }

    /// First event.
    pub fn first(&self) -> EventId {
        self.batches[0].first_event_id()
    }
}

/// The run that a run's last event names as its continuation.
fn continued_as(batches: &[EventBatch]) -> Option<RunId> {
    use proto_messages::temporal::api::history::v1::history_event::Attributes as Event;
    let last = batches.last()?.events.last()?;
    let id = match last.attributes.as_ref()? {
        Event::WorkflowExecutionContinuedAsNewEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionCompletedEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionFailedEventAttributes(a) => &a.new_execution_run_id,
        Event::WorkflowExecutionTimedOutEventAttributes(a) => &a.new_execution_run_id,
        _ => return None,
    };
    (!id.is_empty()).then(|| RunId::new(id))
}

fn new_run(info: Option<&NewRunInfo>) -> Result<Option<NewRun>, Malformed> {
    match info {
        Some(NewRunInfo {
            run_id,
            event_batch: Some(events),
        }) if !events.data.is_empty() => Ok(Some(NewRun {
            run_id: RunId::new(run_id),
            batch: batch_from_blob(events)?,
            non_history: NonHistoryState::default(),
        })),
        _ => Ok(None),
    }
}

fn non_history(sent_state: Option<&RunState>) -> NonHistoryState {
    sent_state.map(non_history_from_wire).unwrap_or_default()
}

/// Items of the current branch.
fn current_items(histories: &VersionHistories) -> Result<Vec<VersionItem>, Malformed> {
    usize::try_from(histories.current_version_history_index)
        .ok()
        .and_then(|current| histories.histories.get(current))
        .map(|current| items_from_wire(&current.items))
        .ok_or_else(|| absent("current version history"))
}

/// The run a task is about, from its attributes or, where it has none, from its raw form.
pub fn run_key(task: &ReplicationTask) -> RunKey {
    macro_rules! key {
        ($a:expr) => {
            RunKey::new(
                $a.namespace_id.as_str(),
                $a.workflow_id.as_str(),
                $a.run_id.as_str(),
            )
        };
    }
    match &task.attributes {
        Some(Attributes::HistoryTaskAttributes(a)) => key!(a),
        Some(Attributes::SyncActivityTaskAttributes(a)) => key!(a),
        Some(Attributes::SyncHsmAttributes(a)) => key!(a),
        Some(Attributes::BackfillHistoryTaskAttributes(a)) => key!(a),
        Some(Attributes::VerifyVersionedTransitionTaskAttributes(a)) => {
            standalone::key_of(key!(a), a.archetype_id)
        }
        Some(Attributes::SyncVersionedTransitionTaskAttributes(a)) => {
            standalone::key_of(key!(a), a.archetype_id)
        }
        Some(Attributes::SyncWorkflowStateTaskAttributes(a)) => {
            let state = a.workflow_state.as_ref();
            let info = state.and_then(|s| s.execution_info.as_ref());
            let run_id = state
                .and_then(|s| s.execution_state.as_ref())
                .map(|s| s.run_id.as_str());
            RunKey::new(
                info.map_or("", |i| i.namespace_id.as_str()),
                info.map_or("", |i| i.workflow_id.as_str()),
                run_id.unwrap_or_default(),
            )
        }
        _ => task
            .raw_task_info
            .as_ref()
            .map(|raw| standalone::key_of(key!(raw), raw.archetype_id))
            .unwrap_or_default(),
    }
}

fn at_least_one(batches: Vec<EventBatch>) -> Result<Vec<EventBatch>, Malformed> {
    if batches.is_empty() {
        Err(absent("events"))
    } else {
        Ok(batches)
    }
}

fn absent(what: &str) -> Malformed {
    Malformed(format!("the task has no {what}"))
}
