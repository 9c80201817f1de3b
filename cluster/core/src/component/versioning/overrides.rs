//! Validates the versioning overrides that clients request.

use cluster_deployments::{Deployments, overrides, version};
use proto_messages::temporal::api::{
    enums::v1::TaskQueueType,
    workflow::v1::{VersioningOverride, versioning_override::Override},
};

use crate::{MutableState, Refusal};

/// Returns the normalized override, if its version has polled the workflow's task queue.
pub fn check_override(
    given: &VersioningOverride,
    task_queue: &str,
    deployments: &Deployments,
) -> Result<VersioningOverride, Refusal> {
    let normalized = overrides::normalize(given).map_err(|text| Refusal::Invalid(text.into()))?;
    match overrides::target(&normalized) {
        Some(target) if !deployments.serves(target, task_queue, TaskQueueType::Workflow) => {
            Err(Refusal::Precondition(format!(
                "Pinned version '{}' is not present in task queue '{task_queue}' of type 'Workflow'",
                version::id(target)
            )))
        }
        _ => Ok(normalized),
    }
}

/// [`check_override`] for an open run. A pinned override without a version means the run's own.
pub(crate) fn requested_override(
    ms: &MutableState,
    given: Option<&VersioningOverride>,
    deployments: &Deployments,
) -> Result<Option<VersioningOverride>, Refusal> {
    let Some(mut given) = given.cloned() else {
        return Ok(None);
    };
    if let Some(Override::Pinned(pinned)) = &mut given.r#override
        && pinned.version.is_none()
    {
        let own = ms.pinned_version().ok_or_else(|| {
            Refusal::Precondition(format!(
                "must specify a specific pinned override version because workflow with id {} has behavior {:?} and is not yet pinned to any version",
                ms.key.workflow_id,
                ms.effective_behavior()
            ))
        })?;
        pinned.version = Some(own.clone());
    }
    check_override(&given, &ms.start.task_queue, deployments).map(Some)
}
