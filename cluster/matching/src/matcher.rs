//! Pollers against tasks: who gets what, in which order, and how fast. Pollers are served in the
//! order they came; tasks by priority, then by the turns of their fairness keys if these take turns, then in the order they came.
//! No clock of its own, no waiting.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use proto_ids::Timestamp;

use crate::{
    fairness::{KeyRates, Terms},
    pace::Pace,
    turns::Turns,
};

/// Names a waiting poller or task within one matcher.
pub type Slot = u64;

/// Where a task stands: its priority, its turn (0 for none), and when it came.
pub type Place = (i32, u64, Slot);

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
    /// Adds a waiting poller at the end of the line.
    pub fn add_poller(&mut self, poller: P) -> Slot {
        let slot = self.slot();
        self.pollers.push_back((slot, poller));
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
    pub fn add_task(&mut self, priority: i32, task: T, terms: impl Fn(&T) -> Terms<'_>) -> Place {
        let turn = match (&mut self.turns, terms(&task)) {
            (Some(turns), Terms::Limited { key, weight }) => {
                turns.give(priority, key, self.pace.lock().keys.weight(key, weight))
            }
            _ => 0,
        };
        let place = (priority, turn, self.slot());
        self.tasks.insert(place, task);
        place
    }

    /// Gives a task back: it goes before others of its priority.
    pub fn return_task(&mut self, priority: i32, task: T) -> Place {
        self.front_slot -= 1;
        let place = (priority, 0, self.front_slot);
        self.tasks.insert(place, task);
        place
    }

    /// Takes a waiting task out; `None` when it was served.
    pub fn remove_task(&mut self, place: Place) -> Option<T> {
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
        removed.into_values().collect()
    }

    /// Takes out all tasks.
    pub fn take_tasks(&mut self) -> Vec<T> {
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
    }

    /// The next pair, when there is one and the rates allow it. `terms` tells what a task has to wait for: queries neither
    /// wait nor count.
    pub fn step(&mut self, now: Timestamp, terms: impl Fn(&T) -> Terms<'_>) -> Step<P, T> {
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
            if pace.keys.are_limited() {
                place = match self.first_of_keys(&pace.keys, now, &terms) {
                    Ok(place) => place,
                    Err(until) => {
                        self.held_back_at = Some(now);
                        return until.map_or(Step::Idle, Step::Wait);
                    }
                };
            }
        }
        let (Some((_, poller)), Some(task)) = (self.pollers.pop_front(), self.tasks.remove(&place))
        else {
            return Step::Idle;
        };
        if let Some(turns) = &mut self.turns {
            turns.reached(place.0, place.1);
        }
        if let Terms::Limited { key, weight } = terms(&task) {
            if self.interval.is_some() {
                self.served_at = now;
                pace.take(now);
            }
            pace.keys.take(key, weight, now);
        }
        Step::Pair(poller, task)
    }

    /// The first task whose fairness key may go on, or else when one may; never, if no key ever does.
    fn first_of_keys(
        &self,
        keys: &KeyRates,
        now: Timestamp,
        terms: &impl Fn(&T) -> Terms<'_>,
    ) -> Result<Place, Option<Timestamp>> {
        let mut until: Option<Timestamp> = None;
        for (place, task) in &self.tasks {
            let Terms::Limited { key, .. } = terms(task) else {
                return Ok(*place);
            };
            match keys.next(key) {
                Some(next) if next <= now => return Ok(*place),
                Some(next) => until = Some(until.map_or(next, |until| until.min(next))),
                None => {}
            }
        }
        Err(until)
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
mod tests {
    use super::*;

    const T0: Timestamp = Timestamp::from_millis(1_000);

    fn limited<'a>(task: &'a &'static str) -> Terms<'a> {
        match *task {
            "query" => Terms::Free,
            task => Terms::Limited {
                key: task,
                weight: 1.0,
            },
        }
    }

    #[test]
    fn each_fairness_key_has_a_rate_scaled_by_its_weight() {
        let mut m = Matcher::default();
        m.pace
            .lock()
            .keys
            .limit(Some(1.0), [("big".to_owned(), 10.0)].into());
        for task in ["big", "big", "small", "small"] {
            m.add_task(3, task, limited);
            m.add_poller(());
        }
        assert_eq!(m.step(T0, limited), Step::Pair((), "big"));
        assert_eq!(m.step(T0, limited), Step::Pair((), "small"));
        let due = Timestamp::from_millis(1_100);
        assert_eq!(m.step(T0, limited), Step::Wait(due));
        assert_eq!(m.step(due, limited), Step::Pair((), "big"));
        assert_eq!(
            m.step(due, limited),
            Step::Wait(Timestamp::from_millis(2_000))
        );
        m.pace.lock().keys.limit(Some(0.0), Default::default());
        assert_eq!(m.step(due, limited), Step::Idle);
        m.pace.lock().keys.limit(None, Default::default());
        assert_eq!(m.step(due, limited), Step::Pair((), "small"));
    }

    #[test]
    fn order_is_priority_then_arrival_and_returned_tasks_go_first() {
        let mut m = Matcher::default();
        for (priority, task) in [(3, "a"), (3, "b"), (1, "urgent")] {
            m.add_task(priority, task, limited);
        }
        m.return_task(3, "returned");
        for poller in 0..5 {
            m.add_poller(poller);
        }
        let mut served = Vec::new();
        while let Step::Pair(p, t) = m.step(T0, limited) {
            served.push((p, t));
        }
        assert_eq!(served, [(0, "urgent"), (1, "returned"), (2, "a"), (3, "b")]);
        assert_eq!((m.pollers(), m.tasks()), (1, 0));
    }

    #[test]
    fn fairness_keys_take_turns_by_their_weights() {
        let mut m = Matcher {
            turns: Some(Turns::default()),
            ..Matcher::default()
        };
        m.pace
            .lock()
            .keys
            .limit(None, [("b".to_owned(), 2.0)].into());
        for task in ["a", "a", "a", "a", "b", "b", "b", "b"] {
            m.add_task(3, task, limited);
            m.add_poller(());
        }
        let go = |m: &mut Matcher<(), &'static str>, tasks: usize| {
            let mut served = String::new();
            while served.len() < tasks
                && let Step::Pair((), task) = m.step(T0, limited)
            {
                served.push_str(task);
            }
            served
        };
        assert_eq!(go(&mut m, 5), "abbab");
        // Who comes now does not wait for those who have a backlog, and gets nothing for the time before.
        for task in ["c", "c", "c"] {
            m.add_task(3, task, limited);
            m.add_poller(());
        }
        assert_eq!(go(&mut m, 6), "cbacac");
    }

    #[test]
    fn a_rate_spaces_tasks_but_not_queries() {
        let mut m = Matcher::default();
        m.limit(Some(10.0));
        m.add_task(3, "first", limited);
        m.add_task(3, "second", limited);
        for poller in 0..3 {
            m.add_poller(poller);
        }
        assert_eq!(m.step(T0, limited), Step::Pair(0, "first"));
        let due = Timestamp::from_millis(1_100);
        assert_eq!(m.step(T0, limited), Step::Wait(due));
        m.add_task(0, "query", limited);
        assert_eq!(m.step(T0, limited), Step::Pair(1, "query"));
        assert_eq!(m.step(due, limited), Step::Pair(2, "second"));
    }

    #[test]
    fn the_tighter_of_two_rates_counts_and_is_active_once_it_is_reached() {
        for (of_queue, of_key) in [(1.0, 10.0), (10.0, 1.0)] {
            let mut m = Matcher::default();
            m.limit(Some(of_queue));
            m.pace.lock().keys.limit(Some(of_key), Default::default());
            for _ in 0..2 {
                m.add_task(3, "a", limited);
                m.add_poller(());
            }
            assert_eq!(m.step(T0, limited), Step::Pair((), "a"));
            assert!(!m.holds_back(T0));
            let [early, due, late] = [1_500, 2_000, 32_000].map(Timestamp::from_millis);
            assert_eq!(m.step(early, limited), Step::Wait(due));
            assert_eq!(m.step(due, limited), Step::Pair((), "a"));
            assert!(m.holds_back(due) && !m.holds_back(late));
        }
    }

    #[test]
    fn versions_share_a_rate_and_take_turns() {
        let pace = Arc::default();
        let mut versions = ["a", "b", "c"].map(|task| {
            let mut m = Matcher {
                pace: Arc::clone(&pace),
                ..Matcher::default()
            };
            m.limit(Some(10.0));
            for _ in 0..9 {
                m.add_task(3, task, limited);
                m.add_poller(());
            }
            m
        });
        let mut served = String::new();
        for now in (1_000..1_850).map(Timestamp::from_millis) {
            for m in &mut versions {
                while let Step::Pair((), task) = m.step(now, limited) {
                    served.push_str(task);
                }
            }
        }
        assert_eq!(served, "abcabcabc");
    }

    #[test]
    fn a_poller_that_left_is_not_served() {
        let mut m = Matcher::default();
        let left = m.add_poller("left");
        m.add_poller("stays");
        assert_eq!(m.remove_poller(left), Some("left"));
        m.add_task(3, (), |()| Terms::Free);
        assert_eq!(m.step(T0, |()| Terms::Free), Step::Pair("stays", ()));
        assert_eq!(m.remove_poller(left), None);
    }
}
