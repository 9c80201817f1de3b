//! DeleteWorkflowExecution of the admin service: removes the copy of this cluster and no other.

use proto_messages::meridian::history::v1 as history;
use proto_replication::temporal::server::api::adminservice::v1::{
    DeleteWorkflowExecutionRequest, DeleteWorkflowExecutionResponse,
};
use tonic::Status;

use crate::{edge::ServeHere, frontend::Host, validate};

impl ServeHere for DeleteWorkflowExecutionRequest {
    async fn serve(self, host: &Host) -> Result<DeleteWorkflowExecutionResponse, Status> {
        let namespace = host.namespace_named(&self.namespace).await?;
        let limits = host.limits(namespace.name.as_str());
        validate::execution(self.execution.as_ref(), limits)?;
        let wanted = history::DeleteWorkflowExecutionRequest {
            namespace_id: namespace.id.to_string(),
            execution: self.execution,
            local_copy_only: true,
            gateway_attempt: None,
        };
        host.history.delete_workflow_execution(wanted).await?;
        Ok(DeleteWorkflowExecutionResponse::default())
    }
}
