//! The Worker Deployment RPCs. `cluster-deployments` has the rules; these modules add the checks
//! that need matching or visibility, and store the result.

mod describe;
mod disabled;
mod drainage;
mod drainage_job;
mod lifecycle;
mod registration;
mod routing;
mod store;
mod task_queues;

pub(crate) use self::drainage_job::start_drainage_job;
pub(super) use self::{registration::after_registration, store::check_available};
pub(super) use crate::registrations::Registration;
