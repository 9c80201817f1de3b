//! Applying the events of pauses.

use proto_ids::EventId;
use proto_messages::temporal::api::{
    enums::v1::WorkflowExecutionStatus,
    history::v1::{HistoryEvent, WorkflowExecutionPausedEventAttributes},
};

use crate::{
    MutableState,
    apply::Scope,
    component::{
        activity::{self, Pause},
        signal::PauseRequest,
        workflow_task::WorkflowTask,
    },
    event::{Attributes, event_time},
    task::TaskKind,
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    use Attributes as A;
    match attributes {
        A::WorkflowExecutionPausedEventAttributes(a) => {
            ms.add_pause_request(PauseRequest::Pause, &a.request_id, scope);
            ms.paused(event, a, scope);
        }
        A::WorkflowExecutionUnpausedEventAttributes(a) => {
            ms.add_pause_request(PauseRequest::Unpause, &a.request_id, scope);
            ms.unpaused(event, scope);
        }
        _ => {}
    }
    Ok(())
}

impl MutableState {
    fn paused(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionPausedEventAttributes,
        scope: &mut Scope<'_>,
    ) {
        let info = &mut self.execution_info.0;
        info.status = WorkflowExecutionStatus::Paused;
        info.pause = Some(Pause {
            rule_id: String::new(),
            time: event_time(event),
            identity: a.identity.clone(),
            reason: a.reason.clone(),
            request_id: a.request_id.clone(),
        });
        // An attempt that has no events needs none to end. One that history tells of is failed by an event of its own.
        let waits =
            |t: &WorkflowTask| t.started_event_id == EventId::default() && t.is_outside_history();
        if info.workflow_task.as_ref().is_some_and(waits) {
            info.workflow_task = None;
            info.workflow_task_attempt = 1;
        }
        scope.now(event, TaskKind::Visibility);
    }

    /// What was held back is due again: its tasks were dropped while the run was paused.
    fn unpaused(&mut self, event: &HistoryEvent, scope: &mut Scope<'_>) {
        let info = &mut self.execution_info.0;
        info.status = WorkflowExecutionStatus::Running;
        info.pause = None;
        activity::dispatch_again(self, event, scope);
        let start = &self.start;
        if !self.execution_info.first_workflow_task_scheduled
            && start.execution_time > start.start_time
        {
            scope.at(event, start.execution_time, TaskKind::WorkflowBackoff);
        }
        scope.now(event, TaskKind::Visibility);
    }
}
