//! RecordActivityTaskStarted: matching has found a poller for an activity.

use proto_ids::{EventId, RunKey};
use proto_messages::{
    meridian::history::v1::RecordActivityTaskStartedRequest,
    temporal::api::workflowservice::v1::PollActivityTaskQueueResponse,
};
use tonic::Status;

use cluster_core::{
    DecisionContext, MutableState, Refusal, TaskKind,
    component::{activity::StartActivity, versioning::Dispatched},
};
use cluster_deployments::version;
use cluster_rpc::status;
use cluster_shard::{LimitedQueue, Shard, SlotClaim, SlotTicket, StillActive};

use super::view::ActivityView;
use crate::{api, deliveries::Delivery, engine::Engine, error};

/// Starts the attempt, and returns the response to the poll.
pub async fn started(
    engine: &Engine,
    request: RecordActivityTaskStartedRequest,
) -> Result<PollActivityTaskQueueResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let namespace = engine.namespace(&key.namespace_id).await?;
    let mut shard = engine.shard_since(&key, request.range_id).await?;
    let scheduled = EventId::new(request.scheduled_event_id);
    // The run is the only record of a slot, so it must be stored and confirmed before the delivery.
    let takes_slot = request.slot.is_some();
    let durable = request.durable || takes_slot;
    let claim = claim_slot(&shard, &key, &request);
    let poll = request.poll_request.unwrap_or_default();
    let polled = poll.task_queue;
    let start = StartActivity {
        scheduled_event_id: scheduled,
        attempt: request.attempt,
        stamp: request.stamp,
        request_id: request.request_id,
        identity: poll.identity,
    };
    if namespace.confirming_standby().is_some() && !takes_slot {
        shard = Box::pin(confirm_before_start(shard, &key, &start)).await?;
    }
    let core_request = Dispatched {
        start,
        worker: version::of_worker(poll.deployment_options.as_ref()),
        directive: request.directive,
        sticky: false,
    };
    let mut delivery = Delivery::default();
    let updated = engine.update(&shard, &key, |ms, ctx| {
        let before = ms.activities.get(&scheduled);
        // A task that waited in matching may be of a branch that has since lost.
        if before
            .zip(polled)
            .is_some_and(|(activity, queue)| queue.name != activity.task_queue)
        {
            return Err(Refusal::ActivityNotFound);
        }
        let was_started = before.is_some_and(|activity| activity.is_started());
        if was_started
            && engine
                .deliveries
                .is_unsettled(&core_request.start.request_id)
        {
            return Err(Refusal::NotReady("the start may be withdrawn".into()));
        }
        check_slot(ms, ctx, &core_request.start, claim.as_ref())?;
        let mut transition = ms.handle(core_request, ctx)?;
        api::promote(&mut transition, durable);
        let activity = ms.activities.get(&scheduled);
        let Some(activity) = activity.filter(|activity| activity.is_started()) else {
            return Ok((transition, None));
        };
        if !was_started {
            delivery = engine
                .deliveries
                .of_activity(&shard, &ms.key, activity, claim.as_ref());
        }
        let view = ActivityView::new(ms, activity, namespace.name.as_str());
        Ok((transition, Some(view)))
    });
    let view = updated.await?.value;
    if let Some(claim) = claim {
        claim.settle();
    }
    let view = view.ok_or_else(|| {
        status::not_found("the activity is paused, or waits for a version transition")
    })?;
    let task = view.into_task(&shard).await?;
    delivery.complete();
    Ok(task)
}

fn claim_slot(
    shard: &Shard,
    key: &RunKey,
    request: &RecordActivityTaskStartedRequest,
) -> Option<SlotClaim> {
    let ticket = request.slot?;
    let polled = request.poll_request.as_ref()?.task_queue.as_ref()?;
    let queue = LimitedQueue {
        namespace_id: key.namespace_id.clone(),
        name: polled.name.clone(),
    };
    let ticket = SlotTicket {
        session_id: ticket.session_id,
        number: ticket.number,
        lowest_open: ticket.lowest_open,
    };
    shard.claim_slot(queue, ticket)
}

/// Refuses a new attempt in a limited task queue, unless matching has reserved a slot for it.
fn check_slot(
    ms: &MutableState,
    ctx: &DecisionContext<'_>,
    start: &StartActivity,
    claim: Option<&SlotClaim>,
) -> Result<(), Refusal> {
    let limited = &ctx.limits.limited_task_queues;
    let needs_slot = (ms.activities.get(&start.scheduled_event_id))
        .is_some_and(|activity| !activity.is_started() && limited.contains(&activity.task_queue));
    if needs_slot && !claim.is_some_and(|claim| claim.is_valid_under(ctx.version)) {
        // Not an error that the caller's client retries: the same ticket can never become valid.
        return Err(Refusal::Precondition(
            "no slot is reserved for the task".into(),
        ));
    }
    Ok(())
}

/// Starts an eager activity with unlimited attempts, whose scheduling the standby has just confirmed.
/// After an error, the activity goes through its task queue.
pub async fn start_confirmed_eager(
    engine: &Engine,
    shard: &Shard,
    key: &RunKey,
    scheduled_event_id: EventId,
    identity: &str,
) -> Option<(ActivityView, Delivery)> {
    let shard = shard.unconfirmed();
    let updated = engine.update(&shard, key, |ms, ctx| {
        let start = StartActivity {
            scheduled_event_id,
            attempt: 1,
            stamp: 0,
            request_id: ctx.seed.uuid(0),
            identity: identity.to_owned(),
        };
        check_slot(ms, ctx, &start, None)?;
        let transition = ms.handle(start, ctx)?;
        let activity = ms.activities.get(&scheduled_event_id);
        let started = activity
            .filter(|activity| activity.is_started())
            .map(|activity| {
                let view = ActivityView::new(ms, activity, &ctx.limits.namespace);
                (
                    view,
                    engine.deliveries.of_activity(&shard, key, activity, None),
                )
            });
        Ok((transition, started))
    });
    updated.await.ok()?.value
}

/// Returns the handle with which an attempt of a synchronous namespace is started.
///
/// A standby that takes over cannot know whether a start that it has stored reached a worker. If
/// attempts are counted, none may run twice, so the start waits for the standby like any write.
/// Otherwise the wait comes first and the start is written behind, so that a takeover repeats the
/// attempt instead of waiting for its timeout.
async fn confirm_before_start(
    shard: Shard,
    key: &RunKey,
    start: &StartActivity,
) -> Result<Shard, Status> {
    let scheduled_event_id = start.scheduled_event_id;
    let task = TaskKind::Activity {
        scheduled_event_id,
        attempt: start.attempt,
        stamp: start.stamp,
    };
    let may_repeat = |ms: &MutableState| {
        let activity = ms.activities.get(&scheduled_event_id);
        ms.is_pending(&task) && activity.is_some_and(|activity| !activity.counts_attempts())
    };
    let unconfirmed = shard.unconfirmed();
    let may_repeat = unconfirmed.read(key, may_repeat).await;
    if !may_repeat.map_err(|e| error::status(e.into(), key))? {
        return Ok(shard);
    }
    // An earlier confirmation is not enough: the standby may since have taken over and completed
    // the activity. A change after this one raises the attempt or the stamp, and the start fails.
    let confirmed = shard.confirm_still_active(key).await;
    Ok(match confirmed.map_err(|e| error::status(e.into(), key))? {
        StillActive::Confirmed => unconfirmed,
        StillActive::NeedsWrite => shard,
    })
}
