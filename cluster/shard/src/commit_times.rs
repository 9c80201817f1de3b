//! How long this host's latest commits took.

use std::time::Duration;

/// The durations of the latest successful commits, of all lanes and the probe.
#[derive(Default)]
pub(crate) struct CommitTimes {
    latest: [Duration; 5],
}

impl CommitTimes {
    pub(crate) fn record(&mut self, duration: Duration) {
        self.latest.rotate_right(1);
        self.latest[0] = duration;
    }

    /// The minimum, so that neither a large batch nor a short stall makes the database look slow.
    pub(crate) fn fastest(&self) -> Duration {
        self.latest.into_iter().min().unwrap_or_default()
    }
}
