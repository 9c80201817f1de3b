//! Pollers against tasks: who gets what, in which order, and how fast. Pollers are served by their
//! rank, then in the order they came; tasks by priority, then by their turns, then in the order they came.
//! No clock of its own, no waiting.

mod key_index;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use proto_ids::Timestamp;

use self::key_index::{KeyIndex, Next};
use crate::{
    fairness::Terms,
    pace::Pace,
    turns::{self, Turns},
};

/// Names a waiting poller or task within one matcher.
pub type Slot = u64;

/// Where a task stands: its priority, its turn (0 for none), and when it came.
pub type Place = (i32, i64, Slot);

/// Whether a fairness key is at its concurrency limit.
pub type IsKeyFull<'a> = &'a dyn Fn(&str) -> bool;

/// A match that can be made now.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<P, T> {
    /// This poller gets this task.
    Pair(P, T),
    /// Both sides wait, but the rate allows the next pair only then.
    Wait(Timestamp),
    /// One side is empty.
    Idle,
}

/// Waiting pollers and waiting tasks of one queue.
#[derive(Debug)]
pub struct Matcher<P, T> {
    pollers: VecDeque<(Slot, P)>,
    tasks: BTreeMap<Place, T>,
    /// Built when the rates or concurrency limits of fairness keys are first applied.
    by_key: Option<Box<KeyIndex>>,
    next_slot: Slot,
    /// Slots given to tasks that go to the front; they fall.
    front_slot: Slot,
    /// Nanoseconds between tasks; `None` for no limit.
    interval: Option<i64>,
    /// When a task of this matcher last counted against the rate.
    served_at: Timestamp,
    /// When a rate last kept a task from a waiting poller.
    held_back_at: Option<Timestamp>,
    /// Shared with the other versions of the task queue.
    pub pace: Arc<Mutex<Pace>>,
    /// Set while fairness keys take turns.
    pub turns: Option<Turns>,
}

/// How long a rate counts as active after it held a task back.
const HELD_BACK_LATELY: std::time::Duration = std::time::Duration::from_secs(30);

/// Slots of ordinary arrivals begin here, so that returned tasks can go before them.
const FIRST_SLOT: Slot = 1 << 40;

impl<P, T> Default for Matcher<P, T> {
    fn default() -> Self {
        Self {
            pollers: VecDeque::with_capacity(1),
            tasks: BTreeMap::new(),
            by_key: None,
            next_slot: FIRST_SLOT,
            front_slot: FIRST_SLOT,
            interval: None,
            served_at: Timestamp::ZERO,
            held_back_at: None,
            pace: Arc::default(),
            turns: None,
        }
    }
}

impl<P, T> Matcher<P, T> {
    /// Adds a waiting poller behind those of the same or a lower rank.
    pub fn add_poller_by<R: Ord>(&mut self, poller: P, rank: impl Fn(&P) -> R) -> Slot {
        let slot = self.slot();
        let at = (self.pollers).partition_point(|(_, other)| rank(other) <= rank(&poller));
        self.pollers.insert(at, (slot, poller));
        slot
    }

    /// Takes a waiting poller out; `None` when it was served.
    pub fn remove_poller(&mut self, slot: Slot) -> Option<P> {
        let at = self.pollers.iter().position(|(s, _)| *s == slot)?;
        self.pollers.remove(at).map(|(_, p)| p)
    }

    /// Takes out all pollers for which `gone` holds.
    pub fn remove_pollers(&mut self, mut gone: impl FnMut(&P) -> bool) -> Vec<P> {
        let mut taken = Vec::new();
        let mut kept = VecDeque::with_capacity(self.pollers.len());
        for (slot, poller) in self.pollers.drain(..) {
            if gone(&poller) {
                taken.push(poller);
            } else {
                kept.push_back((slot, poller));
            }
        }
        self.pollers = kept;
        taken
    }

    /// Adds a task; lower priority numbers go first.
    pub fn add_task_at(
        &mut self,
        priority: i32,
        turn: i64,
        task: T,
        terms: impl Fn(&T) -> Terms<'_>,
    ) -> Place {
        let place = (priority, turn, self.slot());
        self.insert(place, task, terms)
    }

    /// Gives a task back: it goes before others of its priority.
    pub fn return_task(
        &mut self,
        priority: i32,
        task: T,
        terms: impl Fn(&T) -> Terms<'_>,
    ) -> Place {
        self.front_slot -= 1;
        self.insert((priority, 0, self.front_slot), task, terms)
    }

    fn insert(&mut self, place: Place, task: T, terms: impl Fn(&T) -> Terms<'_>) -> Place {
        if let Some(index) = &mut self.by_key {
            index.insert(place, terms(&task));
        }
        self.tasks.insert(place, task);
        place
    }

    /// Returns the fair turn of a new task, if keys take turns.
    pub fn give_turn(&mut self, priority: i32, terms: Terms<'_>) -> Option<i64> {
        let Terms::Limited { key, weight } = terms else {
            return None;
        };
        let turns = self.turns.as_mut()?;
        Some(turns.give(priority, key, self.pace.lock().keys.weight(key, weight)))
    }

    /// Records the turn of a stored task, which an earlier owner may have given.
    pub fn note_turn(&mut self, priority: i32, turn: i64, terms: Terms<'_>) {
        if let (Some(turns), Terms::Limited { key, weight }) = (&mut self.turns, terms)
            && turns::is_fair(turn)
        {
            turns.note(
                priority,
                key,
                self.pace.lock().keys.weight(key, weight),
                turn,
            );
        }
    }

    /// Takes a waiting task out; `None` when it was served.
    pub fn remove_task(&mut self, place: Place) -> Option<T> {
        if let Some(index) = &mut self.by_key {
            index.remove(place);
        }
        self.tasks.remove(&place)
    }

    /// Whether a task still waits.
    pub fn has_task(&self, place: Place) -> bool {
        self.tasks.contains_key(&place)
    }

    /// Removes and returns the tasks that match the predicate.
    pub fn remove_tasks(&mut self, matches: impl Fn(&T) -> bool) -> Vec<T> {
        let tasks = std::mem::take(&mut self.tasks).into_iter();
        let (removed, kept): (BTreeMap<_, _>, _) = tasks.partition(|(_, task)| matches(task));
        self.tasks = kept;
        self.by_key = None;
        removed.into_values().collect()
    }

    /// Takes out all tasks.
    pub fn take_tasks(&mut self) -> Vec<T> {
        self.by_key = None;
        std::mem::take(&mut self.tasks).into_values().collect()
    }

    /// Limits pairs to `per_second`; `None` lifts the limit. Zero stops the queue.
    pub fn limit(&mut self, per_second: Option<f64>) {
        self.interval = per_second.map(|r| if r > 0.0 { (1e9 / r) as i64 } else { i64::MAX });
    }

    /// Whether fairness keys have rate limits.
    pub fn limits_keys(&self) -> bool {
        self.pace.lock().keys.are_limited()
    }

    /// Returns the share of the rates that a paired task took, because the task was obsolete.
    pub fn refund(&mut self, terms: Terms<'_>) {
        let Terms::Limited { key, weight } = terms else {
            return;
        };
        let mut pace = self.pace.lock();
        pace.refund(self.interval.unwrap_or(0));
        pace.keys.refund(key, weight);
        if let Some(index) = &mut self.by_key {
            index.wake(key.into());
        }
    }

    /// Checks a key again that was at its concurrency limit.
    pub fn wake_key(&mut self, key: &Arc<str>) {
        if let Some(index) = &mut self.by_key {
            index.wake(key.clone());
        }
    }

    /// Checks all keys again.
    pub fn wake_all_keys(&mut self) {
        self.by_key = None;
    }

    /// Returns the task that a waiting poller would get next, apart from the rate of the queue.
    pub fn next_task(
        &mut self,
        now: Timestamp,
        terms: impl Fn(&T) -> Terms<'_>,
        is_full: IsKeyFull<'_>,
    ) -> Option<&T> {
        self.pollers.front()?;
        let pace = self.pace.lock();
        let index = KeyIndex::current(&mut self.by_key, &pace.keys, &self.tasks, terms);
        match index.next(&pace.keys, Some(is_full), now) {
            Next::Task(place) => self.tasks.get(&place),
            Next::WaitUntil(_) | Next::Never => None,
        }
    }

    /// The next pair, when there is one and the rates allow it. `terms` tells what a task has to wait for: queries neither
    /// wait nor count.
    pub fn step(&mut self, now: Timestamp, terms: impl Fn(&T) -> Terms<'_>) -> Step<P, T> {
        self.step_among_keys(now, terms, None)
    }

    /// Like [`Self::step`], but passes over the keys that are full, until they are woken.
    pub fn step_among_keys(
        &mut self,
        now: Timestamp,
        terms: impl Fn(&T) -> Terms<'_>,
        is_full: Option<IsKeyFull<'_>>,
    ) -> Step<P, T> {
        let Some((place, first)) = self.tasks.first_key_value() else {
            return Step::Idle;
        };
        if self.pollers.is_empty() {
            return Step::Idle;
        }
        let (mut place, mut pace) = (*place, self.pace.lock());
        if let Terms::Limited { .. } = terms(first) {
            let due = (self.interval).and_then(|interval| pace.wait(interval, self.served_at));
            let allowed = due.unwrap_or(now);
            if self.is_stopped() || allowed > now {
                self.held_back_at = Some(now);
                return Step::Wait(allowed.max(now));
            }
            let generation = pace.keys.generation();
            self.by_key.take_if(|index| index.generation != generation);
            if pace.keys.are_limited() || is_full.is_some() {
                let index = KeyIndex::current(&mut self.by_key, &pace.keys, &self.tasks, &terms);
                place = match index.next(&pace.keys, is_full, now) {
                    Next::Task(place) => place,
                    Next::WaitUntil(until) => {
                        self.held_back_at = Some(now);
                        return Step::Wait(until);
                    }
                    Next::Never => {
                        if pace.keys.are_stopped() {
                            self.held_back_at = Some(now);
                        }
                        return Step::Idle;
                    }
                };
            }
        }
        let (Some((_, poller)), Some(task)) = (self.pollers.pop_front(), self.tasks.remove(&place))
        else {
            return Step::Idle;
        };
        if let Some(index) = &mut self.by_key {
            index.remove(place);
        }
        if let Some(turns) = &mut self.turns {
            turns.reached(place.0, place.1);
        }
        if let Terms::Limited { key, weight } = terms(&task) {
            if let Some(interval) = self.interval {
                self.served_at = now;
                pace.take(interval, now);
            }
            pace.keys.take(key, weight, now);
        }
        Step::Pair(poller, task)
    }

    /// Waiting pollers.
    pub fn pollers(&self) -> usize {
        self.pollers.len()
    }

    /// Waiting tasks, in the order in which they go.
    pub fn waiting(&self) -> impl Iterator<Item = &T> {
        self.tasks.values()
    }

    /// The task of each priority that goes next.
    pub fn heads(&self) -> impl Iterator<Item = &T> {
        let mut from = Some(i32::MIN);
        std::iter::from_fn(move || {
            let ((priority, ..), task) = self.tasks.range((from?, 0, 0)..).next()?;
            from = priority.checked_add(1);
            Some(task)
        })
    }

    /// Waiting tasks.
    pub fn tasks(&self) -> usize {
        self.tasks.len()
    }

    /// Whether a rate keeps tasks from waiting pollers, or did lately. One that is set and never reached does not.
    pub fn holds_back(&self, now: Timestamp) -> bool {
        let both_wait = !self.pollers.is_empty() && !self.tasks.is_empty();
        self.held_back_at
            .is_some_and(|at| both_wait || now.since(at) < HELD_BACK_LATELY)
    }

    /// Whether a rate is set to nothing at all.
    pub fn is_stopped(&self) -> bool {
        self.interval == Some(i64::MAX)
    }

    fn slot(&mut self) -> Slot {
        self.next_slot += 1;
        self.next_slot
    }
}

#[cfg(test)]
mod tests;
