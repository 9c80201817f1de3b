//! The pace of a lane that is behind. Old rows are background work and wait for their turn, but never for so long that the lane
//! would go less than a quarter faster than they were written: the lag shrinks whatever clients feel.

use std::time::Duration;

use proto_ids::Timestamp;
use tokio::time::Instant;

use super::TaskSource;

/// Rows are old from this age on.
const OLD: Duration = Duration::from_secs(1);
/// The least speed, in seconds of the past for each second. Old rows go joined, so this costs less than keeping up with news did.
const SPEED_MIN: f64 = 1.25;
/// The receiver hears of the stream at least this often.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Rows that go at once when they have waited long enough.
const OVERDUE_AT_ONCE: usize = 4;

/// When the last old row was written, and when it was sent or due.
#[derive(Default)]
pub(super) struct Behind(Option<(Timestamp, Instant)>);

impl Behind {
    /// Waits for the turn of a row that was written then. Returns how many rows go with it, itself included.
    /// `is_awaited` says whether a caller's write could be queued behind the row.
    pub async fn turn(
        &mut self,
        source: &dyn TaskSource,
        (written, now): (Timestamp, Timestamp),
        most: usize,
        is_awaited: impl FnOnce() -> bool,
    ) -> usize {
        if now.since(written) < OLD || is_awaited() {
            self.0 = None;
            return most;
        }
        let (before, sent) = self.0.unwrap_or((written, Instant::now()));
        let due = sent + written.since(before).div_f64(SPEED_MIN).min(WAIT_MAX);
        let rows = tokio::select! {
            biased;
            rows = source.turn(most) => rows,
            () = tokio::time::sleep_until(due) => OVERDUE_AT_ONCE.min(most),
        };
        self.0 = Some((written, due.min(Instant::now())));
        rows
    }
}
