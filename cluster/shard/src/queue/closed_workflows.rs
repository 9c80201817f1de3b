//! The workflows that have a closed run in one round of a visibility writer.

use proto_ids::{NamespaceId, RunKey, WorkflowId, maps::HashSet};
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus;
use schema_store::visibility::VisibilityRecord;

use crate::error::ReadError;

#[derive(Default)]
pub(super) struct ClosedWorkflows(HashSet<(NamespaceId, WorkflowId)>);

impl ClosedWorkflows {
    pub(super) fn among<'a>(
        reads: impl Iterator<Item = (&'a RunKey, &'a Result<VisibilityRecord, ReadError>)>,
    ) -> Self {
        let is_closed =
            |row: &VisibilityRecord| row.status != WorkflowExecutionStatus::Running as i32;
        let closed = reads.filter(|(_, read)| read.as_ref().is_ok_and(is_closed));
        Self(closed.map(|(key, _)| workflow_of(key)).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the run belongs to one of these workflows.
    pub(super) fn contains(&self, run: &RunKey) -> bool {
        self.0.contains(&workflow_of(run))
    }
}

fn workflow_of(run: &RunKey) -> (NamespaceId, WorkflowId) {
    (run.namespace_id.clone(), run.workflow_id.clone())
}
