//! SignalWorkflowExecution, from clients and from other runs.

use proto_messages::{
    meridian::history::v1::SignalWorkflowExecutionRequest,
    temporal::api::{enums::v1::EventType, workflowservice::v1::SignalWorkflowExecutionResponse},
};
use tonic::Status;

use cluster_core::{DecisionContext, MutableState, Transition, component::signal::Signal};
use cluster_shard::DedupId;

use crate::{
    api::{self, link},
    engine::Engine,
    repeats,
};

/// Serves the call.
pub async fn signal(
    engine: &Engine,
    request: SignalWorkflowExecutionRequest,
) -> Result<SignalWorkflowExecutionResponse, Status> {
    let public = api::required(request.request)?;
    let key = api::run_key(&request.namespace_id, public.workflow_execution.as_ref())?;
    let only_from_parent = request
        .child_workflow_only
        .then(|| request.external_execution.clone())
        .flatten();
    let request_id = public.request_id.clone();
    let signal = Signal {
        name: public.signal_name,
        input: public.input,
        header: public.header,
        identity: public.identity,
        request_id: public.request_id,
        external: request.external_execution,
        skip_workflow_task: false,
        links: public.links,
        only_from_parent,
    };
    let known = request_id.clone();
    let decide = move |ms: &mut MutableState, ctx: &DecisionContext<'_>| {
        // A call that is repeated after the run has ended is still the call that was taken.
        let is_repeated = !known.is_empty() && ms.signal_request_ids.contains(&known);
        let transition = match is_repeated {
            true => Transition::default(),
            false => ms.handle(signal, ctx)?,
        };
        Ok((transition, ()))
    };
    let id = DedupId::Signal(&request_id);
    let attempts = repeats::of_gateway(request.gateway_attempt, engine.now())
        .or(repeats::of_task(request.task_repeat));
    let run_id = &engine.take_once(&key, attempts, id, decide).await?;
    let event_type = EventType::WorkflowExecutionSignaled;
    let link = link::to_request(&key, run_id, &public.namespace, request_id, event_type);
    Ok(SignalWorkflowExecutionResponse { link: Some(link) })
}
