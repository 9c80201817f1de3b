//! Calls of workers about activities. Tokens name run, scheduled event and attempt; calls by activity id
//! come with a token that holds the id instead.

use bytes::Bytes;
use proto_messages::{
    meridian::history::v1::{self as internal, Empty},
    temporal::api::workflowservice::v1 as public,
};
use tonic::Status;

use cluster_core::{
    DecisionContext, MutableState, Reply, Request,
    component::activity::{ActivityRef, CancelActivity, CompleteActivity, FailActivity, Heartbeat},
};

use crate::{
    api::required,
    attempts::{self, Attempt},
    engine::Engine,
    token,
};

mod started;
mod view;

pub use started::{start_confirmed_eager, started};
pub use view::ActivityView;

/// RecordActivityTaskHeartbeat, by token or id.
pub async fn heartbeat(
    engine: &Engine,
    request: internal::RecordActivityTaskHeartbeatRequest,
) -> Result<public::RecordActivityTaskHeartbeatResponse, Status> {
    let public = required(request.request)?;
    let (details, identity) = (public.details, public.identity);
    let reply = respond(
        engine,
        &request.namespace_id,
        &public.task_token,
        None,
        |activity| Heartbeat {
            activity,
            details,
            identity,
        },
    );
    reply.await
}

/// The other responses of this file are empty, which this one is too for their replies.
fn heartbeat_response(reply: &Reply) -> public::RecordActivityTaskHeartbeatResponse {
    match *reply {
        Reply::Heartbeat {
            cancel_requested,
            paused,
            reset,
        } => public::RecordActivityTaskHeartbeatResponse {
            cancel_requested,
            activity_paused: paused,
            activity_reset: reset,
        },
        _ => Default::default(),
    }
}

/// RespondActivityTaskCompleted, by token or id.
pub async fn completed(
    engine: &Engine,
    request: internal::RespondActivityTaskCompletedRequest,
) -> Result<Empty, Status> {
    let public = required(request.request)?;
    let (result, identity) = (public.result, public.identity);
    let reply = respond(
        engine,
        &request.namespace_id,
        &public.task_token,
        request.gateway_attempt,
        |activity| CompleteActivity {
            activity,
            result,
            identity,
        },
    );
    reply.await.map(|_| Empty {})
}

/// RespondActivityTaskFailed, by token or id.
pub async fn failed(
    engine: &Engine,
    request: internal::RespondActivityTaskFailedRequest,
) -> Result<Empty, Status> {
    let public = required(request.request)?;
    let (failure, identity) = (public.failure, public.identity);
    let last_heartbeat_details = public.last_heartbeat_details;
    let reply = respond(
        engine,
        &request.namespace_id,
        &public.task_token,
        request.gateway_attempt,
        |activity| FailActivity {
            activity,
            failure,
            last_heartbeat_details,
            identity,
        },
    );
    reply.await.map(|_| Empty {})
}

/// RespondActivityTaskCanceled, by token or id.
pub async fn canceled(
    engine: &Engine,
    request: internal::RespondActivityTaskCanceledRequest,
) -> Result<Empty, Status> {
    let public = required(request.request)?;
    let (details, identity) = (public.details, public.identity);
    let reply = respond(
        engine,
        &request.namespace_id,
        &public.task_token,
        request.gateway_attempt,
        |activity| CancelActivity {
            activity,
            details,
            identity,
        },
    );
    reply.await.map(|_| Empty {})
}

async fn respond<R: Into<Request>>(
    engine: &Engine,
    namespace_id: &str,
    task_token: &Bytes,
    gateway_attempt: Option<internal::GatewayAttempt>,
    make_request: impl FnOnce(ActivityRef) -> R,
) -> Result<public::RecordActivityTaskHeartbeatResponse, Status> {
    let (key, task) = token::read_task(namespace_id, task_token)?;
    let activity = token::activity_ref(&task)?;
    let request = make_request(activity.clone()).into();
    let decide = |ms: &mut MutableState, ctx: &DecisionContext<'_>| {
        let meant = match &activity {
            ActivityRef::Token {
                scheduled_event_id, ..
            } => ms.activities.get(scheduled_event_id),
            ActivityRef::Id(id) => ms.activities.values().find(|a| a.activity_id == *id),
        };
        if let (ActivityRef::Token { .. }, Some(meant), true) = (&activity, meant, ms.is_running())
        {
            token::check_attempt(ms, meant, &task)?;
        }
        let attempt = meant.map(Attempt::of);
        attempts::handle(ms, ctx, request, attempt)
    };
    let done = engine.decide_once(&key, gateway_attempt, decide, heartbeat_response);
    let done = done.await?;
    for ended in done.applied.iter().flat_map(|(_, ended)| ended) {
        engine.attempts.count(ended);
    }
    Ok(done.response)
}
