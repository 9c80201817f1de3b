//! Completion callbacks: what is told over HTTP when the run has ended for good. They come with its start, and with starts
//! that found it open and attached themselves. Those that come with an update are told its outcome instead.

mod apply;
mod attached;
mod describe;
mod invoked;
mod of_update;
mod record;
mod replica;
mod settled;
mod state;
mod tasks;

pub(crate) use self::of_update::{attach_to_update, repeat_for_updates};
pub use self::{
    invoked::Invoked,
    settled::{SettledCallback, SettledCallbacks},
    state::{CallbackInfo, Callbacks},
};
use super::Component;
use crate::task::TaskType;

pub(super) const COMPONENT: Component = Component {
    tasks: &[TaskType::Callback],
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    rows: Some(record::ROWS),
    describe: describe::describe,
    ..Component::NONE
};
