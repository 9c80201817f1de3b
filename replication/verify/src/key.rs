//! The key of a run within its namespace.

use proto_messages::temporal::api::common::v1::WorkflowExecution;

/// A run, by (workflow id, run id).
pub(crate) type Key = (String, String);

pub(crate) fn key_of(execution: Option<&WorkflowExecution>) -> Key {
    execution
        .map(|e| (e.workflow_id.clone(), e.run_id.clone()))
        .unwrap_or_default()
}

pub(crate) fn execution_of((workflow_id, run_id): &Key) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: workflow_id.clone(),
        run_id: run_id.clone(),
    }
}
