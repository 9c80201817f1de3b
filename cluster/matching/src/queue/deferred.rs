//! Which stored tasks of each fairness key are in memory, under a concurrency limit per key. Pure.
//!
//! The tasks of a key that is at its limit would otherwise fill a head, and hide those of other
//! keys. So only the first few tasks of a key are open. The others are *deferred*: the cursor passes
//! them, only their positions stay in memory, and they are read by position when their key needs them.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    num::NonZeroU32,
    ops::RangeInclusive,
};

use proto_ids::TaskId;
use schema_store::task_queue::Position;

/// Stands for a fairness key, so that a deferred task needs no allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyHash(u64);

/// The open and the deferred tasks by key.
#[derive(Debug, Default)]
pub(super) struct Deferrals {
    /// The most open tasks of one key.
    open_max: usize,
    /// Their open tasks cannot be dispatched, so the heads have room for that many more.
    full_keys: usize,
    open: BTreeMap<KeyHash, BTreeSet<Position>>,
    key_of_open: BTreeMap<Position, KeyHash>,
    deferred: BTreeSet<(KeyHash, Position)>,
    /// The first deferred task of each key that needs it in memory.
    wanted: BTreeMap<Position, KeyHash>,
    /// The deferred tasks by priority. A priority without any has no entry.
    pub(super) counts: BTreeMap<i32, i64>,
}

impl KeyHash {
    pub(super) fn of(fairness_key: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        fairness_key.hash(&mut hasher);
        Self(hasher.finish())
    }

    fn all_positions(self) -> RangeInclusive<(Self, Position)> {
        let last = Position {
            priority: i32::MAX,
            turn: i64::MAX,
            task_id: TaskId::new(i64::MAX),
        };
        (self, Position::default())..=(self, last)
    }
}

impl Deferrals {
    /// Keeps twice a key's limit open, up to `head_tasks`, so that its freed slots need no read.
    pub(super) fn set_limit(&mut self, per_key: NonZeroU32, head_tasks: usize) {
        self.open_max = head_tasks.min(2 * per_key.get() as usize);
        for key in Vec::from_iter(self.open.keys().copied()) {
            self.update(key, |_| {});
        }
    }

    pub(super) fn set_full_keys(&mut self, count: usize) {
        self.full_keys = count;
    }

    /// The open tasks that may belong to keys at their limit.
    pub(super) fn blocked_max(&self) -> usize {
        self.full_keys * self.open_max
    }

    pub(super) fn open_max(&self) -> usize {
        self.open_max
    }

    pub(super) fn is_deferred(&self, key: KeyHash, position: Position) -> bool {
        self.deferred.contains(&(key, position))
    }

    pub(super) fn first_deferred(&self, key: KeyHash) -> Option<Position> {
        let first = self.deferred.range(key.all_positions()).next();
        first.map(|(_, position)| *position)
    }

    pub(super) fn has_open(&self, key: KeyHash) -> bool {
        self.open.contains_key(&key)
    }

    /// Whether a task belongs among the open ones of its key. It never overtakes a deferred one.
    pub(super) fn has_room_for(&self, key: KeyHash, position: Position) -> bool {
        let fits = |open: &BTreeSet<_>| open.len() < self.open_max || Some(&position) < open.last();
        self.first_deferred(key).is_none_or(|it| position <= it)
            && self.open.get(&key).is_none_or(fits)
    }

    /// Returns the last open task of a key that has too many.
    pub(super) fn surplus(&self, key: KeyHash) -> Option<Position> {
        let open = self.open.get(&key)?;
        open.last().copied().filter(|_| self.open_max < open.len())
    }

    /// Returns the first task of this priority that its key needs in memory.
    pub(super) fn first_wanted(&self, priority: i32) -> Option<(Position, KeyHash)> {
        let (position, key) = self.wanted.range(Position::first_of(priority)..).next()?;
        (position.priority == priority).then_some((*position, *key))
    }

    pub(super) fn note_open(&mut self, key: KeyHash, position: Position) {
        self.update(key, |all| {
            all.remove_deferred(key, position);
            all.open.entry(key).or_default().insert(position);
            all.key_of_open.insert(position, key);
        });
    }

    /// Notes that a task is no longer open, if it was.
    pub(super) fn note_closed(&mut self, position: Position) {
        if let Some(key) = self.key_of_open.remove(&position) {
            self.update(key, |all| {
                let open = all.open.entry(key).or_default();
                open.remove(&position);
                if open.is_empty() {
                    all.open.remove(&key);
                }
            });
        }
    }

    pub(super) fn defer(&mut self, key: KeyHash, position: Position) {
        self.note_closed(position);
        self.update(key, |all| {
            if all.deferred.insert((key, position)) {
                *all.counts.entry(position.priority).or_default() += 1;
            }
        });
    }

    /// Forgets a deferred task that is finished, or missing from the store.
    pub(super) fn forget(&mut self, key: KeyHash, position: Position) {
        self.update(key, |all| all.remove_deferred(key, position));
    }

    pub(super) fn into_deferred(self) -> impl Iterator<Item = Position> {
        self.deferred.into_iter().map(|(_, position)| position)
    }

    fn remove_deferred(&mut self, key: KeyHash, position: Position) {
        if self.deferred.remove(&(key, position)) {
            let count = self.counts.entry(position.priority).or_default();
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&position.priority);
            }
        }
    }

    /// Changes a key's tasks, and keeps `wanted` consistent.
    fn update(&mut self, key: KeyHash, change: impl FnOnce(&mut Self)) {
        if let Some(first) = self.first_deferred(key) {
            self.wanted.remove(&first);
        }
        change(self);
        if let Some(first) = self.first_deferred(key) {
            // Waiting until half are gone lets one read fetch several.
            let needs_more =
                |open: &BTreeSet<_>| open.len() <= self.open_max / 2 || Some(&first) < open.last();
            if self.open.get(&key).is_none_or(needs_more) {
                self.wanted.insert(first, key);
            }
        }
    }
}
