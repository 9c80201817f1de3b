//! The start of a run: what its first event fixes, and the timers over the whole run.

mod apply;
mod fire;
mod record;
mod replica;
mod request;
mod state;
mod tasks;

use proto_messages::temporal::api::enums::v1::EventType;

pub(crate) use self::{
    record::{decode, encode},
    request::Timeouts,
};
pub use self::{
    request::Start,
    state::{BaseRun, Carried, Parent, StartInfo},
};
use super::Component;
use crate::task::TaskType;

pub(super) const COMPONENT: Component = Component {
    events: &[EventType::WorkflowExecutionStarted],
    apply: apply::apply,
    tasks: &[
        TaskType::WorkflowBackoff,
        TaskType::RunTimeout,
        TaskType::ExecutionTimeout,
    ],
    fire: fire::fire,
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    replicate: replica::replicate,
    ..Component::NONE
};
