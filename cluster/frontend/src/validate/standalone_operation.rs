//! Validates requests about standalone Nexus operations.

use cluster_rpc::status;
use prost::Message;
use proto_ids::WorkflowId;
use proto_messages::{
    attributes::Aliases,
    nexus::{self, OperationLimits},
    temporal::api::{
        common::v1::WorkflowExecution, workflowservice::v1::StartNexusOperationExecutionRequest,
    },
};
use tonic::Status;

use super::{
    Checked, links, refuse, standalone::length, start::search_attributes, storable, user_metadata,
};
use crate::limits::{self, Limits};

pub(crate) fn enabled(limits: Limits<'_>) -> Checked {
    match limits.is_on(&limits::STANDALONE_NEXUS) {
        true => Ok(()),
        false => Err(status::unimplemented(
            "Standalone Nexus operation is disabled",
        )),
    }
}

/// Returns the run of an operation. An empty run id means the current run.
pub(crate) fn run(
    operation_id: &str,
    run_id: &str,
    limits: Limits<'_>,
) -> Result<WorkflowExecution, Status> {
    enabled(limits)?;
    if operation_id.is_empty() {
        refuse("operation_id is required")?;
    }
    length("operation_id", operation_id, limits)?;
    if super::run_id(run_id).is_err() {
        refuse("run_id is not a valid UUID")?;
    }
    Ok(WorkflowExecution {
        workflow_id: WorkflowId::of_operation(operation_id).into(),
        run_id: run_id.to_owned(),
    })
}

/// Validates a start, and gives its search attributes their stored names.
pub(crate) fn start(
    request: &mut StartNexusOperationExecutionRequest,
    aliases: &Aliases,
    limits: Limits<'_>,
) -> Checked {
    run(&request.operation_id, "", limits)?;
    length("request_id", &request.request_id, limits)?;
    length("identity", &request.identity, limits)?;
    let nexus = limits.of_nexus_operations();
    for (field, name, limit) in [
        (
            "endpoint",
            &request.endpoint,
            OperationLimits::DEFAULT.service_name,
        ),
        ("service", &request.service, nexus.service_name),
        ("operation", &request.operation, nexus.operation_name),
    ] {
        match name.len() {
            0 => refuse(format!("{field} is required")),
            length if length <= limit => storable(field, name),
            length => refuse(format!(
                "{field} exceeds length limit. Length={length} Limit={limit}"
            )),
        }?;
    }
    for (field, timeout) in [
        (
            "schedule_to_close_timeout",
            request.schedule_to_close_timeout,
        ),
        (
            "schedule_to_start_timeout",
            request.schedule_to_start_timeout,
        ),
        ("start_to_close_timeout", request.start_to_close_timeout),
    ] {
        if timeout.is_some_and(|timeout| timeout.seconds < 0 || timeout.nanos < 0) {
            return refuse(format!("{field} is invalid: negative duration"));
        }
    }
    let size = request.input.as_ref().map_or(0, Message::encoded_len);
    let limit = limits.get(&limits::BLOB_SIZE);
    if limit < size {
        return refuse(format!(
            "input exceeds size limit. Length={size} Limit={limit}"
        ));
    }
    if let Some(name) = nexus::reserved_header(&request.nexus_header) {
        return refuse(format!("nexus_header contains a disallowed key: {name:?}"));
    }
    if !nexus::headers_fit(&request.nexus_header, &nexus) {
        return refuse("nexus_header exceeds size limit");
    }
    if request.id_reuse_policy != request.id_reuse_policy() as i32
        || request.id_conflict_policy != request.id_conflict_policy() as i32
    {
        return refuse("unsupported ID reuse or conflict policy");
    }
    let attaches = request
        .on_conflict_options
        .is_some_and(|options| options != Default::default());
    if attaches || !request.completion_callbacks.is_empty() {
        return refuse("completion_callbacks and on_conflict_options are not supported");
    }
    user_metadata(request.user_metadata.as_ref(), limits)?;
    links(&request.links, limits)?;
    search_attributes(&mut request.search_attributes, aliases, limits)
}
