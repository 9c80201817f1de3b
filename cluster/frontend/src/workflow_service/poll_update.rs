//! PollWorkflowExecutionUpdate.

use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        PollWorkflowExecutionUpdateRequest, PollWorkflowExecutionUpdateResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for PollWorkflowExecutionUpdateRequest {
    fn is_long(&self) -> bool {
        true
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<PollWorkflowExecutionUpdateResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        super::update::check_enabled(limits)?;
        let Some(update) = &self.update_ref else {
            return Err(cluster_rpc::status::invalid_argument(
                "UpdateRef is not set on request.",
            ));
        };
        validate::execution(update.workflow_execution.as_ref(), limits)?;
        validate::length("UpdateId", &update.update_id, limits)?;
        let request = history::PollWorkflowExecutionUpdateRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.history
            .poll_workflow_execution_update(call.onward(request))
            .await
    }
}
