//! RPCs that the API has and that Temporal Server refuses however it is configured. The words are its own.

use cluster_rpc::status;
use proto_messages::temporal::api::workflowservice::v1::{
    FetchWorkerConfigRequest, TriggerWorkflowRuleRequest, UpdateWorkerConfigRequest,
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
};

impl Serve for FetchWorkerConfigRequest {
    async fn serve(self, _: &Host, _: &Call) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "FetchWorkerConfig command is not enabled.",
        ))
    }
}

impl Serve for UpdateWorkerConfigRequest {
    async fn serve(self, _: &Host, _: &Call) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "UpdateWorkerConfig command is not enabled.",
        ))
    }
}

impl Serve for TriggerWorkflowRuleRequest {
    async fn serve(self, _: &Host, _: &Call) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "method TriggerWorkflowRule not supported",
        ))
    }
}
