//! Handles operations on the system endpoint. The operation's request id makes retries idempotent.

use std::time::Duration;

use cluster_core::component::nexus::system;
use cluster_nexus::link;
use cluster_rpc::status;
use proto_ids::RunKey;
use proto_messages::{
    meridian::{history::v1 as history, nexus::v1::NexusAnswer},
    schedule,
    temporal::api::{
        enums::v1::{EventType, TaskQueueKind},
        history::v1::NexusOperationScheduledEventAttributes,
        nexus::v1::{Response, StartOperationResponse, response, start_operation_response},
    },
    time::cap_duration,
};
use tonic::Status;

use super::Calling;
use crate::queue::outbound::timed;

/// Sends the signal-with-start that the caller has scheduled.
pub(super) async fn call(
    calling: &Calling<'_>,
    scheduled: NexusOperationScheduledEventAttributes,
    within: Duration,
) -> Result<NexusAnswer, Status> {
    let (deps, caller) = (calling.deps, calling.run);
    let id = calling.operation.scheduled_event_id;
    let namespace = deps.registry.by_id(&caller.namespace_id);
    let namespace = namespace.ok_or_else(|| status::unavailable("the namespace is not loaded"))?;
    let name = namespace.name.as_str();
    let input = scheduled.input.as_ref();
    let mut request = system::decode(&scheduled.service, &scheduled.operation, input)
        .map_err(status::invalid_argument)?;
    request.namespace = name.to_owned();
    request.request_id.clone_from(&scheduled.request_id);
    request.links = link::for_event(&[link::to_operation(name, caller, id.get())]);
    request
        .task_queue
        .get_or_insert_default()
        .set_kind(TaskQueueKind::Normal);
    cap_duration(request.workflow_execution_timeout.as_mut());
    cap_duration(request.workflow_run_timeout.as_mut());
    cap_duration(request.workflow_task_timeout.as_mut());
    cap_duration(request.workflow_start_delay.as_mut());
    if let Some(attributes) = &mut request.search_attributes {
        namespace
            .custom_search_attribute_aliases
            .to_fields(attributes);
    }
    let workflow_id = request.workflow_id.clone();
    let request = history::SignalWithStartWorkflowExecutionRequest {
        namespace_id: namespace.id.to_string(),
        request: Some(request),
        gateway_attempt: None,
        task_repeat: calling.repeat,
    };
    let result = deps
        .history
        .signal_with_start_workflow_execution(timed(request, within))
        .await?;
    let target = RunKey::new(namespace.id.as_str(), workflow_id, result.run_id.as_str());
    let signaled = EventType::WorkflowExecutionSignaled;
    let success = start_operation_response::Sync {
        payload: Some(schedule::payload(&result)),
        links: vec![link::to_request(
            name,
            &target,
            signaled,
            &scheduled.request_id,
        )],
    };
    let variant = Some(response::Variant::StartOperation(StartOperationResponse {
        variant: Some(start_operation_response::Variant::SyncSuccess(success)),
    }));
    Ok(NexusAnswer {
        response: Some(Response { variant }),
        refusal: None,
    })
}
