//! Changes of a queue's state, under its lock.

use std::time::Duration;

use proto_ids::{TaskId, Timestamp};

use super::{Class, RANGE_BITS, State};
use crate::{
    matcher::Place,
    task::{Fate, Origin, Waiting},
};

impl State {
    /// Puts a task in line for a poller.
    pub(super) fn line_up(&mut self, task: Waiting) -> Place {
        self.matcher.add_task(task.priority(), task, Waiting::terms)
    }

    /// Takes the stored tasks in a range of ids, and lines up those that fit into their windows.
    pub(super) fn admit(
        &mut self,
        ids: (TaskId, TaskId),
        tasks: impl IntoIterator<Item = (TaskId, Waiting)>,
    ) {
        let rows = (tasks.into_iter()).map(|(id, task)| (id, Class::of(&task), task));
        for task in self.backlog.admit(ids, rows) {
            self.line_up(task);
        }
    }

    /// Whether the pollers need longer than `duration` for the stored tasks in memory.
    pub(super) fn outlasts(&mut self, duration: Duration, now: Timestamp) -> bool {
        let stored = self.backlog.open_count().min(self.matcher.tasks());
        0 < stored && self.traffic.per_second(now) * duration.as_secs_f64() < stored as f64
    }

    /// A task that a poll had and did not start: a held one goes back to its caller, any other to the front.
    pub(super) fn give_back(&mut self, task: Waiting, why: &str) {
        if matches!(task.origin, Origin::Held(_)) {
            return self.complete(task, Fate::Again(why.to_owned()));
        }
        // It was moved to another version while the poll had it.
        if matches!(task.origin, Origin::Backlog(id) if !self.backlog.is_open(id)) {
            return;
        }
        self.matcher.return_task(task.priority(), task);
    }

    pub(super) fn complete(&mut self, task: Waiting, fate: Fate) {
        match task.origin {
            Origin::Backlog(id) => {
                self.backlog.settle(id);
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
        let skipped: i64 = backlog.skipped().map(|(_, count)| count).sum();
        let range_begins = backlog.range.get() << RANGE_BITS;
        skipped + (backlog.durable.get() - backlog.read.get().max(range_begins)).max(0)
    }

    pub(super) fn backlog_count(&self) -> i64 {
        self.backlog.open_count() as i64 + self.held as i64 + self.unread()
    }
}
