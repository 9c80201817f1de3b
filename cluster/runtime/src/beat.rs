//! Lets periodic tasks wake together. In an idle process, waking costs more than their work.

use std::time::Duration;

use tokio::time::{Instant, Sleep};

/// The distance between the times at which pauses end.
const STEP: Duration = Duration::from_millis(500);
/// A longer pause is too rare to matter.
const ALIGNED_MAX: Duration = Duration::from_secs(60);

/// The origin from which periodic tasks count. Each host has its own, so that the hosts of a
/// cluster do not all call the database at the same time.
#[derive(Clone, Copy, Debug)]
pub struct Beat(Instant);

impl Beat {
    /// Counts from now.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Returns the next multiple of `period`.
    pub fn next(self, period: Duration) -> Instant {
        let now = Instant::now();
        now + period.saturating_sub(self.phase(now, period))
    }

    /// Returns the end of a pause that begins now, or `None` if it never ends. A pause of a second
    /// or more ends up to half a second early. None ends late, so no check runs less often.
    pub fn after(self, pause: Duration) -> Option<Instant> {
        let end = Instant::now().checked_add(pause)?;
        if (2 * STEP..=ALIGNED_MAX).contains(&pause) {
            Some(end - self.phase(end, STEP))
        } else {
            Some(end)
        }
    }

    /// Sleeps until [`Self::after`].
    pub fn sleep(self, pause: Duration) -> Sleep {
        self.after(pause)
            .map_or_else(|| tokio::time::sleep(pause), tokio::time::sleep_until)
    }

    fn phase(self, at: Instant, period: Duration) -> Duration {
        let nanos = (at - self.0).as_nanos() % period.as_nanos().max(1);
        Duration::from_nanos(nanos as u64)
    }
}
