//! The rate limit and the metrics of repairs on one history host.

use std::time::Duration;

use cluster_runtime::Metrics;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};
use tonic::Status;

/// The time between the starts of two repairs.
const INTERVAL: Duration = Duration::from_millis(50);

/// A repair that would wait longer than this is rejected, and its caller retries.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Concurrent repairs. Each holds two copies of a history in memory.
const CONCURRENT_MAX: usize = 4;

/// Limits and counts the repairs of one history host.
pub struct RepairLimiter {
    next_start: Mutex<Instant>,
    running: Semaphore,
    pub(super) mismatches: IntCounterVec,
    pub(super) replaced: IntCounterVec,
}

impl RepairLimiter {
    /// Registers the metrics of repairs.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            next_start: Mutex::new(Instant::now()),
            running: Semaphore::new(CONCURRENT_MAX),
            mismatches: metrics.counters(
                "meridian_replication_history_mismatches_total",
                "Replicated events that contradicted the local history or their digest.",
                &["remote_cluster"],
            ),
            replaced: metrics.counters(
                "meridian_replication_replaced_runs_total",
                "Diverged or damaged runs that were replaced with a remote cluster's copy.",
                &["remote_cluster"],
            ),
        }
    }

    /// Waits until a repair may start. The repair holds the permit until it ends.
    pub(super) async fn acquire(&self) -> Result<SemaphorePermit<'_>, Status> {
        let busy = || Status::unavailable("too many runs are being repaired; retry later");
        let deadline = Instant::now() + WAIT_MAX;
        let start = {
            let mut next_start = self.next_start.lock();
            let start = (*next_start).max(Instant::now());
            if start > deadline {
                return Err(busy());
            }
            *next_start = start + INTERVAL;
            start
        };
        tokio::time::sleep_until(start).await;
        match tokio::time::timeout_at(deadline, self.running.acquire()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(busy()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_paced_and_its_excess_is_rejected() {
        let (limiter, began) = (RepairLimiter::new(&Metrics::new()), Instant::now());
        let repairs = (0..100).map(|_| async { limiter.acquire().await.is_ok() });
        let admitted = futures::future::join_all(repairs).await;
        assert_eq!(admitted.iter().filter(|ok| **ok).count(), 41);
        assert_eq!(began.elapsed(), WAIT_MAX);
    }
}
