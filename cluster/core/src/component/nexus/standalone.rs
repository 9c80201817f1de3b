//! A standalone Nexus operation: a run without a worker that has one operation and closes with it.
//!
//! It has no state beyond the pending operation and its events, so storage, replication and
//! conflict resolution treat it like any run.

use proto_messages::{
    standalone::DIVISION_ATTRIBUTE,
    standalone_operation::{DIVISION, keyword},
    temporal::api::{
        history::v1::{HistoryEvent, NexusOperationCancelRequestedEventAttributes},
        workflow::v1::PendingNexusOperationInfo,
    },
};

use super::describe;
use crate::{MutableState, Refusal, component::marker, decision::Decision, event::Attributes as A};

/// The marker that records the attempts of an operation when it ends. Attempts have no events, and
/// those of a closed run are not replicated.
const LAST_STATE: &str = "last state";

impl MutableState {
    /// Whether the run is a standalone Nexus operation.
    pub fn is_standalone_operation(&self) -> bool {
        let attributes = self.execution_info.search_attributes.as_ref();
        self.key.workflow_id.operation_id().is_some()
            && keyword(attributes, DIVISION_ATTRIBUTE).as_deref() == Some(DIVISION)
    }
}

/// Describes the pending operation if the run is a standalone operation.
pub(crate) fn pending(decision: &Decision<'_>) -> Option<Box<PendingNexusOperationInfo>> {
    let operation = decision.ms.nexus_operations.values().next()?;
    let is_standalone = decision.ms.is_standalone_operation();
    is_standalone.then(|| Box::new(describe::told(operation, decision.now())))
}

/// Records the attempts of a standalone operation before its run is terminated.
pub(crate) fn record_last_state(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    pending(decision).map_or(Ok(()), |state| marker::mark(decision, LAST_STATE, &*state))
}

/// Forwards a cancellation of the run to its operation, and closes the run once the operation has
/// ended. `before` is the result of [`pending`] at the start of the decision.
pub(crate) fn settle(
    decision: &mut Decision<'_>,
    before: Option<Box<PendingNexusOperationInfo>>,
) -> Result<(), Refusal> {
    let Some(before) = before.filter(|_| decision.ms.is_running()) else {
        return Ok(());
    };
    let close = decision.written_events().find_map(close_event);
    if let Some(close) = close {
        marker::mark(decision, LAST_STATE, &*before)?;
        decision.write(close)?;
    } else if decision.ms.execution_info.cancel_request.is_some()
        && before.cancellation_info.is_none()
    {
        let requested = NexusOperationCancelRequestedEventAttributes {
            scheduled_event_id: before.scheduled_event_id,
            ..Default::default()
        };
        decision.write(A::NexusOperationCancelRequestedEventAttributes(requested))?;
    }
    Ok(())
}

/// Returns the event that closes the run, if `event` ends its operation.
fn close_event(event: &HistoryEvent) -> Option<A> {
    Some(match event.attributes.as_ref()? {
        A::NexusOperationCompletedEventAttributes(_) => {
            A::WorkflowExecutionCompletedEventAttributes(Default::default())
        }
        A::NexusOperationFailedEventAttributes(_) => {
            A::WorkflowExecutionFailedEventAttributes(Default::default())
        }
        A::NexusOperationCanceledEventAttributes(_) => {
            A::WorkflowExecutionCanceledEventAttributes(Default::default())
        }
        A::NexusOperationTimedOutEventAttributes(_) => {
            A::WorkflowExecutionTimedOutEventAttributes(Default::default())
        }
        _ => return None,
    })
}
