//! The Worker Deployment RPCs. `cluster-deployments` has the rules; these modules add the checks
//! that need matching or visibility, and store the result with the namespace.

mod describe;
mod disabled;
mod drainage;
mod lifecycle;
mod registration;
mod routing;
mod store;
mod task_queues;

pub(super) use self::{registration::after_registration, store::check_available};
pub(super) use crate::registrations::Registration;
