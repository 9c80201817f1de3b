//! Validation of requests before they are served. Each check answers with the text that
//! SDKs and tests compare. Checks are pure: limits are arguments.

mod batch;
mod blob;
mod callback;
mod embedded;
mod endpoint;
mod execution;
mod failure;
mod fairness;
mod identifier;
mod metadata;
mod nexus_context;
mod policy;
mod queue;
mod schedule;
mod standalone;
pub(crate) mod standalone_operation;
mod start;
mod time_skipping;
mod versioning;

pub(crate) use batch::{admin_batch, after_reset, batch, name_of};
pub(crate) use blob::{blob, fits, memo};
pub(crate) use callback::callbacks;
pub(crate) use embedded::embedded_messages;
pub(crate) use endpoint::{endpoint, endpoint_id};
pub(crate) use execution::{execution, run_id, workflow_id};
pub(crate) use failure::{commands, failure};
pub(crate) use fairness::task_queue_config;
pub(crate) use identifier::{Checked, identifier, length, refuse, storable, unsupported};
pub(crate) use metadata::{links, user_metadata};
pub(crate) use nexus_context::nexus_context;
pub(crate) use policy::jitter;
pub(crate) use queue::{masks_task_queue, task_queue};
pub(crate) use schedule::{schedule, schedule_id, schedule_patch};
pub(crate) use standalone::{standalone_enabled, standalone_end, standalone_run, standalone_start};
pub(crate) use start::{NewWorkflow, listed_with, start};
pub(crate) use time_skipping::{fast_forward_id, time_skipping, time_skipping_is_on};
pub(crate) use versioning::{
    deployment_name, deployment_version, poller_version, requested_version, workflow_options,
};
pub(crate) use well_formed::timestamp;

#[cfg(test)]
mod tests;
mod well_formed;
