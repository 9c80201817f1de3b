//! Comparing and sending again in one go, for what a cluster lacks by the thousands.

use std::{num::NonZeroU32, time::Duration};

use proto_replication::meridian::replication::v1::run_difference::Kind;
use tokio::time::Instant;

use super::{Check, ComparisonError, PAGE, summary};

/// Runs that are found lacking before they are sent again.
const SEND_AT: usize = 1_000;
/// Shards forget a comparison of which they hear nothing for ten minutes.
const REMIND_EVERY: Duration = Duration::from_secs(120);

/// Open and closed runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Runs {
    /// Running or paused, or not readable.
    pub open: i64,
    /// Within their retention.
    pub closed: i64,
}

/// How far a repair has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The runs that were compared.
    pub compared: Runs,
    /// Those that the target lacked, whole or in part.
    pub lacking: Runs,
    /// How many of them were sent again: those that can be read here.
    pub sent: i64,
}

impl Runs {
    /// Both kinds.
    pub fn all(self) -> i64 {
        self.open + self.closed
    }
}

impl Check {
    /// Compares all runs, and sends again what is lacking of them; when none was, the target has everything, but for dead letters. At
    /// most so many runs are sent each second, or twice as many compared, and no more than clients can bear. `progress` is told as it goes.
    pub async fn repair(
        &mut self,
        per_second: NonZeroU32,
        mut progress: impl FnMut(Repaired) + Send,
    ) -> Result<Repaired, ComparisonError> {
        self.is_background = true;
        self.begin().await?;
        // One step can find a page of missing runs on every host.
        self.open_max += PAGE * self.shards.shards_by_host().len();
        let mut scan = self.watch_all_shards().await?;
        let (mut done, mut goes_on) = (Repaired::default(), true);
        let (per_second, mut reminded) = (f64::from(per_second.get()), Instant::now());
        while goes_on {
            let (began, compared) = (Instant::now(), self.checked);
            goes_on = self.compare_step(&mut scan).await?;
            if self.open.len() >= SEND_AT || !goes_on {
                self.send_lacking(per_second, &mut done).await?;
            }
            done.compared = Runs {
                open: i64::try_from(self.checked).unwrap_or(i64::MAX) - self.checked_closed,
                closed: self.checked_closed,
            };
            progress(done);
            if reminded.elapsed() >= REMIND_EVERY {
                reminded = Instant::now();
                self.remind_shards().await?;
            }
            let takes = (self.checked - compared) as f64 / (2.0 * per_second);
            tokio::time::sleep_until(began + Duration::from_secs_f64(takes)).await;
        }
        self.compared = done.lacking.all() == 0;
        if self.compared {
            self.tell_filled().await?;
        }
        Ok(done)
    }

    /// Tells the shards that the comparison goes on, and needs nothing of what has changed: the stream brings that.
    async fn remind_shards(&self) -> Result<(), ComparisonError> {
        for shard_id in self.seen.keys() {
            self.changed_page(*shard_id, i64::MAX).await?;
        }
        Ok(())
    }

    /// Sends again what is still lacking once the target has acknowledged all that was on its way.
    async fn send_lacking(
        &mut self,
        per_second: f64,
        done: &mut Repaired,
    ) -> Result<(), ComparisonError> {
        if self.open.is_empty() {
            return Ok(());
        }
        self.wait_until_acknowledged().await?;
        // Compared as they stood before the wait: of a run that is written all the time the newest events are always on their way.
        self.look_again(|difference| difference.kind() == Kind::NotCurrent)
            .await?;
        self.compare_open().await?;
        self.look_again(|_| true).await?;
        if !self.open.is_empty() {
            done.sent += self.send_again_at(per_second).await?;
        }
        let open = std::mem::take(&mut self.open);
        let all = open.len() + std::mem::take(&mut self.more_open);
        let closed = summary::closed(open.values().map(|open| &open.standing))
            + std::mem::take(&mut self.more_closed);
        done.lacking.open += i64::try_from(all).unwrap_or(i64::MAX) - closed;
        done.lacking.closed += closed;
        Ok(())
    }
}
