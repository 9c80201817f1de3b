//! Updates: requests to the workflow that it may refuse, and answers. One is in flight, in memory only, until the
//! worker has accepted it; from then on history tells of it, and a run remembers each by its id. A refused one leaves no
//! trace.

mod admit;
mod apply;
mod in_flight;
mod message;
mod reapply;
mod record;
mod replica;
mod stage;
mod state;

use proto_messages::temporal::api::enums::v1::{EventType, WorkflowTaskFailedCause as Cause};
pub use proto_messages::temporal::api::update::v1::Request;

pub(crate) use self::reapply::{
    admitted_again, callbacks_in, is_being_asked, is_taken, take_waiting,
};
pub use self::{
    in_flight::InFlightUpdates,
    stage::UpdateStage,
    state::{UpdateInfo, Updates},
};
use super::{Component, Messages};
use crate::{MutableState, command::command};

pub(super) const COMPONENT: Component = Component {
    events: &[
        EventType::WorkflowExecutionUpdateAdmitted,
        EventType::WorkflowExecutionUpdateAccepted,
        EventType::WorkflowExecutionUpdateCompleted,
    ],
    apply: apply::apply,
    place: apply::place,
    commands: &[command!(
        ProtocolMessage,
        ProtocolMessageCommandAttributes,
        message,
        Cause::BadUpdateWorkflowExecutionMessage
    )],
    messages: Some(Messages {
        are_waiting: |ms| ms.updates_in_flight.has_unsent(),
        send: |ms, carry| {
            ms.updates_in_flight
                .send(carry, ms.execution_info.workflow_task.as_ref())
        },
        end_sent: |ms, failed| ms.updates_in_flight.end_sent(failed),
    }),
    rows: Some(record::ROWS),
    broken,
    replicate: replica::replicate,
    ..Component::NONE
};

fn broken(ms: &MutableState) -> Option<&'static str> {
    let wrong = |u: &UpdateInfo| {
        !ms.is_written(u.accepted_event_id) || !ms.is_written(u.completed_event_id)
    };
    let any = ms.updates.values().any(wrong);
    any.then_some("an update was accepted, and then completed")
}
