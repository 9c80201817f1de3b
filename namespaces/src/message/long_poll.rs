//! Holds the pull of a consumer that has every message, so that idle clusters make few calls.

use std::time::Duration;

use tokio::time::sleep;

use super::{Outbox, QUEUE};

/// Reads of the queue before a long poll ends. Their time is well within the deadline of a pull.
const READS_MAX: usize = 16;

impl Outbox {
    /// Marks a pull that acknowledges nothing new, and that may therefore wait for a message.
    /// Temporal and releases before 0.6.0 ignore it.
    pub const LONG_POLL_HEADER: &str = "meridian-long-poll";

    /// How often an empty queue is read. Any host can append to it, so only the store knows its end.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(300);

    /// Returns when the queue has a message after `last_retrieved`, or after a few seconds. Also
    /// returns if the store fails, which the pull then reports.
    pub async fn wait_for_message(&self, last_retrieved: i64) {
        for _ in 0..READS_MAX {
            let next = self.store.queue_read(QUEUE, last_retrieved, 1).await;
            if !next.is_ok_and(|messages| messages.is_empty()) {
                return;
            }
            sleep(Self::POLL_INTERVAL).await;
        }
    }
}
