//! The part of a queue's stored backlog that is in memory.
//!
//! A backlog is one log. Each priority has its own window on it, and so has each fairness key while
//! keys are limited or take turns. When a window is full, its later rows are skipped and a *cursor*
//! remembers where to continue, so a full window hides no task of another.
//!
//! One cursor applies to each row: its key's, else its priority's, else `read`. The row has been in
//! memory if and only if it is not above that cursor.

use std::collections::{BTreeMap, BTreeSet};

use proto_ids::{RangeId, TaskId};

use crate::{fairness::Terms, task::Waiting};

/// Tasks of one priority in memory.
pub(crate) const WINDOW: usize = 1_000;
/// The same while fairness keys have windows.
const KEYED_WINDOW: usize = 20_000;
/// Tasks of one fairness key in memory.
const KEY_WINDOW: usize = 250;
/// Rows of one read.
pub(crate) const PAGE: usize = WINDOW / 2;
/// Lower priorities share this one's window, which bounds the memory.
const LOWEST_PRIORITY: i32 = 10;

/// The priority and the fairness key of a task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Class {
    priority: i32,
    key: String,
}

/// The durable backlog as this process sees it.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) range: RangeId,
    /// Next id to give.
    pub(super) next_id: TaskId,
    /// Rows up to here were admitted or skipped.
    pub(super) read: TaskId,
    /// Highest id that is durable.
    pub(super) durable: TaskId,
    /// The level that was stored last.
    pub(super) acked: TaskId,
    /// Whether fairness keys have windows.
    pub(super) is_keyed: bool,
    /// Tasks that are in memory and not settled.
    open: BTreeMap<TaskId, Class>,
    priorities: BTreeMap<i32, PriorityWindow>,
    /// Rows that were moved to the backlog of another version before they were in memory.
    moved: BTreeSet<TaskId>,
    /// The highest id of a row that was seen. Above it there is nothing to trim.
    last_row: TaskId,
}

#[derive(Debug, Default)]
struct PriorityWindow {
    open: usize,
    /// No count is 0.
    open_by_key: BTreeMap<String, usize>,
    skipped: i64,
    cursor: Option<TaskId>,
    key_cursors: BTreeMap<String, TaskId>,
}

impl Class {
    pub(crate) fn of(task: &Waiting) -> Self {
        Self {
            priority: task.priority().min(LOWEST_PRIORITY),
            key: match task.terms() {
                Terms::Limited { key, .. } => key.to_owned(),
                Terms::Free => String::new(),
            },
        }
    }
}

impl PriorityWindow {
    fn cursor_of(&self, key: &str) -> Option<TaskId> {
        self.key_cursors.get(key).copied().or(self.cursor)
    }

    fn cursors(&self) -> impl Iterator<Item = TaskId> {
        self.key_cursors.values().copied().chain(self.cursor)
    }

    fn open_of(&self, key: &str) -> usize {
        self.open_by_key.get(key).copied().unwrap_or(0)
    }
}

impl Backlog {
    /// `first` is the first id of the range. The reader finds what earlier owners left below it.
    pub(super) fn new(range: RangeId, first: TaskId, ack: TaskId) -> Self {
        Self {
            range,
            next_id: first,
            read: ack,
            durable: TaskId::new(first.get() - 1),
            acked: ack,
            is_keyed: false,
            open: BTreeMap::new(),
            priorities: BTreeMap::new(),
            moved: BTreeSet::new(),
            last_row: ack,
        }
    }

    /// Takes all rows above `after` and up to `end`, and returns those that go into memory now.
    pub(super) fn admit<T>(
        &mut self,
        (after, end): (TaskId, TaskId),
        rows: impl IntoIterator<Item = (TaskId, Class, T)>,
    ) -> Vec<T> {
        // The cursors that stopped in this page. `None` stands for that of the priority.
        let mut stopped = BTreeSet::new();
        let mut admitted = Vec::new();
        for (id, class, task) in rows {
            if self.admit_row(after, id, class, &mut stopped) {
                admitted.push(task);
            }
        }
        let advance = |cursor: &mut TaskId, is_stopped: bool| {
            if after <= *cursor && !is_stopped {
                *cursor = end.max(*cursor);
            }
        };
        advance(&mut self.read, false);
        for (priority, window) in &mut self.priorities {
            if let Some(cursor) = &mut window.cursor {
                advance(cursor, stopped.contains(&(*priority, None)));
            }
            window.cursor.take_if(|cursor| *cursor == self.read);
            let shared = window.cursor.unwrap_or(self.read);
            window.key_cursors.retain(|key, cursor| {
                advance(cursor, stopped.contains(&(*priority, Some(key.clone()))));
                *cursor != shared
            });
            if window.cursors().next().is_none() {
                window.skipped = 0;
            }
        }
        admitted
    }

    fn admit_row(
        &mut self,
        after: TaskId,
        id: TaskId,
        class: Class,
        stopped: &mut BTreeSet<(i32, Option<String>)>,
    ) -> bool {
        let (limit, is_new) = (self.limit(), after <= self.read && self.read < id);
        self.last_row = self.last_row.max(id);
        let window = self.priorities.entry(class.priority).or_default();
        let cursor = window.cursor_of(&class.key).unwrap_or(self.read);
        if id <= cursor {
            return false;
        }
        let has_own_cursor = window.key_cursors.contains_key(&class.key);
        let name = |is_own: bool| (class.priority, is_own.then(|| class.key.clone()));
        let is_reached = after <= cursor && !stopped.contains(&name(has_own_cursor));
        if is_reached && self.moved.remove(&id) {
            return false;
        }
        window.skipped += i64::from(is_new && !self.moved.contains(&id));
        if !is_reached {
            return false;
        }
        let is_key_full = self.is_keyed && KEY_WINDOW <= window.open_of(&class.key);
        if is_key_full || limit <= window.open {
            let (is_own, before) = (is_key_full || has_own_cursor, TaskId::new(id.get() - 1));
            stopped.insert(name(is_own));
            match is_own {
                true => drop(window.key_cursors.insert(class.key, before)),
                false => window.cursor = Some(before),
            }
            return false;
        }
        window.skipped = (window.skipped - 1).max(0);
        window.open += 1;
        *window.open_by_key.entry(class.key.clone()).or_default() += 1;
        self.open.insert(id, class);
        true
    }

    /// Returns the id after which to read: for the most urgent window that has room, or else to find
    /// the priorities and keys of unknown rows.
    pub(super) fn next_read(&self) -> Option<TaskId> {
        let windows = self.priorities.values();
        let mut refills = windows.filter(|window| window.open + PAGE < self.limit());
        let refill = refills.find_map(|window| {
            let keys = window.key_cursors.iter();
            let low =
                keys.filter(|(key, _)| !self.is_keyed || window.open_of(key) < KEY_WINDOW / 2);
            low.map(|(_, cursor)| *cursor).chain(window.cursor).min()
        });
        refill.or((self.read < self.durable).then_some(self.read))
    }

    /// Forgets a task that was started or is obsolete. Returns false if it was not in memory.
    pub(super) fn settle(&mut self, id: TaskId) -> bool {
        let Some(class) = self.open.remove(&id) else {
            return false;
        };
        let window = self.priorities.entry(class.priority).or_default();
        window.open -= 1;
        match window.open_by_key.get_mut(&class.key) {
            Some(count) if 1 < *count => *count -= 1,
            _ => drop(window.open_by_key.remove(&class.key)),
        }
        true
    }

    /// Forgets a task that is now in the backlog of another version.
    pub(super) fn settle_moved(&mut self, id: TaskId, class: &Class) {
        if self.settle(id) || !self.is_unread(id, class) {
            return;
        }
        self.moved.insert(id);
        if let Some(window) = self.priorities.get_mut(&class.priority) {
            window.skipped = (window.skipped - i64::from(id <= self.read)).max(0);
        }
    }

    pub(super) fn is_open(&self, id: TaskId) -> bool {
        self.open.contains_key(&id)
    }

    /// Whether a stored task still has to come into memory.
    pub(super) fn is_unread(&self, id: TaskId, class: &Class) -> bool {
        let window = self.priorities.get(&class.priority);
        let cursor = window.and_then(|window| window.cursor_of(&class.key));
        cursor.unwrap_or(self.read) < id && id <= self.durable && !self.moved.contains(&id)
    }

    pub(super) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Returns the number of skipped tasks of each priority that has some.
    pub(super) fn skipped(&self) -> impl Iterator<Item = (i32, i64)> {
        let counts = self.priorities.iter().map(|(p, w)| (*p, w.skipped));
        counts.filter(|(_, count)| 0 < *count)
    }

    /// Returns the number of rows above `read` whose tasks were moved.
    pub(super) fn moved_count(&self) -> usize {
        self.moved.range(self.read.next()..).count()
    }

    /// The level to store, when that deletes any task.
    pub(super) fn to_trim(&self) -> Option<TaskId> {
        let ack = self.ack_level();
        (ack.min(self.last_row) > self.acked).then_some(ack)
    }

    pub(super) fn ack_level(&self) -> TaskId {
        let first_open = self.open.keys().next().map(|id| TaskId::new(id.get() - 1));
        let cursors = self.priorities.values().flat_map(PriorityWindow::cursors);
        cursors.chain(first_open).fold(self.read, TaskId::min)
    }

    fn limit(&self) -> usize {
        if self.is_keyed { KEYED_WINDOW } else { WINDOW }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Append {
            priority: i32,
            key: u8,
            count: usize,
        },
        Read,
        Dispatch {
            skip: usize,
            count: usize,
        },
        Move {
            skip: usize,
            count: usize,
        },
        ToggleKeys,
        Reload,
    }

    /// The store's rows, and the tasks that were neither dispatched nor moved.
    struct Model {
        backlog: Backlog,
        rows: Vec<Class>,
        pending: BTreeSet<TaskId>,
    }

    impl Model {
        fn admit(&mut self, after: TaskId, end: TaskId) {
            let ids = (after.get() + 1..=end.get()).map(TaskId::new);
            let rows = ids.map(|id| (id, self.rows[id.get() as usize - 1].clone(), id));
            for id in self.backlog.admit((after, end), rows) {
                assert!(self.pending.contains(&id), "{id} was admitted twice");
            }
        }

        fn read(&mut self) -> bool {
            let Some(after) = self.backlog.next_read() else {
                return false;
            };
            let end = TaskId::new(after.get() + PAGE as i64).min(self.backlog.durable);
            self.admit(after, end);
            true
        }

        fn dispatch(&mut self, skip: usize, count: usize) {
            for id in Vec::from_iter(self.backlog.open.keys().copied().skip(skip).take(count)) {
                assert!(self.backlog.settle(id) && self.pending.remove(&id));
            }
        }

        fn apply(&mut self, step: Step) {
            match step {
                Step::Append {
                    priority,
                    key,
                    count,
                } => {
                    for _ in 0..count {
                        let (key, after) = (key.to_string(), self.backlog.durable);
                        self.rows.push(Class { priority, key });
                        self.backlog.durable = after.next();
                        self.pending.insert(after.next());
                        self.admit(after, after.next());
                    }
                }
                Step::Read => drop(self.read()),
                Step::Dispatch { skip, count } => self.dispatch(skip, count),
                Step::Move { skip, count } => {
                    for id in Vec::from_iter(self.pending.iter().copied().skip(skip).take(count)) {
                        self.backlog
                            .settle_moved(id, &self.rows[id.get() as usize - 1]);
                        self.pending.remove(&id);
                    }
                }
                Step::ToggleKeys => self.backlog.is_keyed ^= true,
                Step::Reload => {
                    let (ack, end) = (self.backlog.ack_level(), self.backlog.durable);
                    self.backlog = Backlog::new(RangeId::default(), end.next(), ack);
                    self.pending
                        .extend((ack.get() + 1..=end.get()).map(TaskId::new));
                }
            }
        }
    }

    fn step() -> impl Strategy<Value = Step> {
        let part = || (0..1_200_usize, 0..900_usize);
        prop_oneof![
            4 => (1..3, 0..3_u8, 1..700_usize)
                .prop_map(|(priority, key, count)| Step::Append { priority, key, count }),
            4 => Just(Step::Read),
            3 => part().prop_map(|(skip, count)| Step::Dispatch { skip: skip / 4, count }),
            1 => part().prop_map(|(skip, count)| Step::Move { skip, count }),
            1 => Just(Step::ToggleKeys),
            1 => Just(Step::Reload),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn each_task_is_admitted_once_and_none_is_trimmed_early(
            steps in prop::collection::vec(step(), 0..40),
        ) {
            let mut model = Model {
                backlog: Backlog::new(RangeId::default(), TaskId::new(1), TaskId::new(0)),
                rows: Vec::new(),
                pending: BTreeSet::new(),
            };
            for step in steps {
                model.apply(step);
                let ack = model.backlog.ack_level();
                prop_assert!(model.pending.first().is_none_or(|first| ack < *first));
            }
            loop {
                while model.read() {}
                let skipped = model.backlog.skipped().map(|(_, count)| count as usize);
                let known = model.backlog.open_count() + skipped.sum::<usize>();
                prop_assert_eq!(known, model.pending.len());
                if model.backlog.open_count() == 0 {
                    break;
                }
                model.dispatch(0, 700);
            }
            prop_assert_eq!(model.backlog.ack_level(), model.backlog.durable);
        }
    }
}
