//! Events from which a Temporal Server derives state that it would lose if it took over ours, so that their runs go to other
//! clusters as events. Worker Versioning and skipped time are state here too, but are not put into Temporal's message of a run.

use proto_messages::temporal::api::{
    common::v1::WorkerVersionStamp, enums::v1::VersioningBehavior, history::v1::HistoryEvent,
};

use crate::event::Attributes as A;

/// Whether a Temporal Server keeps something for the event that the state which it is sent would not tell.
#[expect(deprecated, reason = "older SDKs version their workers so")]
pub(super) fn has_state(event: &HistoryEvent) -> bool {
    let is_versioned =
        |by: &Option<WorkerVersionStamp>| by.as_ref().is_some_and(|by| by.use_versioning);
    match &event.attributes {
        // The first is a type of a later release.
        None | Some(A::WorkflowExecutionTimeSkippingTransitionedEventAttributes(_)) => true,
        Some(A::WorkflowExecutionStartedEventAttributes(a)) => {
            a.versioning_override.is_some()
                || a.inherited_pinned_version.is_some()
                || a.inherited_auto_upgrade_info.is_some()
                || a.declined_target_version_upgrade.is_some()
                || !a.parent_pinned_worker_deployment_version.is_empty()
                || !a.inherited_build_id.is_empty()
                || is_versioned(&a.source_version_stamp)
                || a.time_skipping_config.is_some()
                || a.time_skipping_state_propagation.is_some()
        }
        Some(A::WorkflowTaskStartedEventAttributes(a)) => is_versioned(&a.worker_version),
        Some(A::WorkflowTaskCompletedEventAttributes(a)) => {
            a.versioning_behavior() != VersioningBehavior::Unspecified
                || is_versioned(&a.worker_version)
        }
        Some(A::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
            a.versioning_override.is_some() || a.time_skipping_config.is_some()
        }
        Some(_) => false,
    }
}
