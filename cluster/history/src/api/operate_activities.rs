//! What operators do to pending activities: PauseActivity, UnpauseActivity, ResetActivity, UpdateActivityOptions. The newer
//! names with "Execution" come here as the older ones.

use proto_messages::{
    meridian::history::v1::{OperateActivitiesRequest, operate_activities_request::Operation},
    temporal::api::workflowservice::v1::{
        UpdateActivityOptionsRequest, UpdateActivityOptionsResponse,
        pause_activity_request as pause, reset_activity_request as reset,
        unpause_activity_request as unpause, update_activity_options_request as update,
    },
    time::duration_from_proto,
};
use tonic::Status;

use cluster_core::{
    DecisionContext, MutableState, Reply,
    component::{
        activity::{
            OptionsChange, PauseActivity, ResetActivity, Selection, UnpauseActivity,
            UpdateActivityOptions,
        },
        standalone::{ActivityOperation, OperateActivities},
    },
};
use cluster_rpc::status;

use crate::{api, engine::Engine};

/// Serves the call.
pub async fn operate(
    engine: &Engine,
    request: OperateActivitiesRequest,
) -> Result<UpdateActivityOptionsResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let operation = core_operation(api::required(request.operation)?)?;
    let request_id = match &operation {
        ActivityOperation::Pause(pause) => pause.request_id.clone(),
        _ => request.request_id,
    };
    let asked = OperateActivities {
        operation,
        request_id,
    };
    let decide = |ms: &mut MutableState, ctx: &DecisionContext<'_>| {
        Ok((ms.operate_activities(asked, ctx)?, ()))
    };
    let done = engine.decide_once(&key, request.gateway_attempt, decide, respond);
    Ok(done.await?.response)
}

fn respond(reply: &Reply) -> UpdateActivityOptionsResponse {
    UpdateActivityOptionsResponse {
        activity_options: match reply {
            Reply::ActivityOptions(options) => Some((**options).clone()),
            _ => None,
        },
    }
}

fn core_operation(operation: Operation) -> Result<ActivityOperation, Status> {
    Ok(match operation {
        Operation::Pause(r) => ActivityOperation::Pause(PauseActivity {
            activities: match r.activity.ok_or_else(not_named)? {
                pause::Activity::Id(id) => Selection::Id(id),
                pause::Activity::Type(name) => Selection::Type(name),
            },
            identity: r.identity,
            reason: r.reason,
            request_id: r.request_id,
        }),
        Operation::Unpause(r) => ActivityOperation::Unpause(UnpauseActivity {
            activities: match r.activity.ok_or_else(not_named)? {
                unpause::Activity::Id(id) => Selection::Id(id),
                unpause::Activity::Type(name) => Selection::Type(name),
                unpause::Activity::UnpauseAll(_) => Selection::All,
            },
            reset_attempts: r.reset_attempts,
            reset_heartbeat: r.reset_heartbeat,
            jitter: duration_from_proto(r.jitter.as_ref()),
        }),
        Operation::Reset(r) => ActivityOperation::Reset(ResetActivity {
            activities: match r.activity.ok_or_else(not_named)? {
                reset::Activity::Id(id) => Selection::Id(id),
                reset::Activity::Type(name) => Selection::Type(name),
                reset::Activity::MatchAll(_) => Selection::All,
            },
            reset_heartbeat: r.reset_heartbeat,
            keep_paused: r.keep_paused,
            restore_options: r.restore_original_options,
            jitter: duration_from_proto(r.jitter.as_ref()),
        }),
        Operation::UpdateOptions(r) => ActivityOperation::UpdateOptions(update_options(r)?),
    })
}

fn update_options(r: UpdateActivityOptionsRequest) -> Result<UpdateActivityOptions, Status> {
    let refuse = |text| Err(status::invalid_argument(text));
    let has_paths = r.update_mask.as_ref().is_some_and(|m| !m.paths.is_empty());
    let change = match (r.restore_original, r.activity_options, r.update_mask) {
        (true, ..) if has_paths => {
            return refuse("Both UpdateMask and RestoreOriginal are provided");
        }
        (true, ..) => OptionsChange::Restore,
        (false, None, _) => return refuse("ActivityOptions are not provided"),
        (false, _, None) => return refuse("UpdateMask is not provided"),
        (false, Some(options), Some(mask)) => OptionsChange::Set {
            options: Box::new(options),
            paths: mask.paths,
        },
    };
    Ok(UpdateActivityOptions {
        activities: match r.activity.ok_or_else(not_named)? {
            update::Activity::Id(id) => Selection::Id(id),
            update::Activity::Type(name) => Selection::Type(name),
            update::Activity::MatchAll(_) => Selection::All,
        },
        change,
    })
}

fn not_named() -> Status {
    status::invalid_argument("Either Activity.Id or Activity.Type should be set on request.")
}
