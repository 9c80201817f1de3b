//! The attempts of an activity: most of what happens to them is state that no event tells.

use cluster_deployments::Version;
use proto_ids::{EventId, Timestamp};
use proto_messages::meridian::record::v1::OperatorRequestIds;
use proto_messages::temporal::api::{
    common::v1::{Payloads, RetryPolicy},
    enums::v1::RetryState,
    failure::v1::Failure,
    history::v1::ActivityTaskStartedEventAttributes,
};

use super::{ActivityInfo, Armed, Pause, Rule, record::item_key};
use crate::{
    MutableState, Refusal,
    decision::Decision,
    event::{Attributes, new_event},
    limits::server_failure,
    retry,
    task::TaskKind,
};

/// The text of a failure that is larger than a field may be.
pub(super) const TOO_LARGE: &str = "Failure exceeds size limit.";

/// Marks the attempt as started. With retries its event is written when the activity closes.
pub(crate) fn begin_attempt(
    decision: &mut Decision<'_>,
    id: EventId,
    request_id: String,
    identity: String,
) -> Result<(), Refusal> {
    let (now, version) = (decision.now(), decision.version());
    let Some(activity) = decision.ms.activities.0.get_mut(&id) else {
        return Err(Refusal::ActivityNotFound);
    };
    if activity.retry_policy.is_none() {
        let attributes = ActivityTaskStartedEventAttributes {
            scheduled_event_id: id.get(),
            identity,
            request_id,
            attempt: activity.counted_attempt(),
            ..Default::default()
        };
        return decision.record(Attributes::ActivityTaskStartedEventAttributes(attributes));
    }
    activity.version = version;
    activity.started_time = now;
    activity.slot = None;
    activity.request_id = request_id;
    activity.identity = identity;
    let armed = activity.arm();
    let worker_check = activity.worker_check();
    if let Some((at, kind)) = armed {
        decision.add_task(Some(at), kind);
    }
    if decision.ctx.limits.checks_workers
        && let Some(kind) = worker_check
    {
        decision.add_task(None, kind);
    }
    changed(decision, id);
    Ok(())
}

/// Notes a change that no event stands for: the activity's state is replicated.
pub(super) fn changed(decision: &mut Decision<'_>, id: EventId) {
    decision.touch(item_key(&id));
    if decision.ctx.limits.replicated {
        decision.add_task(
            None,
            TaskKind::SyncActivity {
                scheduled_event_id: id,
            },
        );
    }
}

/// Changes an activity and adds the tasks that follow from what it is then. Those of before are obsolete.
pub(super) fn change(
    decision: &mut Decision<'_>,
    id: EventId,
    change: impl FnOnce(&mut ActivityInfo),
) {
    let version = decision.version();
    let Some(activity) = decision.ms.activities.0.get_mut(&id) else {
        return;
    };
    if !decision.ctx.limits.limited_task_queues.is_empty() {
        activity.keep_slot(decision.ms.start.priority.as_ref());
    }
    let was_paused = activity.pause.is_some();
    change(activity);
    activity.version = version;
    activity.changes += 1;
    if !activity.is_started() {
        activity.stamp += 1;
    }
    let is_paused = activity.pause.is_some();
    // Timeouts that ran out during a pause were dropped, and others may be due at another time now.
    activity.armed = Armed::default();
    let dispatch = activity
        .waits_for_worker()
        .then(|| (activity.attempt_scheduled_time, activity.retry_task()));
    let armed = activity.arm();
    for (at, kind) in dispatch.into_iter().chain(armed) {
        decision.add_task(Some(at), kind);
    }
    if was_paused != is_paused {
        decision.add_task(None, TaskKind::Visibility);
    }
    changed(decision, id);
}

/// Stores the request ids with the change that an operator's request has just made.
pub(crate) fn set_request_ids(decision: &mut Decision<'_>, id: EventId, ids: OperatorRequestIds) {
    // The id of a request that changed nothing must be stored and replicated too.
    if decision.is_idle() {
        change(decision, id, |_| ());
    }
    if let Some(activity) = decision.ms.activities.0.get_mut(&id) {
        activity.request_ids = Some(Box::new(ids));
    }
}

/// Records the version of the worker whose attempt this decision has started.
pub(crate) fn set_worker_version(
    decision: &mut Decision<'_>,
    id: EventId,
    worker: Option<Version>,
) {
    let activity = decision.ms.activities.0.get_mut(&id);
    if let Some(activity) = activity.filter(|activity| activity.is_started()) {
        activity.last_deployment_version = worker.map(Box::new);
    }
}

/// Pauses the activity if a rule wants it, and says whether it did.
pub(super) fn pause_by_rule(decision: &mut Decision<'_>, id: EventId) -> bool {
    let activity = decision.ms.activities.get(&id);
    // Rules are about the activities of workflows.
    let Some(activity) = activity.filter(|a| a.pause.is_none() && decision.ms.has_worker()) else {
        return false;
    };
    let time = decision.now();
    let applies = |rule: &&Rule| {
        rule.expires.is_none_or(|at| time <= at) && rule.condition.holds(decision.ms, activity)
    };
    let Some(rule) = decision.ctx.limits.workflow_rules.iter().find(applies) else {
        return false;
    };
    let pause = Pause {
        time,
        ..rule.pause.clone()
    };
    change(decision, id, |activity| activity.pause = Some(pause));
    true
}

/// Writes the started event that was held back while the attempt might still have been retried. An
/// activity without a start is taken to have been started by the worker that ends it.
pub(super) fn write_started(
    decision: &mut Decision<'_>,
    id: EventId,
    identity: &str,
) -> Result<i64, Refusal> {
    let Some(activity) = decision.ms.activities.get(&id) else {
        return Err(Refusal::ActivityNotFound);
    };
    if activity.started_event_id != EventId::default() {
        return Ok(activity.started_event_id.get());
    }
    let started = activity.is_started();
    let attributes = ActivityTaskStartedEventAttributes {
        scheduled_event_id: id.get(),
        identity: if started {
            activity.identity.clone()
        } else {
            identity.to_owned()
        },
        request_id: activity.request_id.clone(),
        attempt: activity.counted_attempt(),
        last_failure: activity.last_failure.clone(),
        ..Default::default()
    };
    let at = if started {
        activity.started_time
    } else {
        decision.now()
    };
    let attributes = Attributes::ActivityTaskStartedEventAttributes(attributes);
    decision.record_event(new_event(attributes, at, decision.version()))?;
    let written = decision
        .ms
        .activities
        .get(&id)
        .map(|a| a.started_event_id)
        .unwrap_or_default();
    Ok(written.get())
}

/// Moves the activity on to its next attempt, or says why there is none.
pub(super) fn retry(
    decision: &mut Decision<'_>,
    id: EventId,
    failure: Option<&Failure>,
    last_heartbeat_details: Option<Payloads>,
) -> Result<(), RetryState> {
    let (now, version) = (decision.now(), decision.version());
    let most = decision.ctx.limits.activity_failure_size_error;
    let starts_over = starts_over(decision.ms, id, failure);
    if let Some(activity) = decision.ms.activities.get(&id).filter(|_| !starts_over) {
        policy_after(activity, failure)?;
        pause_by_rule(decision, id);
    }
    let Some(activity) = decision.ms.activities.0.get_mut(&id) else {
        return Err(RetryState::InternalServerError);
    };
    let (attempt, due) = match starts_over {
        true => (1, now),
        false => (
            activity.counted_attempt().saturating_add(1),
            now.plus(may_retry(activity, failure, now)?),
        ),
    };
    activity.version = version;
    activity.attempt = attempt;
    // Attempts are counted anew from here, and none may be taken for one of before.
    activity.stamp += i32::from(std::mem::take(&mut activity.reset));
    activity.attempt_scheduled_time = due;
    activity.started_time = Timestamp::ZERO;
    activity.request_id.clear();
    activity.last_worker_identity = std::mem::take(&mut activity.identity);
    activity.last_attempt_complete_time = now;
    activity.last_failure = failure.map(|f| kept_between_attempts(f, most));
    if last_heartbeat_details.is_some() {
        activity.heartbeat_details = last_heartbeat_details;
    }
    if std::mem::take(&mut activity.reset_heartbeat) {
        activity.forget_heartbeat();
    }
    activity.disarm_attempt();
    let dispatch = activity.waits_for_worker().then(|| activity.retry_task());
    let armed = activity.arm();
    if let Some(kind) = dispatch {
        decision.add_task(Some(due), kind);
    }
    if let Some((at, kind)) = armed {
        decision.add_task(Some(at), kind);
    }
    changed(decision, id);
    Ok(())
}

/// Whether the attempt that ends belongs to a standalone activity and began before a reset. The
/// first attempt then follows immediately, whatever the retry policy allows.
fn starts_over(ms: &MutableState, id: EventId, failure: Option<&Failure>) -> bool {
    let is_reset = |a: &ActivityInfo| {
        a.reset && a.retry_policy.is_some() && a.cancel_requested_event_id == EventId::default()
    };
    ms.standalone.is_some()
        && ms.activities.get(&id).is_some_and(is_reset)
        && !retry::ends_all_attempts(failure)
}

/// The part of a failure that is kept while the activity is retried: state must stay small. The last attempt's
/// failure goes to history whole.
fn kept_between_attempts(failure: &Failure, most: usize) -> Failure {
    if prost::Message::encoded_len(failure) <= most {
        return failure.clone();
    }
    let mut cut = failure.message.len().min(most / 2);
    while !failure.message.is_char_boundary(cut) {
        cut -= 1;
    }
    let short = Failure {
        message: failure.message[..cut].to_owned(),
        source: failure.source.clone(),
        ..Default::default()
    };
    Failure {
        cause: Some(Box::new(short)),
        ..server_failure(TOO_LARGE.to_owned(), false)
    }
}

/// The policy by which it goes on after a failure, unless that ends it however many attempts are left.
fn policy_after<'a>(
    activity: &'a ActivityInfo,
    failure: Option<&Failure>,
) -> Result<&'a RetryPolicy, RetryState> {
    let Some(policy) = &activity.retry_policy else {
        return Err(RetryState::RetryPolicyNotSet);
    };
    if activity.cancel_requested_event_id != EventId::default() {
        return Err(RetryState::CancelRequested);
    }
    if retry::ends_all_attempts(failure) {
        return Err(RetryState::Timeout);
    }
    if !retry::is_retryable(failure, &policy.non_retryable_error_types) {
        return Err(RetryState::NonRetryableFailure);
    }
    Ok(policy)
}

fn may_retry(
    activity: &ActivityInfo,
    failure: Option<&Failure>,
    now: Timestamp,
) -> Result<std::time::Duration, RetryState> {
    let policy = policy_after(activity, failure)?;
    if activity.pause.is_some() {
        // It waits for the operator, who may give it more attempts and time: its policy counts again afterwards.
        return Ok(std::time::Duration::ZERO);
    }
    let by_worker = retry::requested_delay(failure);
    retry::next_backoff(
        policy,
        activity.counted_attempt(),
        now,
        activity.retry_expiration,
        by_worker,
    )
}

/// Starts the activities that go back with the answer to a completion; what closed meanwhile or a rule pauses is left out.
pub(crate) fn start_eager(
    decision: &mut Decision<'_>,
    eager: &mut Vec<EventId>,
    identity: &str,
) -> Result<(), Refusal> {
    eager.retain(|id| decision.ms.activities.contains_key(id) && !pause_by_rule(decision, *id));
    for id in eager {
        // The standby would have this start before the worker, so the caller starts it after the wait.
        if decision.ctx.limits.waits_for_standby && !decision.ms.activities[&*id].counts_attempts()
        {
            continue;
        }
        let request_id = decision.uuid();
        begin_attempt(decision, *id, request_id, identity.to_owned())?;
    }
    Ok(())
}
