//! Timer tasks over the whole run that are due.

use crate::{Refusal, component::close, decision::Decision, task::TaskKind};

pub(super) fn fire(decision: &mut Decision<'_>, task: &TaskKind) -> Result<(), Refusal> {
    match task {
        TaskKind::WorkflowBackoff => end_backoff(decision),
        TaskKind::RunTimeout | TaskKind::ExecutionTimeout => close::time_out(decision),
        _ => Ok(()),
    }
}

/// The delay before the first workflow task is over.
fn end_backoff(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    // A run that is paused is asked again when it goes on.
    if !decision.ms.is_pending(&TaskKind::WorkflowBackoff)
        || decision.ms.is_paused()
        || decision.ms.start.execution_time > decision.now()
    {
        return Ok(());
    }
    if decision.ms.has_speculative_workflow_task() {
        // Nothing else would bring it back.
        return decision.convert_speculative();
    }
    decision.add_workflow_task_scheduled_event().map(|_| ())
}
