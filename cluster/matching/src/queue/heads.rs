//! The part of a queue's stored backlog that is in memory.
//!
//! The store keeps tasks in dispatch order, so memory needs only the *head* of each priority. Every
//! acknowledged task is in one of three states:
//!
//! * *open*: in the matcher, or in the hands of a poll;
//! * *finished*: started, obsolete or moved, but not yet deleted;
//! * *unread*: neither of these, and at or above the cursor of its priority.
//!
//! A new fairness key's task, or a late one, belongs before the cursor. If the head is full, its last
//! task becomes unread again, and the cursor moves back. A concurrency limit per key adds a fourth
//! state, [*deferred*](super::deferred).

mod per_key;

use std::collections::{BTreeMap, BTreeSet};

use proto_ids::{RangeId, TaskId};
use proto_messages::meridian::matching::v1::AddTaskRequest;
use schema_store::task_queue::Position;

use super::{State, deferred::Deferrals};
use crate::{
    matcher::Place,
    task::{self, LOWEST_PRIORITY, Origin, Waiting},
    turns,
};

/// Tasks of one priority in memory.
pub(crate) const HEAD_TASKS: usize = 1_000;
/// Rows of one read.
pub(crate) const PAGE: usize = HEAD_TASKS / 2;
/// A range has this many bits of task ids. Then the queue must be acquired again.
const RANGE_BITS: u32 = 24;

/// All stored tasks between two positions.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) from: Position,
    /// Where the next page begins; `None` at the end of the backlog.
    pub(crate) next: Option<Position>,
    pub(crate) tasks: BTreeMap<Position, AddTaskRequest>,
}

/// The durable backlog as this process sees it.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) range: RangeId,
    /// The last id that was given to a task.
    last_id: TaskId,
    /// The last id whose append has returned. Appends return in the order of their ids.
    pub(super) durable: TaskId,
    /// False while an older host may own the queue, and would find only unordered positions.
    pub(super) is_ordered: bool,
    /// Some task may be stored in another order than the current one.
    pub(super) needs_reorder: bool,
    /// By the priority of the position. A priority without tasks has no entry.
    heads: BTreeMap<i32, Head>,
    pub(super) finished: BTreeSet<Position>,
    /// The number of unread tasks, by their own priority. Only statistics depend on it.
    pub(super) unread: BTreeMap<i32, i64>,
    /// From here on, the tasks of earlier owners are missing from `unread` and from the turns.
    pub(super) uncounted_from: Option<Position>,
    /// While a read is in flight, the tasks that were appended since it began. It may miss them.
    pub(super) appended_during_read: Option<Vec<(Position, AddTaskRequest)>>,
    /// Set while fairness keys have a concurrency limit.
    deferrals: Option<Box<Deferrals>>,
}

#[derive(Debug, Default)]
struct Head {
    /// With the place that each task last had in the matcher.
    open: BTreeMap<Position, Place>,
    /// `None` if no task is unread.
    cursor: Option<Position>,
}

impl Page {
    /// Returns the tasks in the order in which they were scheduled.
    pub(crate) fn oldest_first(&self) -> impl Iterator<Item = (Position, &AddTaskRequest)> {
        let mut tasks = Vec::from_iter(self.tasks.iter().map(|(position, task)| (*position, task)));
        tasks.sort_by_key(|(position, task)| (turns::by_age(task), position.task_id));
        tasks.into_iter()
    }

    fn covers(&self, position: Position) -> bool {
        self.from <= position && self.next.is_none_or(|next| position < next)
    }
}

impl Backlog {
    pub(super) fn new(range: RangeId) -> Self {
        let last_id = TaskId::new(range.get() << RANGE_BITS);
        let mut backlog = Self {
            range,
            last_id,
            durable: last_id,
            ..Self::default()
        };
        let had_owner = 1 < range.get();
        if had_owner {
            backlog.uncounted_from = Some(Position::default());
            for priority in 0..=LOWEST_PRIORITY {
                backlog.heads.entry(priority).or_default().cursor =
                    Some(Position::first_of(priority));
            }
        }
        backlog
    }

    /// Returns the cursor of the most urgent head that has room for a page.
    pub(super) fn next_read(&self) -> Option<Position> {
        let mut with_room = self
            .heads
            .values()
            .filter(|head| head.open.len() + PAGE <= self.head_capacity());
        with_room.find_map(|head| head.cursor)
    }

    pub(super) fn open(&self) -> impl Iterator<Item = &Position> {
        self.heads.values().flat_map(|head| head.open.keys())
    }

    pub(super) fn open_count(&self) -> usize {
        self.heads.values().map(|head| head.open.len()).sum()
    }

    /// Returns the place of an open task.
    pub(super) fn place_mut(&mut self, position: Position) -> Option<&mut Place> {
        self.heads
            .get_mut(&position.priority)?
            .open
            .get_mut(&position)
    }

    pub(super) fn is_open(&self, position: Position) -> bool {
        let head = self.heads.get(&position.priority);
        head.is_some_and(|head| head.open.contains_key(&position))
    }

    pub(super) fn is_unread(&self, position: Position) -> bool {
        // A read can see a row before its append returns. That row is left to the append.
        position.task_id <= self.durable
            && self
                .cursor(position.priority)
                .is_some_and(|cursor| cursor <= position)
            && !self.is_open(position)
            && !self.finished.contains(&position)
    }

    /// Whether tasks of this priority may be unread.
    pub(super) fn has_unread(&self, priority: i32) -> bool {
        self.cursor(priority.min(LOWEST_PRIORITY)).is_some()
    }

    /// Whether no task is open, unread or deferred.
    pub(super) fn is_empty(&self) -> bool {
        self.heads.is_empty() && self.deferred_counts().next().is_none()
    }

    /// Returns the numbers of unread and of deferred tasks, by priority.
    pub(super) fn absent_counts(&self) -> impl Iterator<Item = (&i32, &i64)> {
        self.unread.iter().chain(self.deferred_counts())
    }

    /// Whether any task is open or counted. The order of the others is checked when they are counted.
    pub(super) fn has_known_tasks(&self) -> bool {
        0 < self.open_count() || self.absent_counts().next().is_some()
    }

    /// Marks a task for deletion.
    pub(super) fn finish(&mut self, position: Position) {
        if let Some(head) = self.heads.get_mut(&position.priority) {
            head.open.remove(&position);
        }
        if let Some(deferrals) = &mut self.deferrals {
            deferrals.note_closed(position);
        }
        self.finished.insert(position);
        self.drop_empty_heads();
    }

    fn cursor(&self, priority: i32) -> Option<Position> {
        self.heads.get(&priority)?.cursor
    }

    fn drop_empty_heads(&mut self) {
        self.heads
            .retain(|_, head| head.cursor.is_some() || !head.open.is_empty());
    }

    fn is_inherited(&self, position: Position) -> bool {
        position.task_id.get() >> RANGE_BITS < self.range.get()
    }

    /// Changes the number of unread tasks, unless the count has yet to reach this task.
    fn add_unread(&mut self, position: Position, task: &AddTaskRequest, change: i64) {
        let is_ahead = self.uncounted_from.is_some_and(|from| from <= position);
        if !(is_ahead && self.is_inherited(position)) {
            let count = self.unread.entry(task::priority(task)).or_default();
            *count = (*count + change).max(0);
        }
    }
}

impl State {
    /// Returns the position of a task that is about to be appended, or `None` if the range has no
    /// more ids. The task gets a new turn unless it has one.
    pub(super) fn take_position(
        &mut self,
        task: &AddTaskRequest,
        turn: Option<i64>,
    ) -> Option<Position> {
        let task_id = self.backlog.last_id.next();
        if task_id.get() >> RANGE_BITS != self.backlog.range.get() {
            return None;
        }
        self.backlog.last_id = task_id;
        if !self.backlog.is_ordered {
            return Some(Position::unordered(task_id));
        }
        let priority = task::priority(task).min(LOWEST_PRIORITY);
        self.advance_turns(priority);
        let turn = turn
            .or_else(|| self.matcher.give_turn(priority, task::terms(task)))
            .unwrap_or_else(|| turns::by_age(task));
        Some(Position {
            priority,
            turn,
            task_id,
        })
    }

    /// Lets new keys begin at the first stored task, also if this owner has dispatched nothing.
    pub(super) fn advance_turns(&mut self, priority: i32) {
        if let Some(turns) = &mut self.matcher.turns
            && let Some(head) = self.backlog.heads.get(&priority.min(LOWEST_PRIORITY))
            && let Some(first) = head.open.keys().next()
        {
            turns.reached(priority, first.turn);
        }
    }

    /// Whether a stored task needs a new position: an earlier release stored it, or its turn is
    /// not of the kind that the queue uses now.
    pub(super) fn is_out_of_order(&self, position: Position) -> bool {
        self.backlog.is_ordered
            && (position.is_unordered()
                || turns::is_fair(position.turn) != self.matcher.turns.is_some())
    }

    /// Takes a task whose append has returned.
    pub(super) fn admit_appended(&mut self, position: Position, task: AddTaskRequest) {
        self.backlog.durable = self.backlog.durable.max(position.task_id);
        self.backlog.needs_reorder |= self.is_out_of_order(position);
        if let Some(appended) = &mut self.backlog.appended_during_read {
            appended.push((position, task.clone()));
        }
        if self.backlog.is_unread(position) {
            self.backlog.add_unread(position, &task, 1);
        } else {
            self.open_or_defer(position, task);
            self.shorten_head(position.priority);
        }
    }

    /// Takes the result of a read, and advances the cursors that lie within it.
    pub(super) fn admit_page(&mut self, mut page: Page) {
        let mut tasks = std::mem::take(&mut page.tasks);
        let appended = self.backlog.appended_during_read.take().unwrap_or_default();
        tasks.extend(
            appended
                .into_iter()
                .filter(|(position, _)| page.covers(*position)),
        );
        // A cursor that moved back during the read can lie before the page, with unread tasks between.
        let cursors = self.backlog.heads.values().filter_map(|head| head.cursor);
        let covered = cursors.filter(|cursor| page.covers(*cursor));
        let priorities = Vec::from_iter(covered.map(|cursor| cursor.priority));
        for (position, task) in tasks {
            if priorities.contains(&position.priority) && self.backlog.is_unread(position) {
                self.note_stored(position, &task);
                self.backlog.add_unread(position, &task, -1);
                self.open_or_defer(position, task);
            }
        }
        for priority in priorities {
            let cursor = page.next.filter(|next| next.priority == priority);
            self.backlog.heads.entry(priority).or_default().cursor = cursor;
            self.shorten_head(priority);
        }
        self.backlog.drop_empty_heads();
        if self
            .backlog
            .heads
            .values()
            .all(|head| head.cursor.is_none())
        {
            self.backlog.unread.clear();
            self.backlog.uncounted_from = None;
        }
    }

    /// Takes the page at `uncounted_from`.
    pub(super) fn count_page(&mut self, page: &Page) {
        self.backlog.uncounted_from = page.next;
        for (&position, task) in &page.tasks {
            if self.backlog.is_inherited(position) && self.backlog.is_unread(position) {
                self.note_stored(position, task);
                self.backlog.add_unread(position, task, 1);
            }
        }
    }

    /// Finishes a stored task without dispatching it.
    pub(super) fn discard(&mut self, position: Position, task: &AddTaskRequest) {
        if let Some(place) = self.backlog.place_mut(position) {
            self.matcher.remove_task(*place);
        } else if self.backlog.is_unread(position) {
            self.backlog.add_unread(position, task, -1);
        }
        if let Some(deferrals) = &mut self.backlog.deferrals {
            deferrals.forget(per_key::key_of(task), position);
        }
        self.backlog.finish(position);
    }

    fn note_stored(&mut self, position: Position, task: &AddTaskRequest) {
        self.backlog.needs_reorder |= self.is_out_of_order(position);
        self.matcher
            .note_turn(position.priority, position.turn, task::terms(task));
    }

    fn open(&mut self, position: Position, task: AddTaskRequest) {
        let task = Waiting::new(task, Origin::Backlog(position));
        let place = if self.backlog.is_ordered {
            self.matcher
                .add_task_at(task.priority(), position.turn, task, Waiting::terms)
        } else {
            self.line_up(task)
        };
        let head = self.backlog.heads.entry(position.priority).or_default();
        head.open.insert(position, place);
    }

    /// Makes the last tasks of an overfull head unread, except those that polls have.
    fn shorten_head(&mut self, priority: i32) {
        if self.backlog.deferrals.is_some() {
            return self.defer_last(priority);
        }
        while let Some(head) = self.backlog.heads.get_mut(&priority)
            && HEAD_TASKS < head.open.len()
        {
            let mut from_last = head.open.iter().rev();
            let removed = from_last
                .find_map(|(position, place)| Some((*position, self.matcher.remove_task(*place)?)));
            let Some((position, task)) = removed else {
                return;
            };
            head.open.remove(&position);
            head.cursor = Some(head.cursor.map_or(position, |cursor| cursor.min(position)));
            self.backlog.add_unread(position, &task.request, 1);
        }
    }
}

#[cfg(test)]
mod tests;
