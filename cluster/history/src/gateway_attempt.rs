//! Decides when a write from a gateway is checked against the earlier runs of its workflow id.
//!
//! A prompt first attempt is not checked. It costs nothing extra, and an application can use an
//! update id again in the next run, as on Temporal.

use std::time::Duration;

use proto_ids::Timestamp;
use proto_messages::{
    meridian::history::v1::GatewayAttempt, temporal::api::update::v1::Request as UpdateRequest,
};

/// An older first attempt may have been overtaken by its repeat, after it was delayed in a
/// partition or a frozen process. A gateway takes longer than this to notice either.
const PROMPT: Duration = Duration::from_secs(2);

/// Returns the time since which another attempt may have taken effect, if there can be one.
pub fn duplicates_since(attempt: Option<GatewayAttempt>, now: Timestamp) -> Option<Timestamp> {
    let attempt = attempt?;
    let received = Timestamp::from_nanos(attempt.received_time.max(0)).min(now);
    // The gateway's clock may be ahead. It can therefore only widen the search.
    let age = Duration::from_nanos(attempt.age.try_into().unwrap_or(0));
    let received = received.min(now.minus(age));
    (attempt.is_repeat || PROMPT < now.since(received)).then_some(received)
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
