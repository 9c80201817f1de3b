//! PollWorkflowTaskQueue. An empty answer is the default message: SDKs compare.

use std::sync::Arc;

use futures::{TryFutureExt, future::ready};
use proto_messages::{
    meridian::matching::v1 as matching,
    temporal::api::{
        enums::v1::TaskQueueType,
        workflowservice::v1::{PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse},
    },
};
use tonic::Status;

use super::deployments::{Registration, after_registration};
use crate::{
    attributes,
    edge::{Call, Serve},
    frontend::Host,
    validate, versions,
};

impl Serve for PollWorkflowTaskQueueRequest {
    fn worker_identity(&self) -> &str {
        &self.identity
    }

    // Of combinators, so that a poll which waits has no room for the request that it was.
    fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> impl Future<Output = Result<PollWorkflowTaskQueueResponse, Status>> + Send {
        let polled = ready(checked(self, host, call)).and_then(|(request, registration)| {
            after_registration(registration, host, call, || {
                host.matching.poll_workflow_task_queue(call.onward(request))
            })
        });
        polled.map_ok(|mut answer| {
            let aliases = &call.namespace.custom_search_attribute_aliases;
            attributes::name_in_history(aliases, answer.history.as_mut());
            match answer.task_token.is_empty() {
                true => PollWorkflowTaskQueueResponse::default(),
                false => answer,
            }
        })
    }

    async fn end_poll(&self, host: &Host, call: &Call) {
        let request = matching::CancelOutstandingPollRequest {
            namespace_id: call.namespace_id(),
            task_queue: self.task_queue.clone(),
            task_queue_type: TaskQueueType::Workflow as i32,
            poller_id: call.poller_id.clone(),
        };
        super::poll_activity::cancel(host, request).await;
    }
}

#[expect(deprecated, reason = "older SDKs still send it")]
fn checked(
    mut poll: PollWorkflowTaskQueueRequest,
    host: &Host,
    call: &Call,
) -> Result<
    (
        matching::PollWorkflowTaskQueueRequest,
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
        TaskQueueType::Workflow,
    )?;
    let bad_binaries = &call.namespace.bad_binaries;
    if bad_binaries.contains_key(&poll.binary_checksum) {
        return Err(cluster_rpc::status::invalid_argument(format!(
            "Binary {} already marked as bad deployment.",
            poll.binary_checksum
        )));
    }
    let request = matching::PollWorkflowTaskQueueRequest {
        namespace_id: call.namespace_id(),
        request: Some(poll),
        // Such a peer cannot read an eviction task's token, so it would not forward the response.
        needs_eviction: versions::needs_eviction(&call.headers)
            && !host.has_level_1_peer(&call.namespace),
        poller_id: call.poller_id.clone(),
        is_distant: cluster_rpc::gateway::is_distant(&call.headers),
        ..Default::default()
    };
    Ok((request, registration))
}
