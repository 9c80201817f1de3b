//! Changes of a queue's state, under its lock.

use std::time::Duration;

use proto_ids::Timestamp;

use super::State;
use crate::{
    matcher::Place,
    task::{Fate, Origin, Waiting},
    turns,
};

impl State {
    /// Puts a task in line for a poller.
    pub(super) fn line_up(&mut self, task: Waiting) -> Place {
        self.advance_turns(task.priority());
        let fair_turn = self.matcher.give_turn(task.priority(), task.terms());
        let turn = fair_turn.unwrap_or_else(|| turns::by_age(&task.request));
        self.matcher
            .add_task_at(task.priority(), turn, task, Waiting::terms)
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
        let Origin::Backlog(position) = task.origin else {
            self.matcher
                .return_task(task.priority(), task, Waiting::terms);
            return;
        };
        // It is no longer open if it was moved while the poll had it.
        if let Some(place) = self.backlog.place_mut(position) {
            *place = self
                .matcher
                .return_task(task.priority(), task, Waiting::terms);
        }
    }

    pub(super) fn complete(&mut self, task: Waiting, fate: Fate) {
        match task.origin {
            Origin::Backlog(position) => self.backlog.finish(position),
            Origin::Held(caller) => {
                // A caller that left does not need to know.
                let _ = caller.send(fate);
            }
            Origin::Volatile | Origin::Query(_) | Origin::Nexus(_) => {}
        }
    }

    /// Tasks that are durable and not in memory.
    pub(super) fn unread(&self) -> i64 {
        self.backlog.absent_counts().map(|(_, count)| count).sum()
    }

    pub(super) fn backlog_count(&self) -> i64 {
        self.backlog.open_count() as i64 + self.held as i64 + self.unread()
    }
}
