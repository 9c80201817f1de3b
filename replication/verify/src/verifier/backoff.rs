//! When something that keeps failing is due again.

use std::time::Duration;

use tokio::time::Instant;

/// Shorter than a round, so that the first retry happens in the next round.
const FIRST_PAUSE: Duration = Duration::from_millis(1_500);

/// A due time with doubling pauses. The default is due immediately.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backoff {
    due: Option<Instant>,
    pause: Duration,
}

impl Backoff {
    pub fn is_due(&self, now: Instant) -> bool {
        self.due.is_none_or(|due| due <= now)
    }

    /// Postpones the next attempt by twice the previous pause, but by at most `max`.
    pub fn postpone(&mut self, max: Duration, now: Instant) {
        self.pause = (self.pause * 2).max(FIRST_PAUSE).min(max);
        self.due = Some(now + self.pause);
    }
}
