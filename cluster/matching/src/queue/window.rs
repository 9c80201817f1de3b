//! The window on a queue's durable backlog: what was read, what is still open, what may go.

use std::collections::BTreeSet;

use proto_ids::{RangeId, TaskId};

/// The durable backlog as this process sees it.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) range: RangeId,
    /// Next id to give.
    pub(super) next_id: TaskId,
    /// Tasks up to here were read or pushed into memory.
    pub(super) read: TaskId,
    /// Highest id that is durable.
    pub(super) durable: TaskId,
    /// Read and not settled.
    pub(super) open: BTreeSet<TaskId>,
    /// Unread tasks that were moved to the backlog of another version.
    pub(super) moved: BTreeSet<TaskId>,
    /// The highest id of a task that was in memory. Above it there is nothing to trim.
    pub(super) opened: TaskId,
    /// The level that was stored last.
    pub(super) acked: TaskId,
}

impl Backlog {
    /// The next task is in memory; false if it was there before, or was moved.
    pub(super) fn open(&mut self, id: TaskId) -> bool {
        (self.read, self.opened) = (id, id);
        !self.moved.remove(&id) && self.open.insert(id)
    }

    /// The level to store, when that deletes any task.
    pub(super) fn to_trim(&self) -> Option<TaskId> {
        let ack = self.ack_level();
        (ack.min(self.opened) > self.acked).then_some(ack)
    }

    pub(super) fn ack_level(&self) -> TaskId {
        match self.open.first() {
            Some(first) => TaskId::new(first.get() - 1),
            None => self.read,
        }
    }
}
