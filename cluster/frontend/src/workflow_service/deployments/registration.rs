//! Registers a task queue with a version when a worker of that version first polls it.

use std::sync::Arc;

use cluster_deployments::Version;
use cluster_rpc::status;
use futures::FutureExt;
use proto_messages::temporal::api::{
    enums::v1::{TaskQueueKind, TaskQueueType},
    taskqueue::v1::TaskQueue,
};
use tonic::Status;

use super::{lifecycle, store};
use crate::{edge::Call, frontend::Host, registrations::Registration};

impl Registration {
    /// Returns the registration that a poll needs, if any.
    pub(crate) fn needed(
        call: &Call,
        version: Option<Version>,
        queue: Option<&TaskQueue>,
        kind: TaskQueueType,
    ) -> Result<Option<Arc<Self>>, Status> {
        let (Some(version), Some(queue)) = (version, queue) else {
            return Ok(None);
        };
        let name = match queue.kind() {
            TaskQueueKind::Normal => &queue.name,
            TaskQueueKind::Sticky => &queue.normal_name,
            _ => return Ok(None),
        };
        if name.is_empty() {
            return Err(status::invalid_argument(
                "NormalName must be set on sticky queue when UseVersioning is true or DeploymentOptions are set.",
            ));
        }
        let is_known = call.namespace.deployments.serves(&version, name, kind);
        Ok((!is_known).then(|| {
            Arc::new(Self {
                namespace_id: call.namespace.id.clone(),
                version,
                task_queue: name.clone(),
                kind,
            })
        }))
    }

    /// Stores it. A poll that waits on a standby registers nothing; the first poll after a failover does.
    pub(crate) async fn store(self: Arc<Self>, host: &Host, call: &Call) -> Result<(), Status> {
        store::check_available(host, call)?;
        if !call.namespace.is_active_in(&host.clusters.current_name()) {
            return Ok(());
        }
        let surplus = lifecycle::Surplus::find(host, call, &self.version).await?;
        let _writer = host.registrations.wait(&self).await;
        if let Some(namespace) = host.registry.by_id(&self.namespace_id)
            && namespace
                .deployments
                .serves(&self.version, &self.task_queue, self.kind)
        {
            return Ok(());
        }
        let others = host.registrations.take(&self.namespace_id);
        store::maintain(host, call, |editor| {
            surplus.delete(editor)?;
            editor.register(&self.version, &self.task_queue, self.kind)?;
            for other in &others {
                // A registration that fails here is retried, and reported, by its own poll.
                let mut attempt = editor.clone();
                if attempt
                    .register(&other.version, &other.task_queue, other.kind)
                    .is_ok()
                {
                    *editor = attempt;
                }
            }
            Ok(())
        })
        .await
    }
}

/// Polls after the registration. That rare path is boxed, so waiting polls have no room for it.
pub(crate) fn after_registration<T, F>(
    registration: Option<Arc<Registration>>,
    host: &Host,
    call: &Call,
    poll: impl FnOnce() -> F + Send,
) -> impl Future<Output = Result<T, Status>> + Send
where
    F: Future<Output = Result<T, Status>> + Send,
{
    let Some(registration) = registration else {
        return poll().left_future();
    };
    let registered = async move {
        registration.store(host, call).await?;
        poll().await
    };
    Box::pin(registered).right_future()
}
