//! PauseWorkflowExecution and UnpauseWorkflowExecution. Pausing has to be switched on for the namespace; what is paused can
//! always be let go.

use cluster_rpc::status;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        PauseWorkflowExecutionRequest, PauseWorkflowExecutionResponse,
        UnpauseWorkflowExecutionRequest, UnpauseWorkflowExecutionResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits::{self, Limits},
    validate,
};

impl Serve for PauseWorkflowExecutionRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<PauseWorkflowExecutionResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        if !limits.is_on(&limits::WORKFLOW_PAUSE) {
            let name = limits.namespace();
            return Err(status::unimplemented(format!(
                "workflow pause is not enabled for namespace: {name}"
            )));
        }
        validate::workflow_id(&self.workflow_id, limits)?;
        validate::run_id(&self.run_id)?;
        check(&self.reason, &self.request_id, &self.identity, limits)?;
        let request = history::PauseWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(self),
        };
        host.history
            .pause_workflow_execution(call.onward(request))
            .await?;
        Ok(PauseWorkflowExecutionResponse {})
    }
}

impl Serve for UnpauseWorkflowExecutionRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<UnpauseWorkflowExecutionResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::workflow_id(&self.workflow_id, limits)?;
        validate::run_id(&self.run_id)?;
        check(&self.reason, &self.request_id, &self.identity, limits)?;
        let request = history::UnpauseWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(self),
        };
        host.history
            .unpause_workflow_execution(call.onward(request))
            .await?;
        Ok(UnpauseWorkflowExecutionResponse {})
    }
}

fn check(reason: &str, request_id: &str, identity: &str, limits: Limits<'_>) -> Result<(), Status> {
    let texts = [
        ("reason", reason),
        ("request id", request_id),
        ("identity", identity),
    ];
    for (what, text) in texts {
        if text.len() > limits.get(&limits::ID_LENGTH) {
            return validate::refuse(format!("{what} is too long."));
        }
        // The reason stands in a search attribute.
        validate::storable(what, text)?;
    }
    Ok(())
}
