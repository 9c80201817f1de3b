//! Tells a frontend whose calls hang from its healthy neighbours. Such a frontend can still report its
//! routes, so only real calls show it.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// A call that ends without a response after this long has stalled.
const STALL: Duration = Duration::from_secs(1);
/// Afterwards one call tries the frontend again.
const AVOID_FOR: Duration = Duration::from_secs(30);

/// Of one frontend. Each call in flight holds a clone of its `Arc`.
#[derive(Default)]
pub(crate) struct Load {
    last_stall: Mutex<Option<Instant>>,
}

/// A call that should end soon. Dropping it without a response can count as a stall.
pub(crate) struct InFlight {
    load: Arc<Load>,
    unanswered_since: Option<Instant>,
}

impl Load {
    /// The frontend with the lowest rank gets the next call.
    pub(crate) fn rank(self: &Arc<Self>) -> impl Ord + use<> {
        let has_stalled = (self.last_stall.lock()).is_some_and(|at| at.elapsed() < AVOID_FOR);
        (has_stalled, Arc::strong_count(self))
    }

    pub(crate) fn begin(self: Arc<Self>) -> InFlight {
        InFlight {
            load: self,
            unanswered_since: Some(Instant::now()),
        }
    }
}

impl InFlight {
    pub(crate) fn record_response(mut self) {
        self.unanswered_since = None;
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if (self.unanswered_since).is_some_and(|since| STALL <= since.elapsed()) {
            *self.load.last_stall.lock() = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_frontend_is_avoided_for_a_while_after_a_stall() {
        let [slow, stalled] = [(); 2].map(|()| Arc::new(Load::default()));
        let [answered, dropped] = [&slow, &stalled].map(|it| it.clone().begin());
        sleep(STALL).await;
        answered.record_response();
        drop(dropped);
        assert!(slow.rank() < stalled.rank());
        sleep(AVOID_FOR).await;
        assert!(slow.rank() == stalled.rank());
    }
}
