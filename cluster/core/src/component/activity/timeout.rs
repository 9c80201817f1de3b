//! Timer tasks of activities that are due. Each checks state again: what no longer applies changes nothing.

use proto_ids::{EventId, Timestamp};
use proto_messages::temporal::api::{
    enums::v1::{RetryState, TimeoutType},
    failure::v1::{Failure, TimeoutFailureInfo, failure::FailureInfo},
    history::v1::ActivityTaskTimedOutEventAttributes,
};

use super::{ActivityInfo, attempt, record::item_key};
use crate::{
    Refusal,
    decision::Decision,
    event::Attributes,
    request::Decide,
    retry::timeout_name,
    task::{TaskKind, Timeout},
};

/// Fires the due timeouts of a run whose namespace has had an outage. No worker could record a
/// heartbeat during it, so heartbeat timeouts count from its end.
#[derive(Clone, Copy, Debug)]
pub struct FireTimeoutsAfterOutage {
    /// When workers could reach the namespace again, by the wall clock.
    pub outage_end: Timestamp,
}

impl Decide for FireTimeoutsAfterOutage {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let outage_end = decision.ms.own_time(self.outage_end);
        fire_timeouts(decision, Some(outage_end))
    }
}

impl ActivityInfo {
    /// Returns the timeout that expires first.
    fn first_deadline(&self, outage_end: Option<Timestamp>) -> Option<(Timestamp, Timeout)> {
        let extend = |(at, timeout): (Timestamp, Timeout)| match (timeout, outage_end) {
            (Timeout::Heartbeat, Some(end)) => (at.max(end.plus(self.heartbeat_timeout)), timeout),
            _ => (at, timeout),
        };
        self.deadlines()
            .into_iter()
            .map(extend)
            .min_by_key(|(at, _)| *at)
    }

    /// Arms the next timeout after the heartbeat task has fired without ending the attempt.
    fn rearm(
        &mut self,
        now: Timestamp,
        outage_end: Option<Timestamp>,
    ) -> Option<(Timestamp, TaskKind)> {
        self.armed.clear_fired(now);
        let (at, _) = self.first_deadline(outage_end)?;
        let (unextended, _) = self.first_deadline(None)?;
        if at == unextended {
            return self.arm();
        }
        // Any timeout task fires all due timeouts, so this one also stands for an earlier deadline
        // of another kind.
        self.armed.heartbeat = true;
        self.armed.heartbeat_at = at;
        Some((at, self.timeout_task(Timeout::Heartbeat)))
    }
}

pub(super) fn fire(decision: &mut Decision<'_>, task: &TaskKind) -> Result<(), Refusal> {
    match *task {
        TaskKind::ActivityTimeout { .. } => fire_timeouts(decision, None),
        TaskKind::ActivityRetry {
            scheduled_event_id,
            attempt,
            stamp,
        } => {
            // The back-off of an attempt is over: only makes its dispatch task.
            let kind = TaskKind::Activity {
                scheduled_event_id,
                attempt,
                stamp,
            };
            if decision.ms.is_pending(&kind) {
                decision.add_task(None, kind);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Some timeouts may be due.
fn fire_timeouts(
    decision: &mut Decision<'_>,
    outage_end: Option<Timestamp>,
) -> Result<(), Refusal> {
    let now = decision.now();
    let mut due: Vec<(Timestamp, EventId, Timeout)> = Vec::new();
    let mut rearm: Vec<EventId> = Vec::new();
    for activity in decision.ms.activities.values() {
        let armed = activity.armed;
        // A regenerated task fires although it is not marked as armed.
        let has_heartbeat_fired = if armed.heartbeat {
            armed.heartbeat_at <= now
        } else {
            activity
                .deadline(Timeout::Heartbeat)
                .is_some_and(|at| at <= now)
        };
        match activity.first_deadline(outage_end) {
            Some((at, timeout)) if at <= now => {
                due.push((at, activity.scheduled_event_id, timeout));
            }
            Some(_) if has_heartbeat_fired => {
                rearm.push(activity.scheduled_event_id);
            }
            _ => {}
        }
    }
    for id in rearm {
        let Some(activity) = decision.ms.activities.0.get_mut(&id) else {
            continue;
        };
        if let Some((at, kind)) = activity.rearm(now, outage_end) {
            decision.add_task(Some(at), kind);
        }
        decision.touch(item_key(&id));
    }
    due.sort_unstable();
    let mut ended = false;
    for (_, id, timeout) in due {
        let failure = timeout_failure(timeout_type(timeout));
        ended |= time_out_with(decision, id, timeout, failure)?;
    }
    if ended {
        decision.schedule_workflow_task()
    } else {
        Ok(())
    }
}

/// Why an activity that could be tried again is not.
const NO_TIME_LEFT: &str = "Not enough time to schedule next retry before activity ScheduleToClose timeout, giving up retrying";

/// Retries the activity, or writes that it timed out and returns true.
pub(super) fn time_out_with(
    decision: &mut Decision<'_>,
    id: EventId,
    timeout: Timeout,
    mut failure: Failure,
) -> Result<bool, Refusal> {
    let retry_state = match attempt::retry(decision, id, Some(&failure), None) {
        Ok(()) => return Ok(false),
        Err(state) => state,
    };
    let Some(activity) = decision.ms.activities.get(&id) else {
        return Ok(false);
    };
    if retry_state == RetryState::Timeout && timeout != Timeout::ScheduleToStart {
        // There is no room for another attempt: it is the deadline over all attempts that ends it.
        failure = timeout_failure(TimeoutType::ScheduleToClose);
        failure.message = NO_TIME_LEFT.to_owned();
    }
    if let Some(FailureInfo::TimeoutFailureInfo(info)) = &mut failure.failure_info {
        info.last_heartbeat_details = activity.heartbeat_details.clone();
    }
    failure.cause = activity.last_failure.clone().map(Box::new);
    let started_event_id = if activity.is_started() {
        attempt::write_started(decision, id, "")?
    } else {
        0
    };
    decision.record(Attributes::ActivityTaskTimedOutEventAttributes(
        ActivityTaskTimedOutEventAttributes {
            failure: Some(failure),
            scheduled_event_id: id.get(),
            started_event_id,
            retry_state: retry_state.into(),
        },
    ))?;
    Ok(true)
}

fn timeout_type(timeout: Timeout) -> TimeoutType {
    match timeout {
        Timeout::ScheduleToStart => TimeoutType::ScheduleToStart,
        Timeout::StartToClose => TimeoutType::StartToClose,
        Timeout::ScheduleToClose => TimeoutType::ScheduleToClose,
        Timeout::Heartbeat => TimeoutType::Heartbeat,
    }
}

pub(super) fn timeout_failure(kind: TimeoutType) -> Failure {
    Failure {
        message: format!("activity {} timeout", timeout_name(kind)),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::TimeoutFailureInfo(TimeoutFailureInfo {
            timeout_type: kind.into(),
            last_heartbeat_details: None,
        })),
        ..Default::default()
    }
}
