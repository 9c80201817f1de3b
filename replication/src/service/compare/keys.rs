//! Converts between run keys and the executions that requests and responses name.

use proto_ids::RunKey;
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use tonic::Status;

use crate::service::run_key;

/// The most runs in one request or response.
pub(super) const PAGE_MAX: usize = 500;

/// The number of runs that are read concurrently.
pub(super) const CONCURRENCY: usize = 32;

pub(super) fn execution(key: &RunKey) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: key.workflow_id.to_string(),
        run_id: key.run_id.to_string(),
    }
}

pub(super) fn keys(
    namespace_id: &str,
    executions: &[WorkflowExecution],
) -> Result<Vec<RunKey>, Status> {
    if executions.len() > PAGE_MAX {
        return Err(Status::invalid_argument(format!(
            "at most {PAGE_MAX} runs can be listed in one request"
        )));
    }
    executions
        .iter()
        .map(|execution| run_key(namespace_id, Some(execution)))
        .collect()
}
