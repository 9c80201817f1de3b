//! Validates the names of deployments and versions, versioned pollers and overrides.

use cluster_deployments::{Version, overrides, version};
use cluster_rpc::status;
use proto_messages::temporal::api::{
    common::v1::WorkerVersionCapabilities,
    deployment::v1::WorkerDeploymentOptions,
    workflow::v1::{VersioningOverride, WorkflowExecutionOptions, versioning_override::Override},
};
use tonic::Status;

use super::{Checked, refuse, storable, time_skipping};
use crate::limits::{ID_LENGTH, Limits};

/// Temporal puts both names of a version into a workflow ID, after a prefix of this length.
const ID_PREFIX_BYTES: usize = 39;

/// Returns the version of a poller, or `None` if it is unversioned.
///
/// Build ID versioning is rejected with INVALID_ARGUMENT, because SDKs then stop the worker.
pub(crate) fn poller_version(
    capabilities: Option<&WorkerVersionCapabilities>,
    options: Option<&WorkerDeploymentOptions>,
    limits: Limits<'_>,
) -> Result<Option<Version>, Status> {
    let worker = version::of_worker(options);
    match &worker {
        Some(own) if own.deployment_name.is_empty() || own.build_id.is_empty() => {
            refuse("Deployment name and build id must be set together.")?
        }
        Some(own) => deployment_version(own, limits)?,
        None if capabilities.is_some_and(|c| c.use_versioning) => refuse(
            "the deprecated build ID versioning is not supported; set deployment_options to use Worker Deployments",
        )?,
        None => {}
    }
    Ok(worker)
}

/// Returns the version that a request names, in the current or the deprecated field.
pub(crate) fn requested_version(
    given: Option<&Version>,
    legacy: &str,
    limits: Limits<'_>,
) -> Result<Version, Status> {
    let named = given.cloned().or_else(|| version::parse(legacy));
    let named = named.ok_or_else(|| match legacy {
        "" => status::invalid_argument("deployment version cannot be empty"),
        _ => status::invalid_argument(format!(
            "invalid version string {legacy:?}, expected format is \"<deployment_name>.<build_id>\""
        )),
    })?;
    deployment_version(&named, limits)?;
    Ok(named)
}

pub(crate) fn deployment_version(version: &Version, limits: Limits<'_>) -> Checked {
    deployment_name(&version.deployment_name, limits)?;
    name_part("BuildID", &version.build_id, limits)
}

pub(crate) fn deployment_name(name: &str, limits: Limits<'_>) -> Checked {
    name_part("WorkerDeploymentName", name, limits)?;
    match name.matches(['.', ':']).next() {
        Some(separator) => refuse(format!(
            "worker deployment name cannot contain '{separator}'"
        )),
        None => Ok(()),
    }
}

fn name_part(field: &str, value: &str, limits: Limits<'_>) -> Checked {
    if value.is_empty() {
        return refuse(format!("{field} cannot be empty"));
    }
    if limits.get(&ID_LENGTH).saturating_sub(ID_PREFIX_BYTES) / 2 < value.len() {
        return refuse(format!("size of {field} larger than the maximum allowed"));
    }
    if value.starts_with("__") {
        return refuse(format!("{field} cannot start with '__'"));
    }
    storable(field, value)
}

/// Checks the form of an override. History checks that its version exists.
pub(super) fn versioning_override(given: Option<&VersioningOverride>) -> Checked {
    let normalized = given.map(overrides::normalize).transpose();
    normalized.map(drop).map_err(status::invalid_argument)
}

/// Checks the options of a run. A pinned override may omit the version, which means the run's own.
pub(crate) fn workflow_options(
    options: &mut WorkflowExecutionOptions,
    limits: Limits<'_>,
) -> Checked {
    let given = options.versioning_override.as_ref();
    versioning_override(
        given.filter(|given| !matches!(given.r#override, Some(Override::Pinned(_)))),
    )?;
    time_skipping(options.time_skipping_config.as_mut(), limits)
}
