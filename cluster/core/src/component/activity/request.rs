//! Activities: attempts, heartbeats, results.

use std::time::Duration;

use proto_ids::EventId;
use proto_messages::temporal::api::{
    common::v1::Payloads,
    enums::v1::RetryState,
    failure::v1::Failure,
    history::v1::{
        ActivityTaskCanceledEventAttributes, ActivityTaskCompletedEventAttributes,
        ActivityTaskFailedEventAttributes,
    },
};

use super::{
    ActivityInfo,
    attempt::{TOO_LARGE, begin_attempt, changed, pause_by_rule, retry, write_started},
};
use crate::{
    Durability, MutableState, Refusal, Reply, decision::Decision, event::Attributes,
    limits::server_failure, request::Decide,
};

fn size(payloads: &Option<Payloads>) -> usize {
    payloads.as_ref().map_or(0, prost::Message::encoded_len)
}

/// The activity that a caller means.
#[derive(Clone, Debug)]
pub enum ActivityRef {
    /// By token: scheduled event and attempt.
    Token {
        /// The scheduled event.
        scheduled_event_id: EventId,
        /// The attempt; an older one is refused.
        attempt: i32,
        /// The stamp it was made under, which a token of Temporal Server does not tell.
        stamp: Option<i32>,
    },
    /// By activity id.
    Id(String),
}

/// The activity a caller means. By token it must be the attempt that runs; by id any pending one.
fn find<'a>(ms: &'a MutableState, activity: &ActivityRef) -> Result<&'a ActivityInfo, Refusal> {
    let found = match activity {
        ActivityRef::Token {
            scheduled_event_id,
            attempt,
            stamp,
        } => ms
            .activities
            .get(scheduled_event_id)
            .filter(|a| a.is_started() && a.is_attempt(*attempt, stamp.unwrap_or(a.stamp))),
        ActivityRef::Id(id) => ms.activities.values().find(|a| a.activity_id == *id),
    };
    found.ok_or(Refusal::ActivityNotFound)
}

/// [`find`] for what only a worker that runs the activity can say.
fn find_started(ms: &MutableState, activity: &ActivityRef) -> Result<EventId, Refusal> {
    let found = find(ms, activity)?;
    if found.is_started() {
        Ok(found.scheduled_event_id)
    } else {
        Err(Refusal::ActivityNotFound)
    }
}

/// The failure of an activity that sent more than a field may hold: trying again would send the same bytes.
fn too_large(decision: &Decision<'_>, bytes: usize, text: &str) -> Option<Failure> {
    (bytes > decision.ctx.limits.blob_size_error).then(|| server_failure(text.to_owned(), true))
}

/// A worker takes an activity, unless a workflow rule pauses it: then it is not started afterwards.
#[derive(Clone, Debug)]
pub struct StartActivity {
    /// The activity.
    pub scheduled_event_id: EventId,
    /// Attempt the task was made for; 0 for any.
    pub attempt: i32,
    /// The stamp it was made under.
    pub stamp: i32,
    /// Dedup id of this attempt to start.
    pub request_id: String,
    /// The identity of the worker that takes it.
    pub identity: String,
}

impl Decide for StartActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let Some(activity) = decision.ms.activities.get(&self.scheduled_event_id) else {
            return Err(Refusal::ActivityNotFound);
        };
        let is_obsolete = self.attempt != 0 && !activity.is_attempt(self.attempt, self.stamp);
        let is_held = activity.pause.is_some() || decision.ms.is_paused();
        if is_obsolete || (is_held && !activity.is_started()) {
            return Err(Refusal::ActivityNotFound);
        }
        decision.reply = Reply::ActivityStarted;
        if activity.is_started() {
            return if activity.request_id == self.request_id {
                Ok(())
            } else {
                Err(Refusal::AlreadyStarted)
            };
        }
        // Where attempts are counted none may run twice, so no worker may run one before "started" is safe. Of an
        // activity that is tried again for ever, one that a crash repeats is one attempt more.
        let is_counted = activity.counts_attempts();
        if pause_by_rule(decision, self.scheduled_event_id) {
            decision.reply = Reply::default();
            return Ok(());
        }
        decision.durability = if is_counted {
            Durability::Durable
        } else {
            Durability::WriteBehind
        };
        begin_attempt(
            decision,
            self.scheduled_event_id,
            self.request_id,
            self.identity,
        )
    }
}

/// A worker's heartbeat.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// The activity.
    pub activity: ActivityRef,
    /// Progress.
    pub details: Option<Payloads>,
    /// The identity of the worker.
    pub identity: String,
}

impl Decide for Heartbeat {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let id = find_started(decision.ms, &self.activity)?;
        let text = "Heartbeat details exceed size limit.";
        if let Some(failure) = too_large(decision, size(&self.details), text) {
            end_failed(decision, id, failure, self.identity)?;
            decision.reply = Reply::Heartbeat {
                cancel_requested: true,
                paused: false,
                reset: false,
            };
            return Ok(());
        }
        let before = size(&decision.ms.activities[&id].heartbeat_details);
        if size(&self.details) > before {
            decision.ms.check_size(decision.ctx.limits)?;
        }
        let (now, version) = (decision.now(), decision.version());
        let Some(activity) = decision.ms.activities.0.get_mut(&id) else {
            return Err(Refusal::ActivityNotFound);
        };
        activity.version = version;
        // Other clusters tell the later of two heartbeats by it, so it rises when the clock was set back, too.
        let after_last = activity.last_heartbeat_time.plus(Duration::from_nanos(1));
        activity.last_heartbeat_time = now.max(after_last);
        activity.heartbeat_details = self.details;
        if activity.identity.is_empty() {
            activity.identity = self.identity;
        }
        decision.reply = Reply::Heartbeat {
            cancel_requested: activity.cancel_requested_event_id != EventId::default(),
            paused: activity.pause.is_some(),
            reset: activity.reset,
        };
        // Durable before the answer: a worker that dies right after is replaced by one that goes on from here.
        decision.durability = Durability::Durable;
        changed(decision, id);
        Ok(())
    }
}

/// An activity's result.
#[derive(Clone, Debug)]
pub struct CompleteActivity {
    /// The activity.
    pub activity: ActivityRef,
    /// The result.
    pub result: Option<Payloads>,
    /// The identity of the worker.
    pub identity: String,
}

impl Decide for CompleteActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let id = find(decision.ms, &self.activity)?.scheduled_event_id;
        decision.ms.check_room(decision.ctx.limits)?;
        let text = "Complete result exceeds size limit.";
        if let Some(failure) = too_large(decision, size(&self.result), text) {
            return end_failed(decision, id, failure, self.identity);
        }
        let started_event_id = write_started(decision, id, &self.identity)?;
        decision.record(Attributes::ActivityTaskCompletedEventAttributes(
            ActivityTaskCompletedEventAttributes {
                result: self.result,
                scheduled_event_id: id.get(),
                started_event_id,
                identity: self.identity,
                ..Default::default()
            },
        ))?;
        decision.schedule_workflow_task()
    }
}

/// An activity's failure.
#[derive(Clone, Debug)]
pub struct FailActivity {
    /// The activity.
    pub activity: ActivityRef,
    /// The failure.
    pub failure: Option<Failure>,
    /// Last progress, carried to the next attempt.
    pub last_heartbeat_details: Option<Payloads>,
    /// The identity of the worker.
    pub identity: String,
}

impl Decide for FailActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let id = find_started(decision.ms, &self.activity)?;
        decision.ms.check_room(decision.ctx.limits)?;
        let bytes = self.failure.as_ref().map_or(0, prost::Message::encoded_len);
        if let Some(failure) = too_large(decision, bytes, TOO_LARGE) {
            return end_failed(decision, id, failure, self.identity);
        }
        match retry(
            decision,
            id,
            self.failure.as_ref(),
            self.last_heartbeat_details,
        ) {
            Ok(()) => Ok(()),
            Err(state) => write_failed(decision, id, self.failure, state, self.identity),
        }
    }
}

/// Fails the activity for good.
fn end_failed(
    decision: &mut Decision<'_>,
    id: EventId,
    failure: Failure,
    identity: String,
) -> Result<(), Refusal> {
    write_failed(
        decision,
        id,
        Some(failure),
        RetryState::NonRetryableFailure,
        identity,
    )
}

fn write_failed(
    decision: &mut Decision<'_>,
    id: EventId,
    failure: Option<Failure>,
    retry_state: RetryState,
    identity: String,
) -> Result<(), Refusal> {
    let started_event_id = write_started(decision, id, &identity)?;
    decision.record(Attributes::ActivityTaskFailedEventAttributes(
        ActivityTaskFailedEventAttributes {
            failure,
            scheduled_event_id: id.get(),
            started_event_id,
            identity,
            retry_state: retry_state.into(),
            ..Default::default()
        },
    ))?;
    decision.schedule_workflow_task()
}

/// An activity accepted its cancellation.
#[derive(Clone, Debug)]
pub struct CancelActivity {
    /// The activity.
    pub activity: ActivityRef,
    /// Details.
    pub details: Option<Payloads>,
    /// The identity of the worker.
    pub identity: String,
}

impl Decide for CancelActivity {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let id = find_started(decision.ms, &self.activity)?;
        let requested = find(decision.ms, &self.activity)?.cancel_requested_event_id;
        if requested == EventId::default() {
            let text =
                "unable to mark activity as canceled without activity being request canceled first";
            return Err(Refusal::Invalid(text.into()));
        }
        let text = "Cancel details exceed size limit.";
        if let Some(failure) = too_large(decision, size(&self.details), text) {
            return end_failed(decision, id, failure, self.identity);
        }
        let started_event_id = write_started(decision, id, &self.identity)?;
        decision.record(Attributes::ActivityTaskCanceledEventAttributes(
            ActivityTaskCanceledEventAttributes {
                details: self.details,
                latest_cancel_requested_event_id: requested.get(),
                scheduled_event_id: id.get(),
                started_event_id,
                identity: self.identity,
                ..Default::default()
            },
        ))?;
        decision.schedule_workflow_task()
    }
}
