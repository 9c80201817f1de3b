//! Decides when a write from a gateway or from another run is checked against the earlier runs of
//! its workflow id.
//!
//! A prompt first attempt is not checked. It costs nothing extra, and an application can use an
//! update id again in the next run, as on Temporal.

use std::time::Duration;

use cluster_shard::{OtherAttempts, Sender};
use proto_ids::Timestamp;
use proto_messages::{
    meridian::history::v1::{GatewayAttempt, TaskRepeat},
    temporal::api::update::v1::Request as UpdateRequest,
};

/// An older first attempt may have been overtaken by its repeat, after it was delayed in a
/// partition or a frozen process. A gateway takes longer than this to notice either.
pub const PROMPT: Duration = Duration::from_secs(2);

/// Returns the gateway's other attempts, if one of them may have taken effect.
pub fn of_gateway(attempt: Option<GatewayAttempt>, now: Timestamp) -> Option<OtherAttempts> {
    let attempt = attempt?;
    let received = Timestamp::from_nanos(attempt.received_time.max(0)).min(now);
    // The gateway's clock may be ahead. It can therefore only widen the search.
    let age = Duration::from_nanos(attempt.age.try_into().unwrap_or(0));
    let since = received.min(now.minus(age));
    (attempt.is_repeat || PROMPT < now.since(since)).then_some(OtherAttempts {
        since,
        sender: Sender::Gateway,
    })
}

/// Returns the other attempts of another run's task, if one of them may have taken effect.
pub fn of_task(repeat: Option<TaskRepeat>) -> Option<OtherAttempts> {
    repeat.map(|repeat| OtherAttempts {
        since: Timestamp::from_nanos(repeat.initiated_time),
        sender: Sender::Task,
    })
}

/// Gives an update a request id that all attempts of its call share. The history then distinguishes
/// it from other updates with the same update id.
pub fn identify_update(update: &mut UpdateRequest, attempt: Option<GatewayAttempt>) {
    if let Some(attempt) = attempt
        && update.request_id.is_empty()
    {
        update.request_id = format!("gateway-{}", attempt.received_time);
    }
}
