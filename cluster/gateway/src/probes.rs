//! Lets a few of a namespace's failing calls try again for all of them.
//!
//! A gateway has no rights of its own in a namespace, so its probes are its clients' calls.

use std::time::Duration;

use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep, sleep_until},
};

const PROBE_EVERY: Duration = Duration::from_millis(250);

pub(crate) struct Probes {
    /// Its lock is the queue of the waiting calls.
    next: Mutex<Instant>,
    successes: watch::Sender<()>,
}

impl Probes {
    pub(crate) fn new() -> Self {
        Self {
            next: Mutex::new(Instant::now()),
            successes: watch::Sender::new(()),
        }
    }

    /// Waits for `pause`, and then until another call has succeeded or this one is the next probe.
    pub(crate) async fn wait(&self, pause: Duration) {
        let mut successes = self.successes.subscribe();
        sleep(pause).await;
        let turn = async {
            let mut next = self.next.lock().await;
            sleep_until(*next).await;
            *next = Instant::now() + PROBE_EVERY;
        };
        tokio::select! {
            biased;
            _ = successes.changed() => {}
            () = turn => {}
        }
    }

    /// Releases the waiting calls.
    pub(crate) fn record_success(&self) {
        if !self.successes.is_closed() {
            self.successes.send_replace(());
        }
    }
}
