//! What a transaction writes to one run, until it is submitted.

use cluster_core::{Delta, Durability, Task, TaskKind};
use cluster_shard_state::Rescheduled;
use proto_ids::RunId;
use schema_store::execution::{BranchRecord, HistoryNode};

/// The change of the workflow id's current pointer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CurrentChange {
    /// It stays. (When it names a run that closes, its status follows by itself.)
    #[default]
    Keep,
    /// It names this run now, whatever it named before.
    Become,
}

/// The staged write of one run.
pub(super) struct Staged {
    pub(super) run_id: RunId,
    pub(super) delete: bool,
    pub(super) delta: Delta,
    pub(super) nodes: Vec<HistoryNode>,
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

    /// Takes back the tasks that only an open run needs: each would be stored, and load the run only to find nothing to do.
    pub(super) fn drop_tasks_of_open(&mut self) {
        use TaskKind::{
            Activity, ActivityTimeout, RunTimeout, UserTimer, WorkflowTask, WorkflowTaskTimeout,
        };
        self.tasks.retain(|task| {
            !matches!(
                task.kind,
                WorkflowTask { .. }
                    | WorkflowTaskTimeout { .. }
                    | Activity { .. }
                    | ActivityTimeout { .. }
                    | UserTimer { .. }
                    | RunTimeout
            )
        });
    }
}
