//! UpdateWorkflowExecutionOptions.

use cluster_rpc::status;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        UpdateWorkflowExecutionOptionsRequest, UpdateWorkflowExecutionOptionsResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for UpdateWorkflowExecutionOptionsRequest {
    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<UpdateWorkflowExecutionOptionsResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let execution = self.workflow_execution.clone().unwrap_or_default();
        validate::execution(Some(&execution), limits)?;
        validate::length("Identity", &self.identity, limits)?;
        if self.update_mask.is_none() {
            return Err(status::invalid_argument("UpdateMask is required"));
        }
        let Some(options) = &mut self.workflow_execution_options else {
            let text = "WorkflowExecutionOptions is required";
            return Err(status::invalid_argument(text));
        };
        validate::workflow_options(options, limits)?;
        if options.versioning_override.is_some() {
            super::deployments::check_available(host, call)?;
        }
        let request = history::UpdateWorkflowExecutionOptionsRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(self),
        };
        host.history
            .update_workflow_execution_options(call.onward(request))
            .await
    }
}
