//! PollWorkflowExecutionTimeSkipping.

use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        PollWorkflowExecutionTimeSkippingRequest, PollWorkflowExecutionTimeSkippingResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for PollWorkflowExecutionTimeSkippingRequest {
    fn is_long(&self) -> bool {
        true
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<PollWorkflowExecutionTimeSkippingResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::execution(self.workflow_execution.as_ref(), limits)?;
        validate::time_skipping_is_on(limits)?;
        validate::fast_forward_id(&self.fast_forward_id, limits)?;
        let request = history::PollWorkflowExecutionTimeSkippingRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        host.history
            .poll_workflow_execution_time_skipping(call.onward(request))
            .await
    }
}
