//! Turns for background work, first come first served, out of the [`Headroom`] that all shards of a process share.

use std::time::Duration;

use cluster_shard_state::Headroom;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The turns of a process.
pub(crate) struct Background {
    headroom: Mutex<Headroom>,
    /// Only the first in line has a timer.
    line: tokio::sync::Mutex<()>,
}

impl Background {
    pub(crate) fn new() -> Self {
        Self {
            headroom: Mutex::new(Headroom::new(Instant::now().into_std())),
            line: tokio::sync::Mutex::default(),
        }
    }

    /// A client's transaction that began then has ended.
    pub(crate) fn transaction(&self, began: Instant) {
        let now = Instant::now();
        self.headroom
            .lock()
            .transaction(now - began, now.into_std());
    }

    /// Runs a second that may be sent; `None` is no limit.
    pub(crate) fn rate(&self) -> Option<f64> {
        self.headroom.lock().rate(Instant::now().into_std())
    }

    pub(crate) async fn turn(&self, each: f64, most: usize) -> usize {
        let _first = self.line.lock().await;
        loop {
            match self.take(each, most) {
                Ok(pieces) => return pieces,
                Err(wait) => tokio::time::sleep(wait).await,
            }
        }
    }

    fn take(&self, each: f64, most: usize) -> Result<usize, Duration> {
        self.headroom
            .lock()
            .take(each, most, Instant::now().into_std())
    }
}
