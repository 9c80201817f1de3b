//! A task as it arrives, taken apart and checked.

use cluster_core::component::standalone::ToldActivity;
use proto_ids::{NamespaceId, RunKey, TaskId};
use proto_messages::standalone;
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, SyncActivityTaskAttributes, replication_task::Attributes,
};

use super::{Malformed, items_from_wire};

mod history;
mod state;

pub use history::{IncomingHistory, NewRun};
pub use state::{IncomingState, of_standalone};

/// The archetype of Temporal's schedules that are not workflows. Temporal 1.32 also writes one to
/// reserve the id of every other schedule. They have no events, and Meridian cannot run them.
const SCHEDULER_ARCHETYPE: u32 = 403_648_407;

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
            (_, Some(Attributes::SyncVersionedTransitionTaskAttributes(a)))
                if a.archetype_id == SCHEDULER_ARCHETYPE =>
            {
                Kind::Nothing
            }
            (_, Some(Attributes::VerifyVersionedTransitionTaskAttributes(a)))
                if a.archetype_id == SCHEDULER_ARCHETYPE =>
            {
                Kind::Nothing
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

/// The ids of the run that a task is about, as they are on the wire.
#[derive(Clone, Copy, Debug, Default)]
struct RunIds<'a> {
    namespace_id: &'a str,
    workflow_id: &'a str,
    run_id: &'a str,
    /// Present in the kinds of task that can be about a standalone activity.
    archetype_id: Option<u32>,
}

/// The run a task is about, from its attributes or, where it has none, from its raw form.
pub fn run_key(task: &ReplicationTask) -> RunKey {
    let ids = run_ids(task);
    let key = RunKey::new(ids.namespace_id, ids.workflow_id, ids.run_id);
    match ids.archetype_id {
        Some(archetype_id) => standalone::key_of(key, archetype_id),
        None => key,
    }
}

/// The namespace of [`run_key`], without a copy of the other ids.
pub fn namespace_id(task: &ReplicationTask) -> NamespaceId {
    run_ids(task).namespace_id.into()
}

fn run_ids(task: &ReplicationTask) -> RunIds<'_> {
    macro_rules! ids {
        ($a:expr, $archetype_id:expr) => {
            RunIds {
                namespace_id: &$a.namespace_id,
                workflow_id: &$a.workflow_id,
                run_id: &$a.run_id,
                archetype_id: $archetype_id,
            }
        };
    }
    match &task.attributes {
        Some(Attributes::HistoryTaskAttributes(a)) => ids!(a, None),
        Some(Attributes::SyncActivityTaskAttributes(a)) => ids!(a, None),
        Some(Attributes::SyncHsmAttributes(a)) => ids!(a, None),
        Some(Attributes::BackfillHistoryTaskAttributes(a)) => ids!(a, None),
        Some(Attributes::VerifyVersionedTransitionTaskAttributes(a)) => {
            ids!(a, Some(a.archetype_id))
        }
        Some(Attributes::SyncVersionedTransitionTaskAttributes(a)) => ids!(a, Some(a.archetype_id)),
        Some(Attributes::SyncWorkflowStateTaskAttributes(a)) => {
            let state = a.workflow_state.as_ref();
            let info = state.and_then(|s| s.execution_info.as_ref());
            let execution_state = state.and_then(|s| s.execution_state.as_ref());
            RunIds {
                namespace_id: info.map_or("", |i| &i.namespace_id),
                workflow_id: info.map_or("", |i| &i.workflow_id),
                run_id: execution_state.map_or("", |s| &s.run_id),
                archetype_id: None,
            }
        }
        _ => match &task.raw_task_info {
            Some(raw) => ids!(raw, Some(raw.archetype_id)),
            None => RunIds::default(),
        },
    }
}
