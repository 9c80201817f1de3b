//! A run's versioning in its description and search attributes.

use cluster_deployments::{overrides, version};
use proto_messages::{
    attributes::SearchAttributeValue::{self, Keyword, KeywordList},
    temporal::api::{
        common::v1::SearchAttributes, enums::v1::VersioningBehavior,
        workflow::v1::WorkflowExecutionVersioningInfo,
    },
};

use crate::MutableState;

impl MutableState {
    #[expect(deprecated, reason = "older clients read the string field")]
    pub(crate) fn versioning_info(&self) -> Option<WorkflowExecutionVersioningInfo> {
        if self.versioning().is_none() && self.version_transition().is_none() {
            return None;
        }
        let state = self.versioning().cloned().unwrap_or_default();
        let legacy_id = state
            .version
            .as_ref()
            .map(|own| version::legacy_id(Some(own)));
        Some(WorkflowExecutionVersioningInfo {
            behavior: state.behavior,
            version: legacy_id.unwrap_or_default(),
            deployment_version: state.version,
            versioning_override: state.versioning_override.map(overrides::with_legacy_fields),
            version_transition: self.version_transition().cloned(),
            revision_number: self.routing_revision(),
            continue_as_new_initial_versioning_behavior: state.initial_behavior,
            ..Default::default()
        })
    }

    pub(crate) fn deployment_name(&self) -> &str {
        self.effective_version()
            .map_or(&self.execution_info.unversioned_deployment, |version| {
                &version.deployment_name
            })
    }

    /// Returns the values of the `BuildIds` attribute.
    pub(crate) fn listed_build_ids(&self) -> Vec<String> {
        let mut ids = self.execution_info.build_ids.clone();
        if self.effective_behavior() != VersioningBehavior::Unspecified {
            ids.retain(|id| id != "unversioned");
        }
        if let Some(pinned) = self.pinned_version() {
            ids.insert(0, format!("pinned:{}", version::id(pinned)));
        }
        ids
    }

    pub(crate) fn add_versioning_attributes(&self, attributes: &mut SearchAttributes) {
        let mut set = |name: &str, value: SearchAttributeValue| {
            attributes
                .indexed_fields
                .insert(name.to_owned(), value.to_payload());
        };
        // An unversioned worker can name a deployment too.
        let deployment = self.deployment_name();
        if !deployment.is_empty() {
            set("TemporalWorkerDeployment", Keyword(deployment.to_owned()));
        }
        let Some(state) = self.versioning() else {
            return;
        };
        if let Some(own) = self.effective_version() {
            set("TemporalWorkerDeploymentVersion", Keyword(version::id(own)));
        }
        if !state.used_versions.is_empty() {
            set(
                "TemporalUsedWorkerDeploymentVersions",
                KeywordList(state.used_versions.clone()),
            );
        }
        let behavior = match self.effective_behavior() {
            VersioningBehavior::Pinned => "Pinned",
            VersioningBehavior::AutoUpgrade => "AutoUpgrade",
            VersioningBehavior::Unspecified => return,
        };
        set(
            "TemporalWorkflowVersioningBehavior",
            Keyword(behavior.to_owned()),
        );
    }
}
