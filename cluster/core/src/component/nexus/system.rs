//! The system endpoint, whose only operation is a signal-with-start in the caller's namespace.
//!
//! Its request is validated here like the start of a child. The frontend has also applied the
//! limits of a client's request, unless it runs a release before 0.6.0.

use prost::Message;
use proto_ids::WorkflowId;
use proto_messages::{
    nexus::SYSTEM_ENDPOINT,
    temporal::api::{
        command::v1::ScheduleNexusOperationCommandAttributes,
        common::v1::Payload,
        enums::v1::{
            WorkflowIdConflictPolicy as Conflict, WorkflowIdReusePolicy as Reuse,
            WorkflowTaskFailedCause as Cause,
        },
        workflowservice::v1::SignalWithStartWorkflowExecutionRequest as Request,
    },
    time::duration_from_proto,
};

use crate::{
    command::{Check, CommandError, check_durations},
    component::activity::validate_priority,
    retry,
};

const SERVICE: &str = "temporal.api.workflowservice.v1.WorkflowService";
const OPERATION: &str = "SignalWithStartWorkflowExecution";
const BAD: Cause = Cause::BadScheduleNexusOperationAttributes;

/// Decodes the input of an operation on the system endpoint.
pub fn decode(service: &str, operation: &str, input: Option<&Payload>) -> Result<Request, String> {
    if service != SERVICE {
        return Err(format!("service {service:?} not found"));
    }
    if operation != OPERATION {
        return Err(format!("operation {operation:?} not found"));
    }
    let is_binary = |input: &&Payload| {
        let encoding = input.metadata.get("encoding");
        encoding.is_some_and(|encoding| encoding == "binary/protobuf")
    };
    let input = input
        .filter(is_binary)
        .ok_or("the input's encoding must be binary/protobuf")?;
    Request::decode(&input.data[..])
        .map_err(|error| format!("failed to decode input payload: {error}"))
}

pub(super) fn check(
    command: &ScheduleNexusOperationCommandAttributes,
    cx: &Check<'_>,
) -> Result<(), CommandError> {
    let bad = |text: String| CommandError::new(BAD, text);
    if !cx.ctx.limits.nexus_endpoints.contains_key(SYSTEM_ENDPOINT) {
        return Err(bad(format!(
            "endpoint {SYSTEM_ENDPOINT} is disabled; it needs history.enableSignalWithStartFromWorkflow \
             and format level 4 in the namespace's clusters"
        )));
    }
    if !command.nexus_header.is_empty() {
        return Err(bad(format!(
            "endpoint {SYSTEM_ENDPOINT} accepts no NexusHeader"
        )));
    }
    let request =
        decode(&command.service, &command.operation, command.input.as_ref()).map_err(bad)?;
    if let Some(text) = unsupported_option(&request, &cx.ctx.limits.namespace) {
        return Err(bad(text.to_owned()));
    }
    let queue = request.task_queue.as_ref().map_or("", |queue| &queue.name);
    let workflow_type = request.workflow_type.as_ref().map_or("", |kind| &kind.name);
    for (field, value) in [
        ("WorkflowId", request.workflow_id.as_str()),
        ("SignalName", &request.signal_name),
        ("WorkflowType", workflow_type),
        ("TaskQueue", queue),
    ] {
        if value.is_empty() {
            return Err(bad(format!("{field} is not set on request.")));
        }
        cx.length(BAD, field, value)?;
    }
    if let Some(prefix) = WorkflowId::reserved_prefix(&request.workflow_id) {
        return Err(bad(format!(
            "WorkflowId cannot start with reserved prefix {prefix}"
        )));
    }
    cx.length(BAD, "Identity", &request.identity)?;
    cx.task_queue(BAD, queue)?;
    let durations = [
        (
            "WorkflowExecutionTimeout",
            &request.workflow_execution_timeout,
        ),
        ("WorkflowRunTimeout", &request.workflow_run_timeout),
        ("WorkflowTaskTimeout", &request.workflow_task_timeout),
        ("WorkflowStartDelay", &request.workflow_start_delay),
    ];
    check_durations(BAD, durations, |field, fault| {
        format!("{field} is invalid: {fault}")
    })?;
    if let Some(policy) = &request.retry_policy {
        retry::validate(policy).map_err(|text| CommandError::new(BAD, text))?;
    }
    validate_priority(request.priority.as_ref()).map_err(|fault| CommandError::new(BAD, fault))?;
    cx.cron(BAD, OPERATION, &request.cron_schedule)?;
    cx.memo(BAD, OPERATION, request.memo.as_ref())?;
    cx.search_attributes(OPERATION, request.search_attributes.as_ref())
}

fn unsupported_option(request: &Request, namespace: &str) -> Option<&'static str> {
    let delay = duration_from_proto(request.workflow_start_delay.as_ref());
    let policies = (
        request.workflow_id_reuse_policy(),
        request.workflow_id_conflict_policy(),
    );
    #[expect(deprecated, reason = "clients still send it")]
    let has_bad_policies = matches!(
        policies,
        (_, Conflict::Fail)
            | (Reuse::RejectDuplicate, Conflict::TerminateExisting)
            | (Reuse::TerminateIfRunning, Conflict::UseExisting)
    );
    if !request.namespace.is_empty() && request.namespace != namespace {
        Some("Namespace must be that of the calling workflow")
    } else if !request.request_id.is_empty() || !request.links.is_empty() {
        Some("RequestId and Links must be empty, because the server sets them")
    } else if request.time_skipping_config.is_some() {
        Some("TimeSkippingConfig is not supported for this operation")
    } else if !delay.is_zero() && !request.cron_schedule.is_empty() {
        Some("CronSchedule and WorkflowStartDelay may not be used together.")
    } else if has_bad_policies {
        Some("this combination of workflow ID reuse and conflict policies is not supported")
    } else {
        None
    }
}
