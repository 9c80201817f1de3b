//! A task in the hands of one poll.

use std::{sync::Weak, time::Duration};

use proto_messages::meridian::history::v1::SlotTicket;

use super::{POLL_GONE, Queue};
use crate::{
    slot_count::Reservation,
    task::{Fate, Origin, Waiting},
};

/// A task given to one poll. Dropping it unsettled gives the task back.
#[derive(Debug)]
pub(crate) struct Assigned {
    /// Boxed: every waiting poll has room for this.
    pub(super) task: Option<Box<Waiting>>,
    /// How long the poll had waited for it.
    pub(super) waited: Duration,
    pub(super) queue: Weak<Queue>,
    /// Set if the task queue has a concurrency limit.
    pub(super) slot: Option<Box<Reservation>>,
}

impl Assigned {
    /// The task.
    pub(crate) fn task(&self) -> Option<&Waiting> {
        self.task.as_deref()
    }

    /// Returns the ticket with which history starts the task, if it needs a slot.
    pub(crate) fn send_ticket(&mut self) -> Option<SlotTicket> {
        self.slot.as_mut().map(|slot| slot.send())
    }

    /// Takes a query or a Nexus task out for good.
    pub(crate) fn into_call(mut self) -> Option<Origin> {
        self.task.take().map(|task| task.origin)
    }

    /// Drops the task. It does not count against rate limits.
    pub(crate) fn obsolete(mut self) {
        if let (Some(task), Some(queue)) = (self.task.take(), self.queue.upgrade()) {
            let now = queue.now();
            let mut state = queue.state.lock();
            state.matcher.refund(task.terms());
            state.complete(*task, Fate::Done);
            queue.pump(&mut state, now);
        }
    }

    /// The task was started.
    pub(crate) fn done(mut self) {
        if let (Some(task), Some(queue)) = (self.task.take(), self.queue.upgrade()) {
            queue.state.lock().complete(*task, Fate::Done);
        }
    }

    /// Starting it failed for now: a held one goes back to its caller, a backlog one waits here.
    pub(crate) fn failed(mut self, why: &str) {
        let (Some(task), Some(queue)) = (self.task.take(), self.queue.upgrade()) else {
            return;
        };
        queue.state.lock().give_back(*task, why);
    }
}

impl Drop for Assigned {
    fn drop(&mut self) {
        if let (Some(task), Some(queue)) = (self.task.take(), self.queue.upgrade()) {
            let now = queue.now();
            let mut state = queue.state.lock();
            state.give_back(*task, POLL_GONE);
            queue.pump(&mut state, now);
        }
    }
}
