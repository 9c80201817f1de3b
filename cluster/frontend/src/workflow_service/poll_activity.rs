//! PollActivityTaskQueue. An empty answer is the default message: SDKs compare.

use std::sync::Arc;

use futures::{TryFutureExt, future::ready};
use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::api::{
        enums::v1::TaskQueueType,
        workflowservice::v1::{PollActivityTaskQueueRequest, PollActivityTaskQueueResponse},
    },
};
use tonic::Status;

use super::deployments::{Registration, after_registration};
use crate::{
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for PollActivityTaskQueueRequest {
    fn worker_identity(&self) -> &str {
        &self.identity
    }

    // Of combinators, so that a poll which waits has no room for the request that it was.
    fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> impl Future<Output = Result<PollActivityTaskQueueResponse, Status>> + Send {
        let polled = ready(checked(self, host, call)).and_then(|(request, registration)| {
            after_registration(registration, host, call, || {
                host.matching.poll_activity_task_queue(call.onward(request))
            })
        });
        polled.map_ok(|answer| match answer.task_token.is_empty() {
            true => PollActivityTaskQueueResponse::default(),
            false => answer,
        })
    }

    async fn end_poll(&self, host: &Host, call: &Call) {
        let request = matching::CancelOutstandingPollRequest {
            namespace_id: call.namespace_id(),
            task_queue: self.task_queue.clone(),
            task_queue_type: TaskQueueType::Activity as i32,
            poller_id: call.poller_id.clone(),
        };
        cancel(host, request).await;
    }
}

#[expect(deprecated, reason = "older SDKs still send it")]
fn checked(
    mut poll: PollActivityTaskQueueRequest,
    host: &Host,
    call: &Call,
) -> Result<
    (
        matching::PollActivityTaskQueueRequest,
        Option<Arc<Registration>>,
    ),
    Status,
> {
    let limits = host.limits(call.namespace.name.as_str());
    validate::length("Identity", &poll.identity, limits)?;
    if poll.session_options.is_some() {
        validate::unsupported("worker sessions")?;
    }
    validate::task_queue(poll.task_queue.as_mut(), limits)?;
    let version = validate::poller_version(
        poll.worker_version_capabilities.as_ref(),
        poll.deployment_options.as_ref(),
        limits,
    )?;
    let registration = Registration::needed(
        call,
        version,
        poll.task_queue.as_ref(),
        TaskQueueType::Activity,
    )?;
    let request = matching::PollActivityTaskQueueRequest {
        namespace_id: call.namespace_id(),
        request: Some(poll),
        poller_id: call.poller_id.clone(),
        is_distant: cluster_rpc::gateway::is_distant(&call.headers),
        ..Default::default()
    };
    Ok((request, registration))
}

/// Asks matching to end a poll; when it cannot, the poll ends at its deadline.
pub(super) async fn cancel(host: &Host, request: matching::CancelOutstandingPollRequest) {
    if let Err(error) = host.matching.cancel_outstanding_poll(request).await {
        tracing::debug!(%error, "a parked poll could not be ended");
    }
}
