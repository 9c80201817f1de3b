//! Validates a signal-with-start that a workflow sends through the system Nexus endpoint.
//!
//! The request travels inside a payload, and the history service executes it without a frontend.
//! It is therefore checked when the command arrives, by the function that checks a client's request.

use cluster_rpc::status;
use prost::Message;
use proto_messages::{
    meridian::history::v1 as history,
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::{Command, command::Attributes},
        enums::v1::WorkflowTaskFailedCause,
        failure::v1::{Failure, failure::FailureInfo},
        workflowservice::v1::{
            RespondWorkflowTaskCompletedRequest, RespondWorkflowTaskFailedRequest,
            SignalWithStartWorkflowExecutionRequest,
        },
    },
};
use tonic::Status;

use super::signal_with_start;
use crate::{edge::Call, frontend::Host, limits::Limits, token, validate};

/// Call [`validate::embedded_messages`] first, because it bounds the memory that decoding takes.
pub(super) fn check(host: &Host, call: &Call, commands: &[Command]) -> Result<(), Status> {
    let limits = host.limits(call.namespace.name.as_str());
    let aliases = &call.namespace.custom_search_attribute_aliases;
    for mut request in commands
        .iter()
        .filter_map(|command| embedded_request(command, limits))
    {
        // Temporal and 0.5.0 accept any size here, and a refusal would stall the workflow. The
        // payload limit of the whole request still applies.
        request.user_metadata = None;
        signal_with_start::check(&mut request, limits, aliases)?;
    }
    Ok(())
}

/// Fails the workflow task as the history service does for an invalid command, so that the history
/// shows the cause. Returns the error for the worker.
pub(super) async fn fail_task(
    host: &Host,
    call: &Call,
    completion: RespondWorkflowTaskCompletedRequest,
    refusal: Status,
) -> Status {
    let message = format!("BadScheduleNexusOperationAttributes: {}", refusal.message());
    // Later attempts time out instead, which slows down a worker that repeats the command.
    if token::task(&completion.task_token).is_ok_and(|task| 1 < task.attempt) {
        return status::invalid_argument(message);
    }
    let request = history::RespondWorkflowTaskFailedRequest {
        namespace_id: call.namespace_id(),
        request: Some(RespondWorkflowTaskFailedRequest {
            namespace: completion.namespace,
            task_token: completion.task_token,
            identity: completion.identity,
            cause: WorkflowTaskFailedCause::BadScheduleNexusOperationAttributes.into(),
            failure: Some(Failure {
                message: message.clone(),
                failure_info: Some(FailureInfo::ServerFailureInfo(Default::default())),
                ..Default::default()
            }),
            ..Default::default()
        }),
    };
    match host
        .history
        .respond_workflow_task_failed(call.onward(request))
        .await
    {
        Ok(_) => status::invalid_argument(message),
        Err(error) => error,
    }
}

/// Returns `None` for other commands, and for an input that the history service rejects as
/// unreadable or too large.
fn embedded_request(
    command: &Command,
    limits: Limits<'_>,
) -> Option<SignalWithStartWorkflowExecutionRequest> {
    let Some(Attributes::ScheduleNexusOperationCommandAttributes(operation)) = &command.attributes
    else {
        return None;
    };
    let input = operation.input.as_ref()?;
    let is_request = operation.endpoint == SYSTEM_ENDPOINT
        && operation.operation == "SignalWithStartWorkflowExecution"
        && input.metadata.get("encoding")? == "binary/protobuf";
    if !is_request || !validate::fits(Some(input), limits) {
        return None;
    }
    Message::decode(&input.data[..]).ok()
}
