//! The versioning that children, retries, cron runs and continued runs inherit.

use cluster_deployments::{Deployments, overrides};
use proto_messages::{
    meridian::record::v1::InheritedVersioning,
    temporal::api::{
        deployment::v1::InheritedAutoUpgradeInfo,
        enums::v1::{
            ContinueAsNewInitiator, ContinueAsNewVersioningBehavior as Initial, TaskQueueType,
            VersioningBehavior,
        },
        workflow::v1::versioning_override::Override,
    },
};

use crate::MutableState;

/// Whether a run on another task queue inherits: only if that task queue is in the version.
pub fn is_inherited_on(
    task_queue: &str,
    inherited: &InheritedVersioning,
    deployments: &Deployments,
) -> bool {
    let source = || {
        inherited
            .auto_upgrade
            .as_ref()?
            .source_deployment_version
            .as_ref()
    };
    let version = inherited.pinned.as_ref().or_else(source);
    version.is_some_and(|version| deployments.serves(version, task_queue, TaskQueueType::Workflow))
}

impl MutableState {
    /// Returns what a child on the same task queue inherits.
    pub fn versioning_for_child(&self) -> Option<Box<InheritedVersioning>> {
        let own_override = self.versioning()?.versioning_override.clone();
        Some(Box::new(InheritedVersioning {
            pinned: self.pinned_version().cloned(),
            auto_upgrade: match self.effective_behavior() {
                VersioningBehavior::AutoUpgrade => self.auto_upgrade_info(Initial::Unspecified),
                _ => None,
            },
            versioning_override: own_override.filter(|own| overrides::target(own).is_some()),
            declined: None,
        }))
    }

    /// Returns what the next run of the chain inherits on the same task queue.
    pub(crate) fn versioning_for_next_run(
        &self,
        initiator: ContinueAsNewInitiator,
        initial: Initial,
    ) -> Option<Box<InheritedVersioning>> {
        let (state, mut next) = (self.versioning()?, self.versioning_for_child()?);
        next.versioning_override
            .take_if(|own| matches!(own.r#override, Some(Override::OneTime(_))));
        match initiator {
            ContinueAsNewInitiator::CronSchedule => (next.pinned, next.auto_upgrade) = (None, None),
            // A retry starts as the failed run did.
            ContinueAsNewInitiator::Retry => {
                next.pinned.take_if(|_| !state.inherited_pin);
                next.declined = state.declined.clone();
                if let Some(source) = &mut next.auto_upgrade {
                    source.continue_as_new_initial_versioning_behavior = state.initial_behavior;
                }
            }
            _ if initial != Initial::Unspecified => {
                (next.pinned, next.auto_upgrade) = (None, self.auto_upgrade_info(initial));
            }
            _ => next.declined = self.announced_target().or(state.declined.as_ref()).cloned(),
        }
        Some(next)
    }

    fn auto_upgrade_info(&self, initial: Initial) -> Option<InheritedAutoUpgradeInfo> {
        Some(InheritedAutoUpgradeInfo {
            source_deployment_version: Some(self.effective_version()?.clone()),
            source_deployment_revision_number: self.routing_revision(),
            continue_as_new_initial_versioning_behavior: initial.into(),
        })
    }
}
