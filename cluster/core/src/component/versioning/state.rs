//! The effective behavior and version of a run.

use cluster_deployments::{Deployments, Version, overrides};
use proto_ids::EventId;
use proto_messages::{
    meridian::record::v1::{RunVersioning, VersionDirective},
    temporal::api::{
        enums::v1::{ContinueAsNewVersioningBehavior, TaskQueueType, VersioningBehavior},
        history::v1::DeclinedTargetVersionUpgrade,
        workflow::v1::{DeploymentVersionTransition, VersioningOverride},
    },
};

use crate::MutableState;

impl MutableState {
    /// Returns how the run's tasks deviate from the routing of their task queues.
    pub fn version_directive(&self) -> Option<VersionDirective> {
        let initial = self.versioning()?.initial_behavior();
        let use_ramping = initial == ContinueAsNewVersioningBehavior::UseRampingVersion
            && self.execution_info.last_completed_started_event_id == EventId::default();
        let pinned = self.pinned_version().cloned();
        (pinned.is_some() || use_ramping).then_some(VersionDirective {
            pinned,
            use_ramping,
        })
    }

    /// Whether the next workflow task or query goes to the version of the sticky queue's worker.
    pub fn stays_on_version(&self, deployments: &Deployments) -> bool {
        self.workflow_destination(deployments).as_ref() == self.worker_version()
    }

    /// Whether an override or a transition takes the run away from a worker's version.
    pub(crate) fn leaves_version(&self, worker: Option<&Version>) -> bool {
        match (self.override_target(), self.version_transition()) {
            (Some(target), _) => Some(target) != worker,
            (None, Some(transition)) => transition.deployment_version.as_ref() != worker,
            (None, None) => false,
        }
    }

    pub(super) fn workflow_destination(&self, deployments: &Deployments) -> Option<Version> {
        self.destination(deployments, &self.start.task_queue, TaskQueueType::Workflow)
    }

    pub(super) fn destination(
        &self,
        deployments: &Deployments,
        task_queue: &str,
        kind: TaskQueueType,
    ) -> Option<Version> {
        let (id, directive) = (self.key.workflow_id.as_str(), self.version_directive());
        deployments
            .destination(task_queue, kind, id, directive.as_ref())
            .cloned()
    }

    pub(super) fn versioning(&self) -> Option<&RunVersioning> {
        self.execution_info.versioning.as_deref()
    }

    pub(crate) fn versioning_override(&self) -> Option<&VersioningOverride> {
        self.versioning()?.versioning_override.as_ref()
    }

    fn override_target(&self) -> Option<&Version> {
        overrides::target(self.versioning_override()?)
    }

    /// The version that completed the last workflow task, or the inherited version.
    pub(crate) fn worker_version(&self) -> Option<&Version> {
        self.versioning()?.version.as_ref()
    }

    pub(super) fn effective_behavior(&self) -> VersioningBehavior {
        match self.versioning_override().map(overrides::target) {
            Some(Some(_)) => VersioningBehavior::Pinned,
            Some(None) => VersioningBehavior::AutoUpgrade,
            None => self
                .versioning()
                .map(RunVersioning::behavior)
                .unwrap_or_default(),
        }
    }

    pub(super) fn effective_version(&self) -> Option<&Version> {
        self.override_target().or(self.worker_version())
    }

    pub(super) fn pinned_version(&self) -> Option<&Version> {
        let is_pinned = self.effective_behavior() == VersioningBehavior::Pinned;
        self.effective_version().filter(|_| is_pinned)
    }

    pub(super) fn version_transition(&self) -> Option<&DeploymentVersionTransition> {
        self.execution_info
            .task_versioning
            .as_ref()?
            .transition
            .as_ref()
    }

    /// The new target version that the last started workflow task announced.
    pub(crate) fn announced_target(&self) -> Option<&DeclinedTargetVersionUpgrade> {
        self.execution_info
            .task_versioning
            .as_ref()?
            .announced
            .as_ref()
    }

    pub(super) fn routing_revision(&self) -> i64 {
        self.execution_info
            .task_versioning
            .as_ref()
            .map_or(0, |task| task.revision)
    }
}
