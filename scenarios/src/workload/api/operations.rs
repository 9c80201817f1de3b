//! Standalone Nexus operations. Those that nothing else ends time out.

use proto_messages::temporal::api::{
    nexus::v1::{Response, StartOperationResponse, response, start_operation_response},
    workflowservice::v1::{
        DeleteNexusOperationExecutionRequest, PollNexusTaskQueueRequest,
        RequestCancelNexusOperationExecutionRequest, RespondNexusTaskCompletedRequest,
        StartNexusOperationExecutionRequest, TerminateNexusOperationExecutionRequest,
    },
};
use tonic::Status;

use super::{Caller, OPERATIONS, non_empty, queue};
use crate::world::NAMESPACE;

/// Long enough for [`change_shared`] to find the operation open.
const OPERATION_TIMEOUT: prost_types::Duration = prost_types::Duration {
    seconds: 5,
    nanos: 0,
};

/// Starts the round's shared operation. Every fourth round also completes any pending operation,
/// and deletes its own.
pub(super) async fn operate(caller: &Caller) -> Result<(), Status> {
    let id = &format!("operation-{}", caller.round);
    let request = StartNexusOperationExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        request_id: caller.id("start"),
        operation_id: id.clone(),
        endpoint: OPERATIONS.to_owned(),
        service: "bank".to_owned(),
        operation: "pay".to_owned(),
        schedule_to_close_timeout: Some(OPERATION_TIMEOUT),
        ..Default::default()
    };
    let started = caller.call(id, rpc!(api.start_nexus_operation_execution), request);
    let run_id = started.await?.run_id;
    if caller.round % 4 != 3 {
        return Ok(());
    }
    complete_one(caller).await?;
    let request = DeleteNexusOperationExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        operation_id: id.clone(),
        run_id,
    };
    let response = caller.call(id, rpc!(api.delete_nexus_operation_execution), request);
    response.await.map(drop)
}

/// Cancels the operation of an earlier round. The first client also terminates it.
pub(super) async fn change_shared(caller: &Caller) -> Result<(), Status> {
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    let id = &format!("operation-{round}");
    let request = RequestCancelNexusOperationExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        operation_id: id.clone(),
        request_id: id.clone(),
        reason: caller.id("cancel"),
        ..Default::default()
    };
    let rpc = rpc!(api.request_cancel_nexus_operation_execution);
    caller.call(id, rpc, request).await?;
    if caller.client > 0 {
        return Ok(());
    }
    let request = TerminateNexusOperationExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        operation_id: id.clone(),
        reason: caller.id("terminate"),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.terminate_nexus_operation_execution), request);
    response.await.map(drop)
}

async fn complete_one(caller: &Caller) -> Result<(), Status> {
    let request = PollNexusTaskQueueRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: Some(queue(OPERATIONS)),
        ..Default::default()
    };
    let task = caller.call(OPERATIONS, rpc!(api.poll_nexus_task_queue), request);
    let success = start_operation_response::Variant::SyncSuccess(Default::default());
    let variant = Some(response::Variant::StartOperation(StartOperationResponse {
        variant: Some(success),
    }));
    let request = RespondNexusTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: non_empty(task.await?.task_token)?,
        response: Some(Response { variant }),
        ..Default::default()
    };
    let response = caller.call(OPERATIONS, rpc!(api.respond_nexus_task_completed), request);
    response.await.map(drop)
}
