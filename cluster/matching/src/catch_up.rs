//! Keeps late dispatches from lowering a rate limit.
//!
//! Timers and polls are always a little late, and more so on a busy host. If each interval began
//! at the last dispatch, these delays would add up: 1 ms turns 250 tasks a second into 200.

use std::time::Duration;

use proto_ids::Timestamp;

/// The longest delay that later tasks make up for. It also bounds the burst that follows.
const DELAY_MAX: Duration = Duration::from_millis(100);

/// Returns when the next interval begins, if a task that was allowed from `due` is dispatched `now`.
pub fn interval_start(due: Option<Timestamp>, now: Timestamp) -> Timestamp {
    match due {
        Some(due) if now.since(due) <= DELAY_MAX => due,
        // The queue was idle, which earns it no burst.
        _ => now,
    }
}
