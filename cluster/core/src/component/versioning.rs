//! Worker Versioning of a run: its behavior, its version, and which workers may start its tasks.
//!
//! Versioning has no events of its own. Its state is derived from the start event, completed
//! workflow tasks and option updates. Whenever the directive of the run's tasks changes, the
//! waiting tasks are dispatched again, so a copy with the old directive can be dropped.

mod apply;
mod describe;
mod dispatch;
mod inherit;
mod overrides;
mod state;

pub(crate) use self::overrides::requested_override;
pub use self::{dispatch::Dispatched, inherit::is_inherited_on, overrides::check_override};
