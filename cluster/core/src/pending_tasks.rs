//! The pending tasks of a run, generated from its mutable state alone. The applier asks the same questions to
//! drop tasks whose reason has gone, so a task is either pending here or not worth storing. Each component
//! answers for its own.

use crate::{
    Limits, MutableState,
    component::{self, PendingTasks},
    task::{Task, TaskKind},
};

impl MutableState {
    /// Generates every pending task from mutable state: after reset, import, a change of shard owner or a lost outbox.
    pub fn pending_tasks(&self, limits: &Limits) -> Vec<Task> {
        let mut tasks = self.pending_tasks_by_own_clock(limits);
        self.set_wall_times(&mut tasks);
        tasks
    }

    /// [`Self::pending_tasks`] with times by the run's clock.
    pub(crate) fn pending_tasks_by_own_clock(&self, limits: &Limits) -> Vec<Task> {
        let is_zombie = self.execution_info.zombie;
        if is_zombie && self.is_running() {
            // An open zombie has no pending tasks until it wins or closes.
            return Vec::new();
        }
        let mut pending = PendingTasks {
            limits,
            last_version: self.last_version(),
            tasks: Vec::new(),
        };
        pending.add(pending.last_version, None, TaskKind::Visibility);
        for component in component::all() {
            (component.pending_tasks)(self, &mut pending);
        }
        if is_zombie {
            pending.tasks.retain(|task| task.kind.follows_close());
        }
        pending.tasks
    }

    /// Whether a task is still pending: the reason for it still stands.
    pub fn is_pending(&self, kind: &TaskKind) -> bool {
        // Tasks that need no reason in the state (visibility, replication, deletion) are always pending.
        component::of_task(kind.task_type())
            .is_none_or(|component| (component.is_pending)(self, kind))
    }
}

impl TaskKind {
    /// Whether the task reports or removes a closed run. A closed zombie has these tasks too.
    pub fn follows_close(&self) -> bool {
        matches!(self, Self::Close | Self::Callback { .. } | Self::Retention)
    }
}
