//! What the frontend reports to the failover service, and asks of it.

use std::{any::Any, sync::Arc};

use async_trait::async_trait;
use cluster_audit::Actor;
use futures::future::BoxFuture;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::TaskQueueFacts;
use proto_messages::temporal::api::{
    enums::v1::{TaskQueueKind, TaskQueueType},
    workflowservice::v1::{
        PollActivityTaskQueueRequest, PollNexusTaskQueueRequest, PollWorkflowTaskQueueRequest,
        UpdateNamespaceResponse,
    },
};
use tonic::Status;

/// Receives the events that preflight checks and failover records need, and checks failovers.
#[async_trait]
pub trait FailoverHooks: Send + Sync {
    /// A worker that is connected to this cluster polls a queue, until the result is dropped.
    fn poll_started(&self, queue: TaskQueueFacts) -> Option<Arc<()>>;

    /// Fails unless `target` is up and has the namespace's writes.
    async fn check_target(
        &self,
        actor: &Actor,
        namespace: Arc<Namespace>,
        target: &str,
    ) -> Result<(), Status>;

    /// Stores an operation, and then runs `update`, which makes `target` active.
    async fn fail_over(
        &self,
        actor: &Actor,
        before: &Namespace,
        target: &str,
        update: BoxFuture<'_, Result<UpdateNamespaceResponse, Status>>,
    ) -> Result<UpdateNamespaceResponse, Status>;
}

pub(crate) fn is_sticky_poll(request: &dyn Any) -> bool {
    let poll = request.downcast_ref::<PollWorkflowTaskQueueRequest>();
    let queue = poll.and_then(|poll| poll.task_queue.as_ref());
    queue.is_some_and(|queue| queue.kind() == TaskQueueKind::Sticky)
}

/// Returns the queue that `request` polls, unless the queue belongs to a single worker.
pub(crate) fn polled_queue(
    request: &dyn Any,
    namespace: &Namespace,
    gateway: Option<&str>,
    name_bytes_max: usize,
) -> Option<TaskQueueFacts> {
    let (kind, queue, deployment) =
        if let Some(poll) = request.downcast_ref::<PollWorkflowTaskQueueRequest>() {
            (
                TaskQueueType::Workflow,
                &poll.task_queue,
                &poll.deployment_options,
            )
        } else if let Some(poll) = request.downcast_ref::<PollActivityTaskQueueRequest>() {
            (
                TaskQueueType::Activity,
                &poll.task_queue,
                &poll.deployment_options,
            )
        } else {
            let poll = request.downcast_ref::<PollNexusTaskQueueRequest>()?;
            (
                TaskQueueType::Nexus,
                &poll.task_queue,
                &poll.deployment_options,
            )
        };
    let is_shared = |kind| matches!(kind, TaskQueueKind::Unspecified | TaskQueueKind::Normal);
    let queue = queue
        .as_ref()
        .filter(|queue| is_shared(queue.kind()) && !queue.name.is_empty())?;
    let deployment = deployment.clone().unwrap_or_default();
    // The request is validated later, possibly by another cluster.
    let names = [
        &queue.name,
        &deployment.deployment_name,
        &deployment.build_id,
    ];
    names
        .iter()
        .all(|name| name.len() <= name_bytes_max)
        .then(|| TaskQueueFacts {
            name: queue.name.clone(),
            r#type: kind.into(),
            namespace_id: namespace.id.to_string(),
            deployment_name: deployment.deployment_name,
            build_id: deployment.build_id,
            gateway: gateway.unwrap_or_default().to_owned(),
            token: None,
        })
}
