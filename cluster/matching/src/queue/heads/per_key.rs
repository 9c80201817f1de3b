//! The heads under a concurrency limit per key. Cursors then only advance, so no row is passed twice.

use std::num::NonZeroU32;

use proto_messages::meridian::matching::v1::AddTaskRequest;
use schema_store::task_queue::Position;

use super::{Backlog, HEAD_TASKS, Page};
use crate::{
    queue::{
        State,
        deferred::{Deferrals, KeyHash},
    },
    task::{self, LOWEST_PRIORITY, Origin},
};

/// The most rows in one read of deferred tasks. A head must have this much room for them.
const DEFERRED_PAGE: usize = 64;

/// A read that begins at a deferred task.
#[derive(Clone, Copy, Debug)]
pub(in crate::queue) struct DeferredRead {
    pub(in crate::queue) from: Position,
    pub(in crate::queue) rows: usize,
    key: KeyHash,
}

pub(super) fn key_of(task: &AddTaskRequest) -> KeyHash {
    KeyHash::of(task::fairness_key(task))
}

impl Backlog {
    /// The most open tasks of one priority.
    pub(super) fn head_capacity(&self) -> usize {
        HEAD_TASKS + self.deferrals.as_ref().map_or(0, |it| it.blocked_max())
    }

    pub(in crate::queue) fn make_room_for_full_keys(&mut self, count: usize) {
        if let Some(deferrals) = &mut self.deferrals {
            deferrals.set_full_keys(count);
        }
    }

    pub(in crate::queue) fn is_deferred(&self, position: Position, task: &AddTaskRequest) -> bool {
        (self.deferrals.as_ref()).is_some_and(|it| it.is_deferred(key_of(task), position))
    }

    /// Whether a new task has deferred tasks of its key before it.
    pub(in crate::queue) fn defers_key_of(&self, task: &AddTaskRequest) -> bool {
        (self.deferrals.as_ref()).is_some_and(|it| it.first_deferred(key_of(task)).is_some())
    }

    /// Returns the number of deferred tasks of each priority.
    pub(in crate::queue) fn deferred_counts(&self) -> impl Iterator<Item = (&i32, &i64)> {
        self.deferrals.iter().flat_map(|it| &it.counts)
    }

    /// Returns the read of the most urgent deferred task that is needed in memory.
    pub(in crate::queue) fn next_deferred_read(&self) -> Option<DeferredRead> {
        let deferrals = self.deferrals.as_ref()?;
        let mut wanted = (0..=LOWEST_PRIORITY).filter_map(|it| deferrals.first_wanted(it));
        let (from, key) =
            wanted.find(|(position, _)| self.has_room_at(*position, DEFERRED_PAGE))?;
        // A key without open tasks was deferred for lack of room, like the rows that follow it.
        let rows = if deferrals.has_open(key) {
            deferrals.open_max().min(DEFERRED_PAGE)
        } else {
            DEFERRED_PAGE
        };
        Some(DeferredRead { from, rows, key })
    }

    /// Whether a head has room for `count` tasks, or has a task that comes after this position.
    fn has_room_at(&self, position: Position, count: usize) -> bool {
        self.heads.get(&position.priority).is_none_or(|head| {
            head.open.len() + count <= self.head_capacity()
                || Some(&position) < head.open.keys().next_back()
        })
    }
}

impl State {
    /// Begins, changes or ends the deferral of tasks.
    pub(in crate::queue) fn keep_per_key(&mut self, limit: Option<NonZeroU32>) {
        let Some(limit) = limit else {
            return self.end_deferrals();
        };
        let is_new = self.backlog.deferrals.is_none();
        let deferrals = self.backlog.deferrals.get_or_insert_default();
        deferrals.set_limit(limit, HEAD_TASKS);
        let stored = Vec::from_iter(self.matcher.waiting().filter_map(|task| match task.origin {
            Origin::Backlog(position) => Some((key_of(&task.request), position)),
            _ => None,
        }));
        for (key, position) in stored.iter().filter(|_| is_new) {
            deferrals.note_open(*key, *position);
        }
        for (key, _) in stored {
            self.defer_surplus(key);
        }
    }

    /// Makes the deferred tasks unread again.
    fn end_deferrals(&mut self) {
        let deferrals = self.backlog.deferrals.take();
        for position in deferrals
            .into_iter()
            .flat_map(|it| Deferrals::into_deferred(*it))
        {
            let head = self.backlog.heads.entry(position.priority).or_default();
            head.cursor = Some(head.cursor.map_or(position, |cursor| cursor.min(position)));
            *self.backlog.unread.entry(position.priority).or_default() += 1;
        }
    }

    /// Opens a task that was just read or appended, or defers it.
    pub(super) fn open_or_defer(&mut self, position: Position, task: AddTaskRequest) {
        let Some(deferrals) = &mut self.backlog.deferrals else {
            return self.open(position, task);
        };
        let key = key_of(&task);
        if deferrals.has_room_for(key, position) {
            deferrals.note_open(key, position);
            self.open(position, task);
            self.defer_surplus(key);
        } else {
            deferrals.defer(key, position);
        }
    }

    /// Takes the result of a read of deferred tasks.
    pub(in crate::queue) fn admit_deferred(&mut self, read: DeferredRead, page: Page) {
        if let Some(deferrals) = &mut self.backlog.deferrals
            && !page.tasks.contains_key(&read.from)
        {
            deferrals.forget(read.key, read.from);
        }
        for (position, task) in page.tasks {
            if self.backlog.is_deferred(position, &task) && self.backlog.has_room_at(position, 1) {
                self.open_or_defer(position, task);
                self.shorten_head(position.priority);
            }
        }
    }

    /// Defers the last tasks of an overfull head.
    pub(super) fn defer_last(&mut self, priority: i32) {
        while let Some(head) = self.backlog.heads.get(&priority)
            && self.backlog.head_capacity() < head.open.len()
            && let Some(last) = head.open.keys().next_back().copied()
            && self.defer_open(last)
        {}
    }

    fn defer_surplus(&mut self, key: KeyHash) {
        while let Some(last) = (self.backlog.deferrals.as_ref()).and_then(|it| it.surplus(key))
            && self.defer_open(last)
        {}
    }

    /// Returns false if a poll has the task. The callers then defer no earlier task instead, which
    /// would be read again immediately.
    fn defer_open(&mut self, position: Position) -> bool {
        let place = self.backlog.place_mut(position).copied();
        let Some(task) = place.and_then(|place| self.matcher.remove_task(place)) else {
            return false;
        };
        if let Some(head) = self.backlog.heads.get_mut(&position.priority) {
            head.open.remove(&position);
        }
        if let Some(deferrals) = &mut self.backlog.deferrals {
            deferrals.defer(key_of(&task.request), position);
        }
        self.backlog.drop_empty_heads();
        true
    }
}
