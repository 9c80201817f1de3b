//! The backoff that all writes of a store share.
//!
//! If each batch had only its own, the request rate in an outage would grow with the backlog. A
//! write waits instead of failing, so that its caller collects full batches meanwhile.

use std::time::Duration;

use cluster_runtime::retry::{Pauses, Policy};
use parking_lot::Mutex;
use tokio::time::Instant;

const PAUSES: Policy = Policy::exponential(Duration::from_millis(50), Duration::from_secs(5));

/// `None` while the last write succeeded.
#[derive(Default)]
pub(crate) struct Backoff(Mutex<Option<Outage>>);

struct Outage {
    pauses: Pauses,
    resume_at: Instant,
}

impl Backoff {
    /// Waits until the current pause ends.
    pub(crate) async fn wait(&self) {
        let resume_at = self.0.lock().as_ref().map(|outage| outage.resume_at);
        if let Some(at) = resume_at {
            tokio::time::sleep_until(at).await;
        }
    }

    /// Starts a longer pause, unless a concurrent write has just done so.
    pub(crate) fn record_failure(&self) {
        let (mut state, now) = (self.0.lock(), Instant::now());
        let outage = state.get_or_insert_with(|| Outage {
            pauses: PAUSES.pauses(),
            resume_at: now,
        });
        if outage.resume_at <= now {
            outage.resume_at = now + outage.pauses.next_pause();
        }
    }

    pub(crate) fn reset(&self) {
        *self.0.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_simulated_minute_of_failures_allows_few_requests_and_a_success_ends_the_pause() {
        let (backoff, began) = (Backoff::default(), Instant::now());
        let mut requests = 0;
        while began.elapsed() < Duration::from_secs(60) && requests < 100 {
            backoff.wait().await;
            requests += 1;
            (0..10).for_each(|_| backoff.record_failure());
        }
        assert!((16..25).contains(&requests), "{requests}");
        backoff.reset();
        let now = Instant::now();
        backoff.wait().await;
        assert_eq!(Instant::now(), now);
    }
}
