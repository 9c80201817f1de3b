//! How long a task pauses between its attempts.

use std::time::Duration;

/// First pause after a failed attempt that names none.
pub const FIRST_PAUSE: Duration = Duration::from_millis(50);

/// The attempts to execute a task that failed or found nothing to do yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempts(u32);

impl Attempts {
    /// Continues from a stored count.
    pub fn new(count: u32) -> Self {
        Self(count)
    }

    /// How many there were.
    pub fn count(self) -> u32 {
        self.0
    }

    /// Notes a failed attempt; returns the pause before the next one. The first comes when the executor said; later
    /// ones back off up to `max`, but never sooner than it said.
    pub fn retry(&mut self, asked: Duration, max: Duration) -> Duration {
        self.0 = self.0.saturating_add(1);
        let grown = FIRST_PAUSE.saturating_mul(1 << self.0.min(12));
        match self.0 {
            1 => asked,
            _ => asked.max(grown.min(max)),
        }
    }

    /// Notes an attempt that has to wait for a change; returns how long to wait for it at most. That is a safety net
    /// under the wake-ups, so it grows.
    pub fn wait(&mut self, first: Duration) -> Duration {
        let delay = first.saturating_mul(1 << self.0.min(6));
        self.0 = self.0.saturating_add(1);
        delay
    }
}
