//! The versioning of a child: the override in its command, or else what it inherits.

use cluster_core::{
    MutableState,
    component::versioning::{check_override, is_inherited_on},
};
use namespaces::Registry;
use proto_messages::{
    meridian::{history::v1::StartWorkflowExecutionRequest, record::v1::InheritedVersioning},
    temporal::api::enums::v1::StartChildWorkflowExecutionFailedCause as Cause,
};

/// The versioning and task queue of a versioned parent.
pub(super) struct Parent(Option<(Box<InheritedVersioning>, String)>);

impl Parent {
    pub(super) fn of(ms: &MutableState) -> Self {
        let inherited = ms.versioning_for_child();
        Self(inherited.map(|inherited| (inherited, ms.start.task_queue.clone())))
    }

    /// Completes the call that starts the child. Fails if its override names an unknown version.
    pub(super) async fn pass_on(
        &self,
        registry: &Registry,
        call: &mut StartWorkflowExecutionRequest,
    ) -> Result<(), Cause> {
        let (Some(request), Some(parent)) = (&mut call.request, &mut call.parent) else {
            return Ok(());
        };
        let queue = request.task_queue.as_ref().map_or("", |queue| &queue.name);
        let deployments = || {
            let namespace = registry.by_id(&call.namespace_id.as_str().into());
            namespace
                .map(|namespace| namespace.deployments.clone())
                .unwrap_or_default()
        };
        if let Some(given) = &mut request.versioning_override {
            // The failure is final, so it must not rest on a stale registry.
            if check_override(given, queue, &deployments()).is_err() {
                registry.look_again().await;
            }
            *given = check_override(given, queue, &deployments())
                .map_err(|_| Cause::InvalidVersioningOverride)?;
        } else if let Some((inherited, parent_queue)) = &self.0
            && parent.namespace_id == call.namespace_id
            && (queue == parent_queue || is_inherited_on(queue, inherited, &deployments()))
        {
            parent.versioning = Some(inherited.clone());
        }
        Ok(())
    }
}
