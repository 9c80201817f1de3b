//! Calls of workers about activities. Tokens name run, scheduled event and attempt; calls by activity id
//! come with a token that holds the id instead.

use bytes::Bytes;
use proto_ids::EventId;
use proto_messages::{
    meridian::history::v1::{self as internal, Empty},
    temporal::api::{history::v1::history_event::Attributes, workflowservice::v1 as public},
};
use tonic::Status;

use cluster_core::{
    Refusal, Reply, Request,
    component::activity::{
        ActivityInfo, ActivityRef, CancelActivity, CompleteActivity, FailActivity, Heartbeat,
        StartActivity,
    },
    component::versioning::Dispatched,
};
use cluster_deployments::version;
use cluster_rpc::status;

use crate::{
    api::{self, required, run_key},
    attempts::{self, Attempt},
    engine::Engine,
    events, poll, token,
};

/// A worker takes an activity: RecordActivityTaskStarted, called by matching.
pub async fn started(
    engine: &Engine,
    request: internal::RecordActivityTaskStartedRequest,
) -> Result<public::PollActivityTaskQueueResponse, Status> {
    let key = run_key(&request.namespace_id, request.execution.as_ref())?;
    let namespace = engine.namespace(&key.namespace_id).await?;
    let shard = engine.shard_since(&key, request.range_id).await?;
    let scheduled = EventId::new(request.scheduled_event_id);
    let durable = request.durable;
    let poll = request.poll_request.unwrap_or_default();
    let polled = poll.task_queue;
    let start = StartActivity {
        scheduled_event_id: scheduled,
        attempt: request.attempt,
        stamp: request.stamp,
        request_id: request.request_id,
        identity: poll.identity,
    };
    let core_request = Dispatched {
        start,
        worker: version::of_worker(poll.deployment_options.as_ref()),
        directive: request.directive,
        sticky: false,
    };
    let updated = engine.update(&shard, &key, |ms, ctx| {
        // A task that waited in matching may be of a branch that has since lost.
        let is_elsewhere =
            |a: &ActivityInfo| polled.as_ref().is_some_and(|q| q.name != a.task_queue);
        if ms.activities.get(&scheduled).is_some_and(is_elsewhere) {
            return Err(Refusal::ActivityNotFound);
        }
        let mut transition = ms.handle(core_request, ctx)?;
        api::promote(&mut transition, durable);
        let activity = ms
            .activities
            .get(&scheduled)
            .ok_or(Refusal::ActivityNotFound)?;
        let task = || {
            let stored = activity.payloads_in_history.then(|| {
                let branch = ms.versions.current().branch.clone();
                (ms.key.clone(), branch, activity.scheduled_batch_id)
            });
            let task = poll::activity_task(ms, activity, namespace.name.as_str());
            (task, stored)
        };
        Ok((transition, activity.is_started().then(task)))
    });
    let (mut task, stored) = updated.await?.value.ok_or_else(|| {
        status::not_found("the activity is paused, or waits for a version transition")
    })?;
    if let Some((key, branch, batch)) = stored {
        let event = Box::pin(events::one(&shard, &key, &branch, batch, scheduled)).await?;
        let Some(Attributes::ActivityTaskScheduledEventAttributes(a)) = event.attributes else {
            return Err(Status::data_loss(format!(
                "event {scheduled} of run {key} does not schedule an activity"
            )));
        };
        (task.input, task.header) = (a.input, a.header);
    }
    Ok(task)
}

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
        |activity| Heartbeat {
            activity,
            details,
            identity,
        },
    );
    Ok(match reply.await? {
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
    })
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
    make_request: impl FnOnce(ActivityRef) -> R,
) -> Result<Reply, Status> {
    let (key, task) = token::read_task(namespace_id, task_token)?;
    let activity = token::activity_ref(&task)?;
    let request = make_request(activity.clone()).into();
    let shard = engine.shard_of(&key).await?;
    let updated = engine.update(&shard, &key, |ms, ctx| {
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
    });
    let updated = updated.await?;
    for ended in &updated.value {
        engine.attempts.count(ended);
    }
    Ok(updated.reply)
}
