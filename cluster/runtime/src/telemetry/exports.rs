//! Lets tasks update their metrics just before an export, instead of periodically.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{sync::mpsc, time::timeout};

/// A scrape must succeed while the database hangs.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// An export that waits until this is dropped.
pub struct PendingExport {
    _waiting: mpsc::Sender<()>,
}

#[derive(Default)]
pub(super) struct Subscribers(Mutex<Vec<mpsc::Sender<PendingExport>>>);

impl Subscribers {
    pub(super) fn subscribe(&self) -> mpsc::Receiver<PendingExport> {
        let (sender, receiver) = mpsc::channel(1);
        let mut all = self.0.lock();
        all.retain(|subscriber| !subscriber.is_closed());
        all.push(sender);
        receiver
    }

    pub(super) async fn notify_and_wait(&self) {
        let (waiting, mut all_dropped) = mpsc::channel(1);
        for subscriber in &*self.0.lock() {
            // This fails if the subscriber has stopped, or has yet to begin an earlier export.
            let _ = subscriber.try_send(PendingExport {
                _waiting: waiting.clone(),
            });
        }
        drop(waiting);
        let _ = timeout(WAIT_MAX, all_dropped.recv()).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_export_waits_for_an_update_unless_it_hangs() {
        let subscribers = Subscribers::default();
        let mut exports = subscribers.subscribe();
        let export = async || {
            let began = Instant::now();
            subscribers.notify_and_wait().await;
            began.elapsed()
        };
        let update = async {
            let _export = exports.recv().await;
            sleep(WAIT_MAX / 2).await;
        };
        assert_eq!(tokio::join!(export(), update).0, WAIT_MAX / 2);
        assert_eq!(export().await, WAIT_MAX);
        assert_eq!(export().await, Duration::ZERO);
    }
}
