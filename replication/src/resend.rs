//! The task that resends a run's history.

use cluster_core::{MutableState, Task, TaskKind};

/// The task that sends a run's last batch again. A peer fetches the earlier events that it is
/// missing, and repairs a copy that differs.
pub(crate) fn resend_last_batch(run: &MutableState) -> Option<Task> {
    let history = run.versions.current();
    let last = history.last()?;
    Some(Task {
        version: last.version,
        fire_at: None,
        kind: TaskKind::ReplicateHistory {
            first_event_id: last.event_id,
            next_event_id: last.event_id.next(),
            new_run_id: None,
            digest: history.digest,
        },
    })
}
