//! Verifies up to the write pause of a switchover. Compare all runs first.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{Check, ComparisonError, names};

/// The pause between two comparisons while writes are paused.
const POLL_EVERY: Duration = Duration::from_millis(10);
/// The changed runs, and the pending ones, that may be left for the write pause.
const LEFT_MAX: usize = 100;
/// The most comparisons of changes before the write pause.
const CATCH_UP_ROUNDS: usize = 10;

/// Proves that the target had every run at a moment when none could change. Only
/// [`Check::wait_until_complete`] makes one.
#[derive(Debug)]
pub struct Complete {
    /// Runs that had to be waited for.
    pub waited_for: usize,
}

impl Check {
    /// Compares the changed runs repeatedly, until few are left for the write pause.
    pub async fn catch_up(&mut self) -> Result<(), ComparisonError> {
        for _ in 0..CATCH_UP_ROUNDS {
            let changed = self.compare_changes(|_| ()).await?;
            if changed <= LEFT_MAX && self.state().differing().count() <= LEFT_MAX {
                break;
            }
        }
        Ok(())
    }

    /// Measures how long the target takes to have every write made so far. Returns `None` if a run
    /// is still missing after a few seconds.
    pub async fn measure_lag(&mut self) -> Result<Option<Duration>, ComparisonError> {
        self.catch_up().await?;
        let began = Instant::now();
        self.compare_changes(|_| ()).await?;
        self.await_in_flight().await?;
        Ok((self.state().lacking() == 0).then(|| began.elapsed()))
    }

    /// Writes buffered events to history, and compares the changed runs until the target has them.
    /// Every shard must be frozen. After `until`, the error names what is missing.
    pub async fn wait_until_complete(
        &mut self,
        until: Instant,
    ) -> Result<Complete, ComparisonError> {
        let target = self.driver.verifier.cluster.clone();
        let (mut waited_for, mut has_flushed) = (0, false);
        // It outlives a comparison that the deadline cuts off.
        let mut missing = None;
        let refusal = loop {
            let Ok(changed) = timeout_at(until, self.compare_changes(|_| ())).await else {
                break format!("the comparison with cluster {target} timed out");
            };
            let (changed, state) = (changed?, self.state());
            let buffered = Vec::from_iter(state.buffered().map(|(key, _)| key.clone()));
            waited_for = waited_for.max(state.differing().count());
            missing = (0 < state.lacking() || !buffered.is_empty()).then(|| self.names());
            if missing.is_none() && changed == 0 {
                // Nothing changes any more, no watch was lost, and all of it is there.
                return Ok(Complete { waited_for });
            }
            if !std::mem::replace(&mut has_flushed, true) {
                self.replicas.flush(&buffered, until).await?;
            } else if until <= Instant::now() + POLL_EVERY {
                break format!("workflows kept changing during the write pause: {changed}");
            } else if changed == 0 {
                sleep(POLL_EVERY).await;
            }
        };
        let missing = missing.map(|names| format!("{target} has not received {names}"));
        Err(ComparisonError::Interrupted(missing.unwrap_or(refusal)))
    }

    /// Returns whether the target has applied the namespace's `count` unacknowledged deletions. Pause
    /// writes and count the deletions first.
    pub async fn has_applied_deletions(&self, count: usize) -> Result<bool, ComparisonError> {
        self.replicas.has_applied_deletions(count).await
    }

    fn names(&self) -> String {
        let found = self.findings();
        match found.buffered_runs {
            0 => names(&found),
            runs => format!("{}; {runs} workflows have buffered events", names(&found)),
        }
    }
}
