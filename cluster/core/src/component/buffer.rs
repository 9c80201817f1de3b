//! Events that wait for the workflow task in flight to end: the worker has not seen them, so they have no place
//! in history yet. Their effects on state are there already.

mod record;
mod state;

pub use self::state::{Buffer, BufferLayout};
pub(crate) use self::{
    record::{has_changed, item_key, remote_item_key},
    state::Row,
};
use super::Component;

pub(super) const COMPONENT: Component = Component {
    rows: Some(record::ROWS),
    replicate: |ms, to| to.buffered_events = ms.buffered.to_vec(),
    ..Component::NONE
};

/// The events that another cluster has buffered, which have no effect here.
pub(super) const REMOTE: Component = Component {
    rows: Some(record::REMOTE_ROWS),
    ..Component::NONE
};
