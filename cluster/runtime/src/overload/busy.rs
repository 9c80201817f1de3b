//! How much of their time the runtime's threads are in use. A thread that has work and no processor counts as in use:
//! whether this process or another one takes the processors, there is no time to spare.

use std::time::Duration;

use tokio::{runtime::Handle, time::Instant};

/// Weight of the newest look.
const WEIGHT: f64 = 0.5;
/// Part of the time in use from which on there is none to spare.
const BUSY: f64 = 0.65;
/// How long that counts. Threads rest while one commit is slow, and a flood that is let in meanwhile takes many times as long
/// to be worked off.
pub(super) const COUNTS_FOR: Duration = Duration::from_secs(3);

/// The part of the time in use, smoothed.
pub(super) struct Busy {
    seen_at: Instant,
    seen: Duration,
    share: f64,
    busy_at: Option<Instant>,
}

impl Busy {
    /// Counts from now on.
    pub(super) fn new() -> Self {
        Self {
            seen_at: Instant::now(),
            seen: total(),
            share: 0.0,
            busy_at: None,
        }
    }

    /// The part of the time since the last call, and a little of that before.
    pub(super) fn share(&mut self) -> f64 {
        let (now, total) = (Instant::now(), total());
        let passed = (now - self.seen_at).as_secs_f64() * threads() as f64;
        if passed > 0.0 {
            let used = total.saturating_sub(self.seen).as_secs_f64() / passed;
            self.note(used);
        }
        (self.seen_at, self.seen) = (now, total);
        self.share
    }

    /// Whether there was no time to spare lately.
    pub(super) fn lately(&self) -> bool {
        self.busy_at.is_some_and(|at| at.elapsed() < COUNTS_FOR)
    }

    fn note(&mut self, used: f64) {
        self.share += WEIGHT * (used.min(1.0) - self.share);
        if self.share > BUSY {
            self.busy_at = Some(Instant::now());
        }
    }
}

fn threads() -> usize {
    Handle::current().metrics().num_workers()
}

fn total() -> Duration {
    let metrics = Handle::current().metrics();
    let busy = |thread| metrics.worker_total_busy_duration(thread);
    (0..metrics.num_workers()).map(busy).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_commit_is_no_time_to_spare() {
        let mut busy = Busy::new();
        busy.note(0.9);
        assert!(!busy.lately(), "a burst");
        busy.note(0.9);
        tokio::time::sleep(Duration::from_millis(500)).await;
        busy.note(0.1);
        assert!(busy.lately());
        tokio::time::sleep(COUNTS_FOR).await;
        assert!(!busy.lately());
    }
}
