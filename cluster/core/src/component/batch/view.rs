//! A batch job as others see it: what is to be done next, and its description.

use bytes::Bytes;
use proto_ids::{EventId, RunId};
use proto_messages::{
    batch, schedule,
    temporal::api::{
        common::v1::{Execution, Payloads},
        enums::v1::{BatchOperationState as State, ExecutionType, WorkflowExecutionStatus},
        workflowservice::v1::{DescribeBatchOperationResponse, StartBatchOperationRequest},
    },
};

use super::tasks::is_pending;
use crate::{MutableState, task::TaskKind, view::at};

/// The next step of a job.
#[derive(Clone, Debug)]
pub struct BatchStep {
    /// The run that the job began with, which tells it from all others.
    pub first_run_id: RunId,
    /// When the job began.
    pub start_time: proto_ids::Timestamp,
    /// What is to be done.
    pub request: StartBatchOperationRequest,
    /// Whether none was done before.
    pub is_first: bool,
    /// How many executions were dealt with.
    pub done: usize,
    /// Those that the request lists and that are left.
    pub listed: Vec<Execution>,
    /// Where the rest of what the query finds begins; empty at the beginning.
    pub next_page: Bytes,
}

impl MutableState {
    /// The step that has been owed since an event. `None` when it was reported, or the job was stopped.
    pub fn batch_step(&self, event_id: EventId) -> Option<BatchStep> {
        let batch = self.batch.as_deref()?;
        if !is_pending(self, &TaskKind::BatchStep { event_id }) {
            return None;
        }
        let request = request(self.start.input.as_ref())?;
        let done = usize::try_from(batch.complete + batch.failed).unwrap_or_default();
        Some(BatchStep {
            first_run_id: self.start.first_run_id.clone(),
            start_time: self.start.start_time,
            is_first: event_id == EventId::new(1),
            done,
            listed: executions(&request).into_iter().skip(done).collect(),
            next_page: batch.next_page.clone(),
            request,
        })
    }

    /// The description; `None` for a run that is no batch job.
    pub fn describe_batch(&self) -> Option<DescribeBatchOperationResponse> {
        let batch = self.batch.as_deref()?;
        let request = request(self.start.input.as_ref())?;
        let state = match self.execution_info.status {
            _ if self.is_running() => State::Running,
            WorkflowExecutionStatus::Completed => State::Completed,
            _ => State::Failed,
        };
        let dealt_with = batch.complete + batch.failed;
        let listed = executions(&request);
        let operation = request.operation.as_ref().map(batch::type_of);
        Some(DescribeBatchOperationResponse {
            operation_type: operation.unwrap_or_default().into(),
            job_id: self.key.workflow_id.to_string(),
            state: state.into(),
            start_time: at(self.start.start_time),
            close_time: at(self.execution_info.close_time),
            // Executions come and go while it runs.
            total_operation_count: match state {
                State::Completed => dealt_with,
                _ => batch.total.max(dealt_with).max(listed.len() as i64),
            },
            complete_operation_count: batch.complete,
            failure_operation_count: batch.failed,
            identity: self.start.identity.clone(),
            executions: listed,
            reason: request.reason,
            query: request.visibility_query,
        })
    }
}

/// The executions that a request lists.
#[expect(deprecated, reason = "clients still send the older list")]
fn executions(request: &StartBatchOperationRequest) -> Vec<Execution> {
    if !request.target_executions.is_empty() {
        return request.target_executions.clone();
    }
    let listed = request.executions.iter().map(|execution| Execution {
        r#type: ExecutionType::Workflow.into(),
        business_id: execution.workflow_id.clone(),
        run_id: execution.run_id.clone(),
    });
    listed.collect()
}

/// The request in the input of a job.
pub(super) fn request(input: Option<&Payloads>) -> Option<StartBatchOperationRequest> {
    schedule::message(input)
}
