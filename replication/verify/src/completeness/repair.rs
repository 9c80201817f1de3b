//! Resends the runs that a request has found missing.

use std::{num::NonZeroU32, time::Duration};

use replication_peer::comparison::PAGE;
use tokio::time::Instant;

use super::{Check, ComparisonError, Coverage, Repaired, Runs};
use crate::verifier::{DIFFERING_MAX, Mode, Priority, Reread};

/// A backfill resends the missing runs once it has found this many.
const SEND_AT: usize = 1_000;
/// Shards forget a watch that is not read for ten minutes.
const REMIND_EVERY: Duration = Duration::from_secs(120);

impl Check {
    /// Resends the missing runs and returns their number. Skips runs that are unreadable in this
    /// cluster or damaged in the target.
    pub async fn send_again(&mut self) -> Result<i64, ComparisonError> {
        self.resend(0.0).await
    }

    /// Compares all runs in the background, and resends the missing ones on the way. If none was
    /// missing, the target has everything but its dead letters. At most `per_second` runs are sent each
    /// second, and twice as many compared.
    pub async fn repair(
        &mut self,
        per_second: NonZeroU32,
        mut progress: impl FnMut(Repaired) + Send,
    ) -> Result<Repaired, ComparisonError> {
        self.driver.verifier.mode = Mode::Request(Priority::Background);
        self.replicas = self.replicas.clone().in_background();
        self.read_target().await?;
        // The shards only need its start time: they accept the result for what they lost before.
        self.watch.begin().await?;
        self.driver.verifier.scan(self.all_shards());
        let mut done = Repaired::default();
        let (per_second, mut reminded) = (f64::from(per_second.get()), Instant::now());
        while let Some(page) = self.driver.verifier.next_scanned(self.backfill_page()) {
            let began = Instant::now();
            self.driver.execute(vec![page]).await?;
            if SEND_AT <= self.state().lacking() {
                self.resend_settled(per_second, &mut done).await?;
            }
            let scanned = self.driver.verifier.scanned();
            let takes = (scanned.runs - done.compared.all()) as f64 / (2.0 * per_second);
            done.compared = Runs {
                open: scanned.runs - scanned.closed_runs,
                closed: scanned.closed_runs,
            };
            progress(done);
            if REMIND_EVERY <= reminded.elapsed() {
                reminded = Instant::now();
                self.watch.skip_changes().await?;
            }
            tokio::time::sleep_until(began + Duration::from_secs_f64(takes)).await;
        }
        self.resend_settled(per_second, &mut done).await?;
        progress(done);
        if done.lacking.all() == 0 {
            self.coverage = Coverage::All;
            self.report_filled().await?;
        }
        Ok(done)
    }

    /// The runs to list from each host. All of them may be missing, and must fit among the pending runs.
    fn backfill_page(&self) -> usize {
        let hosts = self.driver.shards.shards_by_host().len().max(1);
        ((DIFFERING_MAX - SEND_AT) / hosts).clamp(1, PAGE)
    }

    /// Resends what is still missing once the target has acknowledged all that was in flight.
    async fn resend_settled(
        &mut self,
        per_second: f64,
        done: &mut Repaired,
    ) -> Result<(), ComparisonError> {
        if self.state().lacking() == 0 {
            return Ok(());
        }
        self.replicas.wait_until_acknowledged().await?;
        self.recheck(Reread::All).await?;
        let (all, closed) = (self.state().lacking() as i64, self.state().lacking_closed());
        if 0 < all {
            done.sent += self.resend(per_second).await?;
        }
        done.lacking.open += all - closed;
        done.lacking.closed += closed;
        self.driver.verifier.clear_differing();
        Ok(())
    }

    /// A rate of 0 means no limit.
    async fn resend(&mut self, per_second: f64) -> Result<i64, ComparisonError> {
        // First, since a switchover waits for deletions in flight, and is refused while runs are missing.
        if !std::mem::replace(&mut self.has_repeated_deletions, true) {
            self.replicas.repeat_deletions().await?;
        }
        self.replicas
            .resend(&self.state().resendable(), per_second)
            .await
    }
}
