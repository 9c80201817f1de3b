//! The deprecated versioning RPCs and compute configuration, which Temporal disables by default.

use cluster_rpc::status;
use proto_messages::temporal::api::workflowservice::v1 as api;
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
};

macro_rules! disabled {
    ($($request:ident => $error:ident,)*) => {$(
        impl Serve for api::$request {
            async fn serve(self, _: &Host, _: &Call) -> Result<Self::Answer, Status> {
                Err($error())
            }
        }
    )*};
}

disabled! {
    UpdateWorkerBuildIdCompatibilityRequest => version_sets,
    GetWorkerBuildIdCompatibilityRequest => version_sets,
    UpdateWorkerVersioningRulesRequest => rules,
    GetWorkerVersioningRulesRequest => rules,
    GetWorkerTaskReachabilityRequest => rules,
    DescribeDeploymentRequest => deployment_series,
    ListDeploymentsRequest => deployment_series,
    GetDeploymentReachabilityRequest => deployment_series,
    GetCurrentDeploymentRequest => deployment_series,
    SetCurrentDeploymentRequest => deployment_series,
    UpdateWorkerDeploymentVersionComputeConfigRequest => compute_config,
    ValidateWorkerDeploymentVersionComputeConfigRequest => compute_config,
}

fn version_sets() -> Status {
    status::permission_denied(
        "Worker versioning v0.1 (Version Set-based, deprecated) is disabled on this namespace.",
    )
}

fn rules() -> Status {
    status::permission_denied(
        "Worker versioning v0.2 (Rules-based, deprecated) is disabled on this namespace.",
    )
}

fn deployment_series() -> Status {
    status::unimplemented(
        "Deployments are deprecated and no longer supported, use Worker Deployments instead",
    )
}

pub(super) fn compute_config() -> Status {
    status::invalid_argument(
        "compute configuration is not supported; run the version's workers yourself",
    )
}
