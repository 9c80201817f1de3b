//! PauseWorkflowExecution and UnpauseWorkflowExecution.

use proto_ids::RunKey;
use proto_messages::meridian::history::v1::{
    Empty, GatewayAttempt, PauseWorkflowExecutionRequest, UnpauseWorkflowExecutionRequest,
};
use tonic::Status;

use cluster_core::{
    DecisionContext, MutableState, Request, Transition,
    component::{
        pause::{PauseWorkflow, UnpauseWorkflow},
        signal::PauseRequest,
    },
};

use crate::{api, engine::Engine};

/// Pauses a run.
pub async fn pause(
    engine: &Engine,
    request: PauseWorkflowExecutionRequest,
) -> Result<Empty, Status> {
    let public = api::required(request.request)?;
    let (workflow_id, run_id) = (public.workflow_id, public.run_id);
    let key = RunKey::new(request.namespace_id, workflow_id, run_id);
    let core_request = PauseWorkflow {
        identity: public.identity,
        reason: public.reason,
        request_id: public.request_id.clone(),
    };
    let id = (PauseRequest::Pause, public.request_id);
    apply_once(
        engine,
        &key,
        request.gateway_attempt,
        id,
        core_request.into(),
    )
    .await
}

/// Lets it go on.
pub async fn unpause(
    engine: &Engine,
    request: UnpauseWorkflowExecutionRequest,
) -> Result<Empty, Status> {
    let public = api::required(request.request)?;
    let (workflow_id, run_id) = (public.workflow_id, public.run_id);
    let key = RunKey::new(request.namespace_id, workflow_id, run_id);
    let core_request = UnpauseWorkflow {
        identity: public.identity,
        reason: public.reason,
        request_id: public.request_id.clone(),
    };
    let id = (PauseRequest::Unpause, public.request_id);
    apply_once(
        engine,
        &key,
        request.gateway_attempt,
        id,
        core_request.into(),
    )
    .await
}

/// Applies the request unless it is a retry. A retry succeeds even if the run has closed since.
async fn apply_once(
    engine: &Engine,
    key: &RunKey,
    attempt: Option<GatewayAttempt>,
    (kind, request_id): (PauseRequest, String),
    request: Request,
) -> Result<Empty, Status> {
    let decide = move |ms: &mut MutableState, ctx: &DecisionContext<'_>| {
        if ms.has_pause_request(kind, &request_id) {
            return Ok(Transition::default());
        }
        ms.handle(request, ctx)
    };
    engine.change_once(key, attempt, decide).await
}
