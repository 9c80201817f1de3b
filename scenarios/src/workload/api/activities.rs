//! Activities of workflows: operator commands, and responses by id.

use proto_messages::temporal::api::{
    activity::v1::ActivityOptions,
    command::v1::{
        Command, RequestCancelActivityTaskCommandAttributes, ScheduleActivityTaskCommandAttributes,
        command::Attributes,
    },
    common::v1::{ActivityType, RetryPolicy},
    enums::v1::{CommandType, EventType},
    failure::v1::{Failure, failure::FailureInfo},
    workflowservice::v1::{
        PauseActivityRequest, PollActivityTaskQueueRequest, RecordActivityTaskHeartbeatByIdRequest,
        ResetActivityRequest, RespondActivityTaskCanceledByIdRequest,
        RespondActivityTaskCompletedByIdRequest, RespondActivityTaskFailedByIdRequest,
        UnpauseActivityRequest, UpdateActivityOptionsRequest, pause_activity_request,
        reset_activity_request, unpause_activity_request, update_activity_options_request,
    },
};
use scenarios_load::{
    client::{Whose, execution},
    script::ACTIVITY_TYPE,
};
use tonic::Status;

use super::{Caller, LONG, PARKED, json, mask, non_empty, queue};
use crate::world::NAMESPACE;

/// The id of each workflow's only activity.
const ACTIVITY: &str = "step";

/// Leaves an activity paused in its second attempt, with heartbeat details and changed options.
/// No event records that state.
pub(super) async fn operate(caller: &Caller) -> Result<(), Status> {
    let id = &caller.id(&format!("{PARKED}activity"));
    schedule(caller, id).await?;
    pause(caller, id).await?;
    let request = ResetActivityRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
        activity: Some(reset_activity_request::Activity::Id(ACTIVITY.to_owned())),
        keep_paused: true,
        ..Default::default()
    };
    caller.call(id, rpc!(api.reset_activity), request).await?;
    unpause(caller, id).await?;
    poll(caller, id).await?;
    heartbeat(caller, id, ACTIVITY).await?;
    fail(caller, id, ACTIVITY).await?;
    update_options(caller, id).await?;
    pause(caller, id).await
}

/// Makes both sides of a partition write to the workflows that [`operate`] left in an earlier
/// round.
pub(super) async fn change_shared(caller: &Caller) -> Result<(), Status> {
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    // The signals fork the history. The activity must keep its state when a branch wins.
    let id = format!("{PARKED}activity-0-{round}");
    let signal = caller.id("fork");
    caller.traffic.signal(caller.home, &id, &signal).await;
    // These changes conflict without forking the history.
    let id = format!("{PARKED}activity-1-{round}");
    match (caller.client as u64 + round).is_multiple_of(2) {
        true => unpause(caller, &id).await,
        false => update_options(caller, &id).await,
    }
}

/// Completes or cancels a started activity by its id.
pub(super) async fn respond(caller: &Caller) -> Result<(), Status> {
    let id = &caller.id(&format!("{PARKED}response"));
    schedule(caller, id).await?;
    poll(caller, id).await?;
    if caller.round.is_multiple_of(2) {
        let request = RespondActivityTaskCompletedByIdRequest {
            namespace: NAMESPACE.to_owned(),
            workflow_id: id.clone(),
            activity_id: ACTIVITY.to_owned(),
            ..Default::default()
        };
        let rpc = rpc!(api.respond_activity_task_completed_by_id);
        return caller.call(id, rpc, request).await.map(drop);
    }
    request_cancel(caller, id).await?;
    let request = RespondActivityTaskCanceledByIdRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: id.clone(),
        activity_id: ACTIVITY.to_owned(),
        ..Default::default()
    };
    let rpc = rpc!(api.respond_activity_task_canceled_by_id);
    caller.call(id, rpc, request).await.map(drop)
}

/// Starts a parked workflow and schedules its activity.
async fn schedule(caller: &Caller, id: &str) -> Result<(), Status> {
    caller.start_parked(id).await?;
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: ACTIVITY.to_owned(),
        activity_type: Some(activity_type()),
        task_queue: Some(queue(id)),
        start_to_close_timeout: Some(LONG),
        retry_policy: Some(slow_retries()),
        ..Default::default()
    };
    let command = Command {
        command_type: CommandType::ScheduleActivityTask.into(),
        attributes: Some(Attributes::ScheduleActivityTaskCommandAttributes(
            attributes,
        )),
        ..Default::default()
    };
    caller.complete_workflow_task(id, vec![command]).await
}

/// Makes the workflow request the cancellation of its activity.
async fn request_cancel(caller: &Caller, id: &str) -> Result<(), Status> {
    // The signal schedules a workflow task.
    caller.traffic.signal(caller.home, id, "cancel").await;
    let events = caller.side().client.history(id, "", Whose::Any).await?;
    let scheduled = events
        .iter()
        .find(|event| event.event_type() == EventType::ActivityTaskScheduled)
        .ok_or_else(|| Status::not_found("the activity was lost in a failover"))?;
    let attributes = RequestCancelActivityTaskCommandAttributes {
        scheduled_event_id: scheduled.event_id,
    };
    let command = Command {
        command_type: CommandType::RequestCancelActivityTask.into(),
        attributes: Some(Attributes::RequestCancelActivityTaskCommandAttributes(
            attributes,
        )),
        ..Default::default()
    };
    caller.complete_workflow_task(id, vec![command]).await
}

async fn pause(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = PauseActivityRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
        activity: Some(pause_activity_request::Activity::Id(ACTIVITY.to_owned())),
        reason: caller.id("pause"),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.pause_activity), request);
    response.await.map(drop)
}

async fn unpause(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = UnpauseActivityRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
        activity: Some(unpause_activity_request::Activity::Id(ACTIVITY.to_owned())),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.unpause_activity), request);
    response.await.map(drop)
}

async fn update_options(caller: &Caller, id: &str) -> Result<(), Status> {
    let activity = update_activity_options_request::Activity::Id(ACTIVITY.to_owned());
    let request = UpdateActivityOptionsRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
        activity: Some(activity),
        activity_options: Some(options(caller)),
        update_mask: mask("start_to_close_timeout"),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.update_activity_options), request);
    response.await.map(drop)
}

/// Polls an activity task from the task queue `name` and returns its token.
pub(super) async fn poll(caller: &Caller, name: &str) -> Result<bytes::Bytes, Status> {
    let request = PollActivityTaskQueueRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: Some(queue(name)),
        identity: caller.id("worker"),
        ..Default::default()
    };
    let task = caller.call(name, rpc!(api.poll_activity_task_queue), request);
    non_empty(task.await?.task_token)
}

/// Records a heartbeat. An empty `workflow` names a standalone activity.
pub(super) async fn heartbeat(
    caller: &Caller,
    workflow: &str,
    activity: &str,
) -> Result<(), Status> {
    let request = RecordActivityTaskHeartbeatByIdRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: workflow.to_owned(),
        activity_id: activity.to_owned(),
        details: Some(json(&caller.id("progress"))),
        ..Default::default()
    };
    let rpc = rpc!(api.record_activity_task_heartbeat_by_id);
    let target = format!("{workflow}/{activity}");
    caller.call(&target, rpc, request).await.map(drop)
}

/// Fails the current attempt. An empty `workflow` names a standalone activity.
pub(super) async fn fail(caller: &Caller, workflow: &str, activity: &str) -> Result<(), Status> {
    let request = RespondActivityTaskFailedByIdRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: workflow.to_owned(),
        activity_id: activity.to_owned(),
        failure: Some(Failure {
            message: caller.id("failure"),
            failure_info: Some(FailureInfo::ApplicationFailureInfo(Default::default())),
            ..Default::default()
        }),
        ..Default::default()
    };
    let rpc = rpc!(api.respond_activity_task_failed_by_id);
    let target = format!("{workflow}/{activity}");
    caller.call(&target, rpc, request).await.map(drop)
}

/// Returns options whose start-to-close timeout identifies the client and the round.
pub(super) fn options(caller: &Caller) -> ActivityOptions {
    let extra = 1 + caller.round * 10 + caller.client as u64;
    ActivityOptions {
        start_to_close_timeout: Some(prost_types::Duration {
            seconds: LONG.seconds.saturating_add_unsigned(extra),
            nanos: 0,
        }),
        ..Default::default()
    }
}

pub(super) fn activity_type() -> ActivityType {
    ActivityType {
        name: ACTIVITY_TYPE.to_owned(),
    }
}

/// Returns a policy under which a failed activity stays in its backoff until the drill ends.
pub(super) fn slow_retries() -> RetryPolicy {
    RetryPolicy {
        initial_interval: Some(LONG),
        ..Default::default()
    }
}
