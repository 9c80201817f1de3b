//! Requests to pause a run and to let it go on.

use proto_ids::EventId;
use proto_messages::temporal::api::{
    enums::v1::WorkflowTaskFailedCause,
    history::v1::{
        WorkflowExecutionPausedEventAttributes, WorkflowExecutionUnpausedEventAttributes,
    },
};

use crate::{
    Refusal, Reply, component::workflow_task, decision::Decision, event::Attributes,
    request::Decide,
};

/// Pauses the run.
#[derive(Clone, Debug, Default)]
pub struct PauseWorkflow {
    /// The identity of the operator.
    pub identity: String,
    /// The reason.
    pub reason: String,
    /// Dedup id.
    pub request_id: String,
}

impl Decide for PauseWorkflow {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let info = &decision.ms.execution_info;
        if let Some(pause) = &info.pause {
            if !self.request_id.is_empty() && pause.request_id == self.request_id {
                decision.reply = Reply::Duplicate;
                return Ok(());
            }
            return Err(Refusal::Precondition("workflow is already paused.".into()));
        }
        let start = &decision.ms.start;
        let is_delayed = start.execution_time > start.start_time;
        if start.parent.is_some() && !info.first_workflow_task_scheduled && !is_delayed {
            // Its parent releases its first workflow task, and does so once.
            let text = "the workflow waits for its parent to record its start";
            return Err(Refusal::NotReady(text.into()));
        }
        decision.ms.check_room(decision.ctx.limits)?;
        if !decision.ms.has_started_workflow_task() {
            decision.drop_speculative();
        }
        // Nothing else would end a workflow task that no worker has taken.
        let task = decision.ms.execution_info.workflow_task.as_ref();
        if task.is_some_and(|t| t.started_event_id == EventId::default() && !t.is_outside_history())
        {
            let cause = WorkflowTaskFailedCause::WorkflowPauseRequestedBeforeTaskStarted;
            workflow_task::end_by_server(decision, cause)?;
        }
        let paused = WorkflowExecutionPausedEventAttributes {
            identity: self.identity,
            reason: self.reason,
            request_id: self.request_id,
        };
        record(
            decision,
            Attributes::WorkflowExecutionPausedEventAttributes(paused),
        )
    }
}

/// Lets the run go on.
#[derive(Clone, Debug, Default)]
pub struct UnpauseWorkflow {
    /// The identity of the operator.
    pub identity: String,
    /// The reason.
    pub reason: String,
    /// Dedup id.
    pub request_id: String,
}

impl Decide for UnpauseWorkflow {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        if !decision.ms.is_paused() {
            return Err(Refusal::Precondition("workflow is not paused.".into()));
        }
        record(
            decision,
            Attributes::WorkflowExecutionUnpausedEventAttributes(
                WorkflowExecutionUnpausedEventAttributes {
                    identity: self.identity,
                    reason: self.reason,
                    request_id: self.request_id,
                },
            ),
        )?;
        decision.schedule_workflow_task()
    }
}

/// Records the event. Workers that are older than it pass over it.
fn record(decision: &mut Decision<'_>, attributes: Attributes) -> Result<(), Refusal> {
    let mut event = decision.event(attributes);
    event.worker_may_ignore = true;
    decision.record_event(event)
}
