//! The pending tasks of children.

use proto_ids::EventId;

use crate::{
    MutableState,
    component::PendingTasks,
    task::{Task, TaskKind},
};

/// Whatever becomes of it later, a child is started by an open parent only, as in Temporal.
pub(super) fn is_pending(ms: &MutableState, kind: &TaskKind) -> bool {
    let TaskKind::StartChild { initiated_event_id } = kind else {
        return false;
    };
    let child = ms.children.get(initiated_event_id);
    ms.is_running() && child.is_some_and(|c| c.started_event_id == EventId::default())
}

impl MutableState {
    /// Tasks that ask every child that was started for its end. A child tells it once; a history that another branch
    /// replaces may have been what it was told to.
    pub fn ask_children(&self) -> Vec<Task> {
        let started = self
            .children
            .values()
            .filter(|c| c.started_event_id > EventId::default());
        let ask = started.map(|child| Task {
            version: child.version,
            fire_at: None,
            kind: TaskKind::StartChild {
                initiated_event_id: child.initiated_event_id,
            },
        });
        ask.filter(|_| self.is_running()).collect()
    }
}

pub(super) fn pending_tasks(ms: &MutableState, pending: &mut PendingTasks<'_>) {
    // A child reports its result once. If the parent was closed then and is reset later, the new run
    // has to request the result again. For a started child, the task does that.
    let checks_started = ms.is_running() && ms.is_reset_run();
    for child in ms.children.values() {
        let kind = TaskKind::StartChild {
            initiated_event_id: child.initiated_event_id,
        };
        if checks_started || is_pending(ms, &kind) {
            pending.add(child.version, None, kind);
        }
    }
}
