//! Limits the rate at which a copy handles runs.

use std::time::Duration;

use proto_failover::meridian::backup::v1::CopyProgress;
use tokio::time::{Instant, sleep_until};

use crate::scan::PAGE_RUNS;

/// A limited copy works in pages of this part of a second, so that it causes no bursts.
const PAGES_PER_SECOND: u32 = 10;

pub(super) struct Pace {
    /// `None` for no limit.
    runs_per_second: Option<u32>,
    /// When the runs so far are paid for.
    next: Instant,
}

impl Pace {
    pub fn of(progress: &CopyProgress) -> Self {
        let limit = progress.options.map(|options| options.runs_per_second);
        Self {
            runs_per_second: limit.filter(|limit| *limit != 0),
            next: Instant::now(),
        }
    }

    /// The number of runs to handle at once.
    pub fn page_runs(&self) -> usize {
        let limited = |rate| ((rate / PAGES_PER_SECOND) as usize).clamp(1, PAGE_RUNS);
        self.runs_per_second.map_or(PAGE_RUNS, limited)
    }

    /// Waits until the next runs may be handled.
    pub async fn admit(&mut self, runs: usize) {
        if let Some(rate) = self.runs_per_second {
            sleep_until(self.next).await;
            let cost = Duration::from_secs_f64(runs as f64 / f64::from(rate));
            self.next = Instant::now().max(self.next) + cost;
        }
    }
}
