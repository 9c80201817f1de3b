//! When to look whether another process has had the queues of this one.

use std::{sync::Arc, time::Duration};

use cluster_membership::Ring;
use tokio::{sync::watch, time::Instant};

/// How often it is looked whether others have acquired the queues of this process.
const LOOK: Duration = Duration::from_secs(60);
/// The same for a while after the owners changed: others may learn of it later than this process.
const LOOK_SOON: Duration = Duration::from_secs(5);
/// How long that while is.
const UNSETTLED: Duration = Duration::from_secs(30);

/// Says when queues may have been in other hands.
pub(super) struct Owners {
    ring: watch::Receiver<Arc<Ring>>,
    changed: Option<Instant>,
    compared: Instant,
}

impl Owners {
    pub(super) fn new(ring: watch::Receiver<Arc<Ring>>) -> Self {
        Self {
            ring,
            changed: None,
            compared: Instant::now(),
        }
    }

    pub(super) fn are_to_be_compared(&mut self) -> bool {
        let now = Instant::now();
        // The sender lives as long as the engine.
        let has_changed = self.ring.has_changed().unwrap_or(false);
        if has_changed {
            self.ring.mark_unchanged();
            self.changed = Some(now);
        }
        let is_unsettled = self.changed.is_some_and(|at| now - at < UNSETTLED);
        let every = if is_unsettled { LOOK_SOON } else { LOOK };
        let is_due = has_changed || now - self.compared >= every;
        if is_due {
            self.compared = now;
        }
        is_due
    }
}
