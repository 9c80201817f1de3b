//! A run that is a standalone activity: one that a client starts, without a workflow. The run's first event holds what was asked
//! for, the second schedules the activity, which then is like any other; when it has ended, so does the run. So storage, retention,
//! deletion and replication between Meridians know nothing of standalone activities.
//!
//! A Temporal Server keeps one as a tree of state, without events. `replica` makes that tree, and `told` makes events of one.

mod apply;
mod events;
mod last_attempt;
mod operate;
mod record;
mod replica;
mod request;
mod request_ids;
mod state;
mod told;
mod tree;
mod view;

pub(crate) use self::{last_attempt::record_last_attempt, request::settle};
pub use self::{
    operate::{ActivityOperation, OperateActivities},
    request::EndActivity,
    state::OwnActivity,
    told::{ToldActivity, ToldHistory},
};
use super::Component;

pub(super) const COMPONENT: Component = Component {
    rows: Some(record::ROWS),
    ..Component::NONE
};
