//! Time skipping: a run that only waits moves its clock on to what it waits for. A run's clock is the wall clock plus what was
//! skipped. Its events and all times in its state are by that clock; only the first event, with the times in it, is by the wall
//! clock, as in Temporal. Tasks get the time of the wall clock when they leave the core, and timer tasks are made anew at every
//! skip: the earlier ones come late and find nothing to do. All state here follows from events.

mod apply;
mod clock;
mod inherit;
mod record;
mod skip;
mod state;
mod tasks;
mod view;

use proto_messages::temporal::api::enums::v1::EventType;

pub(crate) use self::inherit::skipped_before;
pub use self::state::TimeSkipping;
use super::Component;
use crate::task::TaskType;

pub(super) const COMPONENT: Component = Component {
    events: &[EventType::WorkflowExecutionTimeSkippingTransitioned],
    apply: apply::apply,
    tasks: &[TaskType::FastForward],
    fire: skip::fire,
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    rows: Some(record::ROWS),
    describe: view::describe,
    ..Component::NONE
};
