//! Signals, and starts that found the run open and attached themselves: both are told apart by request ids.

mod apply;
mod attach;
mod options;
mod pause_requests;
mod record;
mod request;
mod state;
mod sync;

use proto_messages::temporal::{
    api::enums::v1::EventType, server::api::persistence::v1::WorkflowMutableState,
};

pub(crate) use self::attach::record_updated;
pub use self::{
    attach::{Attach, attached_key},
    options::UpdateWorkflowOptions,
    pause_requests::PauseRequest,
    request::{Signal, SignalWithStart},
    state::SignalRequestIds,
};
pub(crate) use self::{options::repeat, request::signaled};
use super::Component;
use crate::MutableState;

pub(super) const COMPONENT: Component = Component {
    events: &[
        EventType::WorkflowExecutionSignaled,
        EventType::WorkflowExecutionOptionsUpdated,
    ],
    apply: apply::apply,
    place: apply::place,
    describe: attach::describe,
    rows: Some(record::ROWS),
    replicate,
    ..Component::NONE
};

fn replicate(ms: &MutableState, to: &mut WorkflowMutableState) {
    let ids = ms.signal_request_ids.0.keys();
    let ids = ids.filter(|id| !pause_requests::is_pause_key(id));
    to.signal_requested_ids = ids.cloned().collect();
    let info = to.execution_info.get_or_insert_default();
    info.signal_count = ms.execution_info.signal_count;
}
