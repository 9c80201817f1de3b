//! UpdateWorkflowExecutionOptions.

use proto_messages::{
    meridian::history::v1::UpdateWorkflowExecutionOptionsRequest,
    temporal::api::workflowservice::v1::UpdateWorkflowExecutionOptionsResponse,
};
use tonic::Status;

use cluster_core::{Reply, component::signal::UpdateWorkflowOptions};

use crate::{api, engine::Engine, poll};

/// Serves the call.
pub async fn update(
    engine: &Engine,
    request: UpdateWorkflowExecutionOptionsRequest,
) -> Result<UpdateWorkflowExecutionOptionsResponse, Status> {
    let public = api::required(request.request)?;
    let key = api::run_key(&request.namespace_id, public.workflow_execution.as_ref())?;
    let core_request = UpdateWorkflowOptions {
        options: public.workflow_execution_options.unwrap_or_default(),
        paths: public.update_mask.unwrap_or_default().paths,
        identity: public.identity,
    };
    let done = engine.apply_once(&key, request.gateway_attempt, core_request.into(), respond);
    Ok(done.await?.response)
}

fn respond(reply: &Reply) -> UpdateWorkflowExecutionOptionsResponse {
    match reply {
        Reply::WorkflowOptions { options, updated } => UpdateWorkflowExecutionOptionsResponse {
            workflow_execution_options: Some((**options).clone()),
            #[expect(deprecated, reason = "clients still read it")]
            update_time: updated.and_then(poll::time),
        },
        _ => Default::default(),
    }
}
