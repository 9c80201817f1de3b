//! How a standalone Nexus operation maps to a run.
//!
//! The run uses columns that every visibility store already indexes: its task queue is the
//! endpoint, its workflow type is the operation, and [`SERVICE_ATTRIBUTE`] is the service.

use proto_ids::WorkflowId;

use crate::{
    attributes::SearchAttributeValue,
    standalone::{self, DIVISION_ATTRIBUTE},
    temporal::api::{
        command::v1::ScheduleNexusOperationCommandAttributes,
        common::v1::{SearchAttributes, WorkflowType},
        enums::v1::{NexusOperationExecutionStatus, WorkflowExecutionStatus},
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{StartNexusOperationExecutionRequest, StartWorkflowExecutionRequest},
    },
};

/// The namespace division that keeps these runs out of workflow lists.
pub const DIVISION: &str = "TemporalNexusOperation";

/// The predefined keyword attribute that stores the service. Otherwise only batch jobs use it.
pub const SERVICE_ATTRIBUTE: &str = "BatcherNamespace";

/// Splits a request into the start of the run and its operation.
pub fn start(
    request: StartNexusOperationExecutionRequest,
) -> (
    StartWorkflowExecutionRequest,
    ScheduleNexusOperationCommandAttributes,
) {
    let mut attributes = request.search_attributes.unwrap_or_default();
    for (name, value) in [
        (DIVISION_ATTRIBUTE, DIVISION),
        (SERVICE_ATTRIBUTE, &request.service),
    ] {
        let value = SearchAttributeValue::Keyword(value.to_owned()).to_payload();
        attributes.indexed_fields.insert(name.to_owned(), value);
    }
    let run = StartWorkflowExecutionRequest {
        namespace: request.namespace,
        workflow_id: WorkflowId::of_operation(&request.operation_id).into(),
        workflow_type: Some(WorkflowType {
            name: request.operation.clone(),
        }),
        task_queue: Some(TaskQueue {
            name: request.endpoint.clone(),
            ..Default::default()
        }),
        identity: request.identity,
        request_id: request.request_id,
        // The policies of workflows and operations have the same numbers.
        workflow_id_reuse_policy: request.id_reuse_policy,
        workflow_id_conflict_policy: request.id_conflict_policy,
        search_attributes: Some(attributes),
        user_metadata: request.user_metadata,
        links: request.links,
        ..Default::default()
    };
    let operation = ScheduleNexusOperationCommandAttributes {
        endpoint: request.endpoint,
        service: request.service,
        operation: request.operation,
        input: request.input,
        nexus_header: request.nexus_header,
        schedule_to_close_timeout: request.schedule_to_close_timeout,
        schedule_to_start_timeout: request.schedule_to_start_timeout,
        start_to_close_timeout: request.start_to_close_timeout,
    };
    (run, operation)
}

/// Returns the value of a keyword attribute.
pub fn keyword(attributes: Option<&SearchAttributes>, name: &str) -> Option<String> {
    serde_json::from_slice(&attributes?.indexed_fields.get(name)?.data).ok()
}

/// Returns the search attributes that the caller set.
pub fn own_attributes(attributes: Option<SearchAttributes>) -> SearchAttributes {
    let mut attributes = standalone::own_attributes(attributes);
    attributes.indexed_fields.remove(SERVICE_ATTRIBUTE);
    attributes
}

/// Converts the status of the run to that of its operation.
pub fn status(of_run: WorkflowExecutionStatus) -> NexusOperationExecutionStatus {
    use {NexusOperationExecutionStatus as O, WorkflowExecutionStatus as W};
    match of_run {
        W::Unspecified | W::Running | W::Paused => O::Running,
        W::Completed | W::ContinuedAsNew => O::Completed,
        W::Failed => O::Failed,
        W::Canceled => O::Canceled,
        W::Terminated => O::Terminated,
        W::TimedOut => O::TimedOut,
    }
}
