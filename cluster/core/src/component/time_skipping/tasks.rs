//! The timer of a fast-forward: it ends one whose target comes while the run is busy.

use crate::{MutableState, component::PendingTasks, task::TaskKind};

/// The task does not tell which fast-forward it was made for, so any is good while one is under way.
pub(super) fn is_pending(ms: &MutableState, _: &TaskKind) -> bool {
    ms.is_running() && ms.time_skipping.pending_target().is_some()
}

pub(super) fn pending_tasks(ms: &MutableState, pending: &mut PendingTasks<'_>) {
    if let Some(target) = ms.time_skipping.pending_target()
        && ms.is_running()
    {
        pending.add(pending.last_version, Some(target), TaskKind::FastForward);
    }
}
