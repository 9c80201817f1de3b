//! Calls that a namespace must not accept while it is replicated to a cluster at format level 1.
//!
//! Such a cluster stores the events of these calls but not the state that they create. The state is
//! still missing after its upgrade, so a failover would stop schedules and repeat updates.

use cluster_rpc::status;
use namespaces::Namespace;
use proto_rpcs::Rpc;
use tonic::Status;

/// The RPCs that create state which level 1 does not have. RPCs that only read, resume or remove
/// such state stay available.
const NEED_LEVEL_2: [&str; 14] = [
    "CreateSchedule",
    "CreateWorkflowRule",
    "ExecuteMultiOperation",
    "PauseActivity",
    "PauseActivityExecution",
    "PauseWorkflowExecution",
    "ResetActivity",
    "ResetActivityExecution",
    "StartActivityExecution",
    "StartBatchOperation",
    "UpdateActivityExecutionOptions",
    "UpdateActivityOptions",
    "UpdateWorkflowExecution",
    "UpdateWorkflowExecutionOptions",
];

/// Fails if `rpc` creates state that a level 1 cluster of `namespace` would lose.
pub(super) fn check(rpc: &Rpc, namespace: &Namespace) -> Result<(), Status> {
    if !NEED_LEVEL_2.contains(&rpc.name) {
        return Ok(());
    }
    Err(status::failed_precondition(format!(
        "{} is unavailable: namespace {} is replicated to a cluster that runs Meridian 0.1.0, which \
         would lose this call's state. Upgrade that cluster; `meridian replication status` shows \
         the versions",
        rpc.name, namespace.name
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_rpc_exists() {
        let rpcs = proto_rpcs::WORKFLOW_SERVICE.rpcs;
        for name in NEED_LEVEL_2 {
            assert!(rpcs.iter().any(|rpc| rpc.name == name), "{name}");
        }
    }
}
