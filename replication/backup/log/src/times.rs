//! Converts and prints the times in messages.

use proto_ids::Timestamp;
use proto_messages::time;

/// Returns the value of a field.
pub fn to_wire(at: Timestamp) -> Option<prost_types::Timestamp> {
    Some(time::to_proto(at))
}

/// An unset time is [`Timestamp::ZERO`], which precedes every real time.
pub fn from_wire(at: Option<prost_types::Timestamp>) -> Timestamp {
    at.as_ref().map(time::from_proto).unwrap_or_default()
}

/// Returns RFC 3339 with milliseconds, as `--at` accepts it.
pub fn text(at: Timestamp) -> String {
    let at = jiff::Timestamp::from_nanosecond(at.nanos().into()).unwrap_or_default();
    format!("{at:.3}")
}

/// Returns the last time before `time` that a command can print.
pub fn millisecond_before(time: Timestamp) -> Timestamp {
    Timestamp::from_millis(time.millis() - 1)
}

/// Returns the first time after `time` that a command can print.
pub fn millisecond_after(time: Timestamp) -> Timestamp {
    Timestamp::from_millis(time.millis() + 1)
}
