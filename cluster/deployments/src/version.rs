//! The identity of a Worker Deployment Version, and its text forms.

pub use proto_messages::temporal::api::deployment::v1::WorkerDeploymentVersion as Version;
use proto_messages::temporal::api::{
    deployment::v1::WorkerDeploymentOptions, enums::v1::WorkerVersioningMode,
};

/// Stands for unversioned workers in the deprecated string fields.
pub const UNVERSIONED: &str = "__unversioned__";

/// Returns the version with these names.
pub fn new(deployment_name: &str, build_id: &str) -> Version {
    Version {
        deployment_name: deployment_name.to_owned(),
        build_id: build_id.to_owned(),
    }
}

/// Returns a worker's version, or `None` if the worker is unversioned.
pub fn of_worker(options: Option<&WorkerDeploymentOptions>) -> Option<Version> {
    options
        .filter(|options| options.worker_versioning_mode() == WorkerVersioningMode::Versioned)
        .map(|options| new(&options.deployment_name, &options.build_id))
}

/// Returns `deployment:build`, the form of search attributes and messages.
pub fn id(version: &Version) -> String {
    format!("{}:{}", version.deployment_name, version.build_id)
}

/// Returns `deployment.build`, the form of the deprecated string fields.
pub fn legacy_id(version: Option<&Version>) -> String {
    version.map_or_else(
        || UNVERSIONED.to_owned(),
        |version| format!("{}.{}", version.deployment_name, version.build_id),
    )
}

/// Parses either form. A deployment name contains neither separator.
pub fn parse(text: &str) -> Option<Version> {
    let (name, build_id) = text.split_once(['.', ':'])?;
    (!name.is_empty() && !build_id.is_empty()).then(|| new(name, build_id))
}

/// Returns the visibility query for the open workflows that are pinned to any of the versions.
pub fn pinned_workflows_query(versions: &[Version]) -> String {
    let quote = |version| {
        format!(
            "'{}'",
            id(version).replace('\\', "\\\\").replace('\'', "\\'")
        )
    };
    let ids: Vec<_> = versions.iter().map(quote).collect();
    format!(
        "TemporalWorkerDeploymentVersion IN ({}) AND TemporalWorkflowVersioningBehavior = 'Pinned' \
         AND ExecutionStatus IN ('Running', 'Paused')",
        ids.join(", ")
    )
}
