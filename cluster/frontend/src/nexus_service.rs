//! What Nexus calls over HTTP become. Each is given the namespace that it is about, and then takes the path of all calls on one.

use std::sync::Arc;

use cluster_authorization::Caller;
use cluster_nexus::token::CallbackToken;
use cluster_rpc::{
    nexus::{HeaderFilter, Remote},
    status,
};
use futures::{FutureExt, future::BoxFuture};
use prost::Message;
use proto_messages::{
    meridian::{
        history::v1 as history,
        matching::v1 as matching,
        nexus::v1::{CompleteNexusOperationRequest, DispatchNexusTaskRequest, NexusAnswer},
    },
    temporal::api::{
        common::v1::WorkflowExecution,
        nexus::v1::{endpoint_target::Variant as Target, request::Variant as Asked},
        taskqueue::v1::TaskQueue,
    },
};
use proto_services::meridian::nexus::v1::nexus_service_server::NexusService;
use tonic::{Request, Response, Status, metadata::MetadataMap};

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits, redirect, refusal, validate,
};

/// Serves them.
pub(crate) struct Nexus(pub(crate) Arc<Host>);

#[proto_async_impl::async_impl]
impl NexusService for Nexus {
    async fn dispatch_nexus_task(
        &self,
        mut request: Request<DispatchNexusTaskRequest>,
    ) -> Result<Response<NexusAnswer>, Status> {
        let caller = request.extensions().get::<Caller>().cloned();
        let (host, call) = (&self.0, request.get_mut());
        // Before the call is served or forwarded: the active cluster may not filter headers.
        if let Some(request) = &mut call.request {
            header_filter(host, caller.as_ref()).apply(request);
        }
        // The cluster that this is passed on to may know the endpoint by another id.
        let id = std::mem::take(&mut call.endpoint_id);
        if !id.is_empty() {
            let found = host
                .registry
                .endpoint(&host.clusters.current_name(), &id, "")
                .await;
            let (_, spec) = found
                .map_err(refusal::of_store)?
                .ok_or_else(|| status::not_found("nexus endpoint not found"))?;
            let Some(Target::Worker(worker)) = spec.target.and_then(|target| target.variant) else {
                return Err(status::invalid_argument("invalid endpoint target"));
            };
            (call.namespace, call.task_queue) = (worker.namespace, worker.task_queue);
            call.request.get_or_insert_default().endpoint = spec.name;
        }
        host.run(request).await
    }

    async fn complete_nexus_operation(
        &self,
        mut request: Request<CompleteNexusOperationRequest>,
    ) -> Result<Response<NexusAnswer>, Status> {
        let (host, call) = (&self.0, request.get_mut());
        if call.namespace.is_empty() {
            let id = callback_token(call)?.run.namespace_id;
            let found = host
                .registry
                .resolve_id(&id)
                .await
                .map_err(refusal::of_store)?;
            call.namespace = found
                .ok_or_else(|| status::namespace_not_found(id.as_str()))?
                .name
                .to_string();
        }
        host.run(request).await
    }
}

impl Serve for DispatchNexusTaskRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<NexusAnswer, Status> {
        let (name, here) = (call.namespace.name.as_str(), host.clusters.current_name());
        // No worker waits here, and what it began would be refused.
        if let Some(active) = redirect::elsewhere(&call.namespace, &here) {
            return Err(status::namespace_not_active(
                name,
                here.as_str(),
                active.as_str(),
            ));
        }
        let (limits, mut queue) = (
            host.limits(name),
            TaskQueue {
                name: self.task_queue,
                ..TaskQueue::default()
            },
        );
        validate::task_queue(Some(&mut queue), limits)?;
        let input = match self
            .request
            .as_ref()
            .and_then(|request| request.variant.as_ref())
        {
            Some(Asked::StartOperation(start)) => start.payload.as_ref(),
            Some(Asked::CancelOperation(_)) => None,
            None => return Err(status::invalid_argument("Request is not set.")),
        };
        if input.map_or(0, Message::encoded_len) > limits.get(&limits::BLOB_SIZE) {
            return Err(status::invalid_argument("input exceeds size limit"));
        }
        let request = matching::DispatchNexusTaskRequest {
            namespace_id: call.namespace_id(),
            task_queue: Some(queue),
            request: self.request,
        };
        host.matching
            .dispatch_nexus_task(call.onward(request))
            .await
    }

    fn forward(
        self,
        host: &Host,
        call: &Call,
        to: Remote,
        headers: MetadataMap,
    ) -> BoxFuture<'static, Result<NexusAnswer, Status>> {
        let (public, secret) = header_filter(host, call.caller.as_ref()).split(headers);
        async move { to.call(self, public, secret).await }.boxed()
    }
}

impl Serve for CompleteNexusOperationRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<NexusAnswer, Status> {
        let token = callback_token(&self)?;
        let run = &token.run;
        if run.namespace_id != call.namespace.id {
            return Err(invalid_token());
        }
        host.clusters
            .verify_callback(&call.namespace, &host.settings, &token)?;
        let mut completion = self
            .completion
            .ok_or_else(|| status::invalid_argument("Completion is not set."))?;
        validate::failure(completion.failure.as_mut());
        let request = history::CompleteNexusOperationRequest {
            namespace_id: call.namespace_id(),
            execution: Some(WorkflowExecution {
                workflow_id: run.workflow_id.to_string(),
                run_id: run.run_id.to_string(),
            }),
            request_id: token.request_id,
            scheduled_event_id: token.scheduled_event_id.get(),
            scheduled_version: token.version.get(),
            completion: Some(completion),
        };
        host.history
            .complete_nexus_operation(call.onward(request))
            .await?;
        Ok(NexusAnswer::default())
    }

    fn forward(
        self,
        _host: &Host,
        _call: &Call,
        to: Remote,
        headers: MetadataMap,
    ) -> BoxFuture<'static, Result<NexusAnswer, Status>> {
        async move { to.call(self, headers, MetadataMap::new()).await }.boxed()
    }
}

fn header_filter<'a>(host: &Host, caller: Option<&'a Caller>) -> HeaderFilter<'a> {
    HeaderFilter::new(&host.settings, caller.map(Caller::token_header))
}

fn callback_token(request: &CompleteNexusOperationRequest) -> Result<CallbackToken, Status> {
    CallbackToken::read(&request.callback_token).ok_or_else(invalid_token)
}

fn invalid_token() -> Status {
    status::invalid_argument("invalid callback token")
}
