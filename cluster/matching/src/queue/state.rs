//! Changes of a queue's state, under its lock.

use super::{FAIR_WINDOW, RANGE_BITS, State, WINDOW};
use crate::{
    matcher::Place,
    task::{Fate, Origin, Waiting},
};

impl State {
    /// Puts a task in line for a poller.
    pub(super) fn line_up(&mut self, task: Waiting) -> Place {
        self.matcher.add_task(task.priority(), task, Waiting::terms)
    }

    /// Backlog tasks kept in memory at most.
    pub(super) fn window(&self) -> usize {
        match self.matcher.turns {
            Some(_) => FAIR_WINDOW,
            None => WINDOW,
        }
    }

    /// A task that a poll had and did not start: a held one goes back to its caller, any other to the front.
    pub(super) fn give_back(&mut self, task: Waiting, why: &str) {
        if matches!(task.origin, Origin::Held(_)) {
            return self.complete(task, Fate::Again(why.to_owned()));
        }
        // It was moved to another version while the poll had it.
        if matches!(task.origin, Origin::Backlog(id) if !self.backlog.open.contains(&id)) {
            return;
        }
        self.matcher.return_task(task.priority(), task);
    }

    pub(super) fn complete(&mut self, task: Waiting, fate: Fate) {
        match task.origin {
            Origin::Backlog(id) => {
                self.backlog.open.remove(&id);
            }
            Origin::Held(caller) => {
                // A caller that left does not need to know.
                let _ = caller.send(fate);
            }
            Origin::Volatile | Origin::Query(_) | Origin::Nexus(_) => {}
        }
    }

    /// Tasks that are durable and not in memory.
    pub(super) fn unread(&self) -> i64 {
        let backlog = &self.backlog;
        if backlog.read >= backlog.durable {
            return 0;
        }
        let range_begins = backlog.range.get() << RANGE_BITS;
        (backlog.durable.get() - backlog.read.get().max(range_begins)).max(0)
    }

    pub(super) fn backlog_count(&self) -> i64 {
        self.backlog.open.len() as i64 + self.held as i64 + self.unread()
    }
}
