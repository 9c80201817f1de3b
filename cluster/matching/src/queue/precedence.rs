//! Priorities between a sticky queue and its normal queue: a worker that is behind with its own workflows still takes more
//! urgent ones first.

use std::time::Duration;

use tokio::time::Instant;

use super::{Part, Queue};
use crate::task::Waiting;

/// How long a normal queue that had nothing more urgent is not asked again.
const ASK_AGAIN: Duration = Duration::from_millis(500);

impl Queue {
    /// The priority of the task that goes next.
    pub(crate) fn next_priority(&self) -> Option<i32> {
        self.state
            .lock()
            .matcher
            .waiting()
            .next()
            .map(Waiting::priority)
    }

    /// The same of a sticky queue, when it is worth asking the normal queue for a task that goes before it.
    pub(crate) fn may_yield(&self) -> Option<i32> {
        let is_known = || {
            self.state
                .lock()
                .was_first
                .is_some_and(|at| at.elapsed() < ASK_AGAIN)
        };
        if self.part != Part::Sticky || is_known() {
            return None;
        }
        self.next_priority().filter(|priority| *priority > 1)
    }

    /// The normal queue has none.
    pub(crate) fn keep_precedence(&self) {
        self.state.lock().was_first = Some(Instant::now());
    }
}
