//! Which queues a round of upkeep looks at. Most of many thousands only have polls that wait, and need nothing.

use std::sync::Arc;

use cluster_membership::Ring;
use tokio::sync::watch;

/// Of so many rounds one looks at all queues, whatever has changed.
const ALL_EVERY: u32 = 10;

/// The queues of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Round {
    /// Every queue.
    All,
    /// Those that are new, or have or had tasks.
    Busy,
}

/// Says what each round is for.
pub(super) struct Rounds {
    ring: watch::Receiver<Arc<Ring>>,
    namespaces: watch::Receiver<u64>,
    made: u32,
}

impl Rounds {
    pub(super) fn new(ring: watch::Receiver<Arc<Ring>>, namespaces: watch::Receiver<u64>) -> Self {
        Self {
            ring,
            namespaces,
            made: 0,
        }
    }

    /// Other owners and another configuration may concern any queue.
    pub(super) fn next(&mut self) -> Round {
        let moved = self.ring.borrow_and_update().has_changed();
        let configured = self.namespaces.borrow_and_update().has_changed();
        let is_due = self.made == 0;
        self.made = (self.made + 1) % ALL_EVERY;
        match moved || configured || is_due {
            true => Round::All,
            false => Round::Busy,
        }
    }
}
