//! Events that close a run.

use proto_ids::EventId;
use proto_messages::temporal::api::{
    enums::v1::WorkflowExecutionStatus, history::v1::HistoryEvent,
};

use crate::{
    MutableState,
    apply::Scope,
    event::{Attributes, event_time},
    limits::{SERVER, VERSION_CONFLICT},
    task::TaskKind,
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    ms.closed_by(event, attributes, scope);
    Ok(())
}

/// Returns the run that a close event starts: by continue-as-new, a retry or a cron schedule.
pub fn successor_of(event: &HistoryEvent) -> Option<&str> {
    use Attributes as A;
    let run_id = match event.attributes.as_ref()? {
        A::WorkflowExecutionCompletedEventAttributes(a) => &a.new_execution_run_id,
        A::WorkflowExecutionFailedEventAttributes(a) => &a.new_execution_run_id,
        A::WorkflowExecutionTimedOutEventAttributes(a) => &a.new_execution_run_id,
        A::WorkflowExecutionContinuedAsNewEventAttributes(a) => &a.new_execution_run_id,
        _ => return None,
    };
    (!run_id.is_empty()).then_some(run_id)
}

impl MutableState {
    fn closed_by(&mut self, event: &HistoryEvent, attributes: &Attributes, scope: &mut Scope<'_>) {
        use Attributes as A;
        use WorkflowExecutionStatus as S;
        let status = match attributes {
            A::WorkflowExecutionCompletedEventAttributes(_) => S::Completed,
            A::WorkflowExecutionFailedEventAttributes(_) => S::Failed,
            A::WorkflowExecutionTimedOutEventAttributes(_) => S::TimedOut,
            A::WorkflowExecutionCanceledEventAttributes(_) => S::Canceled,
            A::WorkflowExecutionTerminatedEventAttributes(a) => {
                self.execution_info.0.ended_by_conflict =
                    a.identity == SERVER && a.reason == VERSION_CONFLICT;
                S::Terminated
            }
            A::WorkflowExecutionContinuedAsNewEventAttributes(_) => S::ContinuedAsNew,
            _ => return,
        };
        let at = event_time(event);
        self.execution_info.0.status = status;
        // Zero means "open", so a close event without a time still closes.
        self.execution_info.0.close_time = if at.is_zero() {
            proto_ids::Timestamp::from_nanos(1)
        } else {
            at
        };
        self.execution_info.0.close_event_id = EventId::new(event.event_id);
        self.execution_info.0.close_batch_first_event_id = scope.batch_first;
        self.execution_info.0.workflow_task = None;
        self.execution_info.0.sticky = None;
        self.continued_by(successor_of(event).unwrap_or_default());
        scope.now(event, TaskKind::Close);
        scope.now(event, TaskKind::Visibility);
        scope.at(
            event,
            self.execution_info.close_time.plus(scope.limits.retention),
            TaskKind::Retention,
        );
        self.call_back(event, attributes, scope);
    }
}
