//! What a transaction writes to one run, until it is submitted.

use cluster_core::{BranchToken, Delta, Durability, EventBatch, MutableState, Task, TaskKind};
use cluster_shard_state::Rescheduled;
use proto_ids::RunId;
use proto_messages::{
    Wire,
    temporal::api::{enums::v1::EventType, history::v1::History},
};
use schema_store::execution::{BranchRecord, HistoryNode};

/// The change of the workflow id's current pointer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CurrentChange {
    /// It stays. (When it names a run that closes, its status follows by itself.)
    #[default]
    Keep,
    /// It names this run now, whatever it named before.
    Become,
    /// It is removed, if it names this run.
    Vacate,
}

/// The staged write of one run.
pub(super) struct Staged {
    pub(super) run_id: RunId,
    pub(super) delete: bool,
    /// Stored items are deleted even if the run has no row.
    pub(super) overwrites: bool,
    pub(super) delta: Delta,
    pub(super) nodes: Vec<HistoryNode>,
    /// How many of the nodes only schedule or start a workflow task.
    pub(super) workflow_task_nodes: usize,
    pub(super) branches: Vec<BranchRecord>,
    pub(super) tasks: Vec<Task>,
    pub(super) rescheduled: Vec<Rescheduled>,
    pub(super) durability: Durability,
    pub(super) current: CurrentChange,
}

impl Staged {
    /// Whether tasks move, and nothing else is staged.
    pub(super) fn only_moves(&self) -> bool {
        let is_written = !self.nodes.is_empty() || !self.branches.is_empty() || self.delete;
        let is_current = self.current != CurrentChange::Keep;
        !self.rescheduled.is_empty() && self.tasks.is_empty() && !is_written && !is_current
    }

    /// Whether its only events, if any, schedule or start a workflow task of an existing run.
    pub(super) fn only_begins_workflow_task(&self) -> bool {
        self.nodes.len() == self.workflow_task_nodes
            && self.current == CurrentChange::Keep
            && !self.delete
    }

    /// Takes back the tasks of what has ended in `run`: each would be stored, and load the run only to find nothing to do.
    pub(super) fn drop_obsolete_tasks(&mut self, run: &MutableState) {
        use TaskKind::{
            Activity, ActivityTimeout, RunTimeout, UserTimer, WorkflowTask, WorkflowTaskTimeout,
        };
        let workflow_task = run.execution_info.workflow_task.as_ref();
        self.tasks.retain(|task| match &task.kind {
            WorkflowTask {
                scheduled_event_id, ..
            }
            | WorkflowTaskTimeout {
                scheduled_event_id, ..
            } => {
                run.is_running()
                    && workflow_task
                        .is_some_and(|task| task.scheduled_event_id == *scheduled_event_id)
            }
            Activity {
                scheduled_event_id, ..
            }
            | ActivityTimeout {
                scheduled_event_id, ..
            } => run.is_running() && run.activities.contains_key(scheduled_event_id),
            UserTimer { .. } | RunTimeout => run.is_running(),
            _ => true,
        });
    }
}

/// The stronger of two durabilities, for several decisions of one transaction.
pub(super) fn stronger(a: Durability, b: Durability) -> Durability {
    let rank = |d: Durability| match d {
        Durability::None => 0,
        Durability::Volatile => 1,
        Durability::WriteBehind => 2,
        Durability::Durable => 3,
    };
    if rank(a) >= rank(b) { a } else { b }
}

pub(super) fn node_of(branch: &BranchToken, batch: EventBatch) -> HistoryNode {
    HistoryNode {
        tree_id: branch.tree_id.clone(),
        branch_id: branch.branch_id.clone(),
        node_id: batch.first_event_id().get(),
        next_node_id: batch.next_event_id().get(),
        data: History {
            events: batch.events,
        }
        .to_wire(),
    }
}

/// Whether the batch only schedules or starts a workflow task.
pub(super) fn begins_workflow_task(batch: &EventBatch) -> bool {
    batch.events.iter().all(|event| {
        matches!(
            event.event_type(),
            EventType::WorkflowTaskScheduled | EventType::WorkflowTaskStarted
        )
    })
}
