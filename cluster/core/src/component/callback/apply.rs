//! Events that bring callbacks along, and those that end the run.

use proto_messages::temporal::api::{
    common::v1::Callback,
    enums::v1::{CallbackState, RetryState},
    history::v1::HistoryEvent,
};

use super::{CallbackInfo, record::item_key};
use crate::{
    MutableState,
    apply::Scope,
    event::{Attributes, event_time},
    limits::RESETTER,
    task::TaskKind,
};

impl MutableState {
    /// Takes note of callbacks that came with a start. The request id names one that attached itself to the run.
    pub(crate) fn add_callbacks(
        &mut self,
        event: &HistoryEvent,
        request_id: &str,
        callbacks: &[Callback],
        scope: &mut Scope<'_>,
    ) {
        for (n, callback) in callbacks.iter().enumerate() {
            // No event id: an event that waits in the buffer has none yet.
            let id = format!("{request_id}/{n}");
            scope.touch(item_key(&id));
            self.callbacks.insert(CallbackInfo {
                id,
                request_id: request_id.to_owned(),
                callback: callback.clone(),
                registered: event_time(event),
                state: CallbackState::Standby,
                ..CallbackInfo::default()
            });
        }
    }

    /// The run has ended: its callbacks are due, unless another run continues it and has them. No update is continued.
    pub(crate) fn call_back(
        &mut self,
        event: &HistoryEvent,
        attributes: &Attributes,
        scope: &mut Scope<'_>,
    ) {
        use Attributes as A;
        let is_carried = match attributes {
            A::WorkflowExecutionContinuedAsNewEventAttributes(_) => true,
            A::WorkflowExecutionFailedEventAttributes(a) => {
                a.retry_state() == RetryState::InProgress
            }
            A::WorkflowExecutionTimedOutEventAttributes(a) => {
                a.retry_state() == RetryState::InProgress
            }
            _ => false,
        };

        let ended_by_reset = matches!(attributes,
            A::WorkflowExecutionTerminatedEventAttributes(a) if a.identity == RESETTER);
        let due = self.execution_info.close_time;
        let is_due = |callback: &&mut CallbackInfo| {
            callback.state == CallbackState::Standby
                && !(is_carried && callback.update_id.is_empty())
        };
        for callback in self.callbacks.0.values_mut().filter(is_due) {
            callback.state = CallbackState::Scheduled;
            callback.ended_by_reset = ended_by_reset;
            callback.next_attempt = due;
            let id = callback.id.clone();
            scope.touch(item_key(&id));
            scope.at(event, due, TaskKind::Callback { id, attempt: 0 });
        }
    }
}
