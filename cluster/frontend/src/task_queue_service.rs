//! Serves the concurrency limits of task queues, and their slots in use, to operators.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use namespaces::Namespace;
use proto_messages::{
    meridian::{
        matching::v1::DescribeSlotsRequest,
        taskqueue::v1::{
            LimitedTaskQueue, ListConcurrencyLimitsRequest, ListConcurrencyLimitsResponse,
            SlotState, SlotUse,
        },
    },
    temporal::api::taskqueue::v1::TaskQueue,
};
use proto_services::meridian::taskqueue::v1::task_queue_service_server::TaskQueueService;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};

use crate::{frontend::Host, refusal, validate};

/// Task queues that are described concurrently.
const PARALLEL: usize = 64;
/// The task queues that have not responded by then are reported as unknown.
const RESPOND_WITHIN: Duration = Duration::from_secs(8);

pub(crate) struct TaskQueues(pub(crate) Arc<Host>);

#[proto_async_impl::async_impl]
impl TaskQueueService for TaskQueues {
    async fn list_concurrency_limits(
        &self,
        request: Request<ListConcurrencyLimitsRequest>,
    ) -> Result<Response<ListConcurrencyLimitsResponse>, Status> {
        let request = request.into_inner();
        validate::storable("Namespace", &request.namespace)?;
        let registry = &self.0.registry;
        // The caller may just have changed a limit through another frontend.
        registry.catch_up().await.map_err(refusal::of_store)?;
        let name = request.namespace.into();
        let namespace = registry.by_name(&name);
        let namespace = namespace.ok_or_else(|| refusal::not_found(&name))?;
        let is_one = !request.task_queue.is_empty();
        let mut names = namespace.limited_task_queues();
        names.retain(|name| !is_one || *name == request.task_queue);
        let deadline = Instant::now() + RESPOND_WITHIN;
        let described =
            stream::iter(names).map(|it| self.describe(&namespace, it, is_one, deadline));
        Ok(Response::new(ListConcurrencyLimitsResponse {
            task_queues: described.buffered(PARALLEL).collect().await,
            active_cluster: namespace.active_cluster.to_string(),
        }))
    }
}

impl TaskQueues {
    async fn describe(
        &self,
        namespace: &Namespace,
        name: String,
        with_holders: bool,
        deadline: Instant,
    ) -> LimitedTaskQueue {
        let request = DescribeSlotsRequest {
            namespace_id: namespace.id.to_string(),
            task_queue: Some(TaskQueue {
                name: name.clone(),
                ..Default::default()
            }),
            with_holders,
        };
        let without_count = |state: SlotState, cause: &str| SlotUse {
            state: state.into(),
            cause: cause.to_owned(),
            ..Default::default()
        };
        let slots = if namespace.is_active_in(&self.0.clusters.current_name()) {
            match timeout_at(deadline, self.0.matching.describe_slots(request)).await {
                Ok(Ok(slots)) => slots,
                Ok(Err(status)) => without_count(SlotState::Unknown, status.message()),
                Err(_) => without_count(SlotState::Unknown, "its matching host did not respond"),
            }
        } else {
            without_count(SlotState::Standby, "")
        };
        let limits = namespace.concurrency_limits(&name);
        LimitedTaskQueue {
            name,
            limit: limits.and_then(|limits| limits.total),
            limit_per_key: limits.and_then(|limits| limits.per_key).map(Into::into),
            slots: Some(slots),
        }
    }
}
