//! DescribeWorkflowExecution.

use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        DescribeWorkflowExecutionRequest, DescribeWorkflowExecutionResponse,
    },
};
use tonic::Status;

use crate::{
    archive::ArchivedRun,
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for DescribeWorkflowExecutionRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<DescribeWorkflowExecutionResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::execution(self.execution.as_ref(), limits)?;
        let archived = ArchivedRun::of(host, &call.namespace, self.execution.as_ref());
        let request = history::DescribeWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        let described = host
            .history
            .describe_workflow_execution(call.onward(request));
        let mut described = match archived {
            Some(run) => Box::pin(run.describe(described)).await?,
            None => described.await?,
        };
        let info = described.workflow_execution_info.as_mut();
        if let Some(attributes) = info.and_then(|info| info.search_attributes.as_mut()) {
            let aliases = &call.namespace.custom_search_attribute_aliases;
            aliases.to_names(attributes);
        }
        Ok(described)
    }
}
