//! Comparing and sending again in one go, for what a cluster lacks by the thousands.

use std::{num::NonZeroU32, time::Duration};

use tokio::time::Instant;

use super::{Check, ComparisonError, Place};

/// Runs that are found lacking before they are sent again.
const SEND_AT: usize = 1_000;

impl Check {
    /// Compares all runs, and sends again what is lacking of them. Returns how many were lacking, those included that cannot
    /// be read here and are not sent; none means that the target has everything, but for dead letters. So many runs are sent each
    /// second, or twice as many compared; `found` is told of those that are lacking as it goes.
    pub async fn repair(
        &mut self,
        per_second: NonZeroU32,
        found: impl Fn(u64) + Sync,
    ) -> Result<u64, ComparisonError> {
        self.begin().await?;
        let (mut place, mut lacking, mut goes_on) = (Place::default(), 0, true);
        let per_second = f64::from(per_second.get());
        while goes_on {
            let (began, compared) = (Instant::now(), self.checked);
            goes_on = self.next_page(&mut place).await?;
            if self.open.len() >= SEND_AT || !goes_on {
                let more = self.send_lacking(per_second).await?;
                found(more);
                lacking += more;
            }
            let takes = (self.checked - compared) as f64 / (2.0 * per_second);
            tokio::time::sleep_until(began + Duration::from_secs_f64(takes)).await;
        }
        self.compared = lacking == 0;
        Ok(lacking)
    }

    /// Sends again what is still lacking once the target has acknowledged all that was on its way.
    async fn send_lacking(&mut self, per_second: f64) -> Result<u64, ComparisonError> {
        if self.open.is_empty() {
            return Ok(0);
        }
        self.wait_until_acknowledged().await?;
        self.look_again(|_| true).await?;
        self.compare_open().await?;
        if !self.open.is_empty() {
            self.send_again_at(per_second).await?;
        }
        let lacking = self.open.len() + std::mem::take(&mut self.more_open);
        self.open.clear();
        self.more_closed = 0;
        Ok(lacking as u64)
    }
}
