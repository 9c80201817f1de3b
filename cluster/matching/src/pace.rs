//! How much of its rate limits a task queue has used. The queues of its versions share this, because a
//! limit protects a service that all of them call.

use std::time::Duration;

use proto_ids::Timestamp;

use crate::{catch_up, fairness::KeyRates};

/// The head start of the version that has waited longest. It exceeds the resolution of timers.
const HEAD_START: Duration = Duration::from_millis(5);

/// The use of a task queue's rate limits.
#[derive(Debug, Default)]
pub struct Pace {
    /// When a task last counted against the rate. The next one is due an interval later.
    counted_at: Option<Timestamp>,
    /// Of the versions that wait for the next task, the earliest time at which one was last served.
    longest_waiting: Option<Timestamp>,
    /// The rates of fairness keys.
    pub keys: KeyRates,
}

impl Pace {
    /// Notes that a version waits, and returns when it may dispatch. `served_at` is when it last did.
    pub fn wait(&mut self, interval_nanos: i64, served_at: Timestamp) -> Option<Timestamp> {
        let due = self.due(interval_nanos)?;
        if self.longest_waiting.is_some_and(|other| other < served_at) {
            return Some(due.plus(HEAD_START));
        }
        self.longest_waiting = Some(served_at);
        Some(due)
    }

    /// Counts a task against the queue's rate.
    pub fn take(&mut self, interval_nanos: i64, now: Timestamp) {
        self.counted_at = Some(catch_up::interval_start(self.due(interval_nanos), now));
        self.longest_waiting = None;
    }

    /// Undoes one [`Self::take`].
    pub fn refund(&mut self, interval_nanos: i64) {
        if let Some(at) = &mut self.counted_at {
            *at = Timestamp::from_nanos(at.nanos().saturating_sub(interval_nanos));
        }
    }

    /// Lets the next task go immediately.
    pub fn reset(&mut self) {
        self.counted_at = None;
    }

    fn due(&self, interval_nanos: i64) -> Option<Timestamp> {
        let nanos = self.counted_at?.nanos().saturating_add(interval_nanos);
        Some(Timestamp::from_nanos(nanos))
    }
}
