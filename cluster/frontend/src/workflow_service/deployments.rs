//! The Worker Versioning RPCs, which are not implemented yet.

use cluster_rpc::status;
use proto_messages::temporal::api::workflowservice::v1 as api;
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
};

macro_rules! unimplemented_rpcs {
    ($($request:ident)*) => {$(
        impl Serve for api::$request {
            async fn serve(self, _: &Host, _: &Call) -> Result<Self::Answer, Status> {
                Err(status::unimplemented("Worker Versioning is not implemented"))
            }
        }
    )*};
}

unimplemented_rpcs! {
    ListWorkerDeploymentsRequest
    DescribeWorkerDeploymentRequest
    DescribeWorkerDeploymentVersionRequest
    SetWorkerDeploymentCurrentVersionRequest
    SetWorkerDeploymentRampingVersionRequest
    SetWorkerDeploymentManagerRequest
    UpdateWorkerDeploymentVersionMetadataRequest
    DeleteWorkerDeploymentRequest
    DeleteWorkerDeploymentVersionRequest
    CreateWorkerDeploymentRequest
    CreateWorkerDeploymentVersionRequest
    UpdateWorkerDeploymentVersionComputeConfigRequest
    ValidateWorkerDeploymentVersionComputeConfigRequest
    UpdateWorkerBuildIdCompatibilityRequest
    GetWorkerBuildIdCompatibilityRequest
    UpdateWorkerVersioningRulesRequest
    GetWorkerVersioningRulesRequest
    GetWorkerTaskReachabilityRequest
    DescribeDeploymentRequest
    ListDeploymentsRequest
    GetDeploymentReachabilityRequest
    GetCurrentDeploymentRequest
    SetCurrentDeploymentRequest
}
