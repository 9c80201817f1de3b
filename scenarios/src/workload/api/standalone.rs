//! Standalone activities, which have no workflow.

use proto_messages::temporal::api::workflowservice::v1::{
    DeleteActivityExecutionRequest, PauseActivityExecutionRequest,
    RequestCancelActivityExecutionRequest, ResetActivityExecutionRequest,
    RespondActivityTaskCanceledRequest, StartActivityExecutionRequest,
    TerminateActivityExecutionRequest, UnpauseActivityExecutionRequest,
    UpdateActivityExecutionOptionsRequest,
};
use tonic::Status;

use super::{Caller, LONG, activities, mask, queue};
use crate::world::NAMESPACE;

const PREFIX: &str = "standalone";

/// Starts an activity and operates on it. The first client leaves it running for
/// [`change_shared`] in every other round; otherwise it ends up canceled, deleted or paused.
pub(super) async fn operate(caller: &Caller) -> Result<(), Status> {
    let id = &caller.id(PREFIX);
    start(caller, id).await?;
    pause(caller, id).await?;
    reset_and_unpause(caller, id).await?;
    let token = activities::poll(caller, id).await?;
    activities::heartbeat(caller, "", id).await?;
    match (caller.round + caller.client as u64) % 4 {
        1 => cancel(caller, id, token).await,
        3 => {
            activities::fail(caller, "", id).await?;
            pause(caller, id).await
        }
        _ => Ok(()),
    }
}

/// Makes both sides of a partition change an activity of an earlier round: the first client
/// terminates it, and the others record heartbeats.
pub(super) async fn change_shared(caller: &Caller) -> Result<(), Status> {
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    let id = &format!("{PREFIX}-0-{round}");
    if caller.client > 0 {
        return activities::heartbeat(caller, "", id).await;
    }
    let request = TerminateActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        activity_id: id.clone(),
        request_id: caller.id("terminate"),
        reason: caller.id("terminate"),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.terminate_activity_execution), request);
    response.await.map(drop)
}

async fn start(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = StartActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        request_id: id.to_owned(),
        activity_id: id.to_owned(),
        activity_type: Some(activities::activity_type()),
        task_queue: Some(queue(id)),
        start_to_close_timeout: Some(LONG),
        retry_policy: Some(activities::slow_retries()),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.start_activity_execution), request);
    response.await.map(drop)
}

async fn pause(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = PauseActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        activity_id: id.to_owned(),
        reason: caller.id("pause"),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.pause_activity_execution), request);
    response.await.map(drop)
}

async fn reset_and_unpause(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = UpdateActivityExecutionOptionsRequest {
        namespace: NAMESPACE.to_owned(),
        request_id: caller.id("update"),
        activity_id: id.to_owned(),
        activity_options: Some(activities::options(caller)),
        update_mask: mask("start_to_close_timeout"),
        ..Default::default()
    };
    let rpc = rpc!(api.update_activity_execution_options);
    caller.call(id, rpc, request).await?;
    let request = ResetActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        request_id: caller.id("reset"),
        activity_id: id.to_owned(),
        keep_paused: true,
        ..Default::default()
    };
    let rpc = rpc!(api.reset_activity_execution);
    caller.call(id, rpc, request).await?;
    let request = UnpauseActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        request_id: caller.id("unpause"),
        activity_id: id.to_owned(),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.unpause_activity_execution), request);
    response.await.map(drop)
}

/// Cancels a started activity. The first client also deletes it.
async fn cancel(caller: &Caller, id: &str, token: bytes::Bytes) -> Result<(), Status> {
    let request = RequestCancelActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        activity_id: id.to_owned(),
        request_id: caller.id("cancel"),
        reason: caller.id("cancel"),
        ..Default::default()
    };
    let rpc = rpc!(api.request_cancel_activity_execution);
    caller.call(id, rpc, request).await?;
    let request = RespondActivityTaskCanceledRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: token,
        ..Default::default()
    };
    let rpc = rpc!(api.respond_activity_task_canceled);
    caller.call(id, rpc, request).await?;
    if caller.client > 0 {
        return Ok(());
    }
    let request = DeleteActivityExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        activity_id: id.to_owned(),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.delete_activity_execution), request);
    response.await.map(drop)
}
