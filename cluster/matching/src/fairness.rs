//! How fast the tasks of each fairness key go, pure.

use std::collections::HashMap;

use proto_ids::Timestamp;

use crate::catch_up;

/// Keys whose next task is remembered before those are forgotten that may go on anyway.
const REMEMBERED: usize = 1_000;

/// What a task has to wait for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Terms<'a> {
    /// Nothing.
    Free,
    /// The rate of the queue, and that of its fairness key, which is scaled by the weight.
    Limited {
        /// The key; empty for none, which is one as well.
        key: &'a str,
        /// The weight that the task names.
        weight: f32,
    },
}

/// The rates of fairness keys.
#[derive(Debug, Default)]
pub struct KeyRates {
    per_second: Option<f64>,
    weights: HashMap<String, f32>,
    next: HashMap<String, Timestamp>,
    /// The keys that the last cleanup left. The next one waits for twice as many.
    kept: usize,
    generation: u64,
}

impl KeyRates {
    /// Limits each key to `per_second` times its weight; `None` lifts the limits. These weights go before those that tasks name.
    pub fn limit(&mut self, per_second: Option<f64>, weights: HashMap<String, f32>) {
        (self.per_second, self.weights) = (per_second, weights);
        self.next.clear();
        self.generation += 1;
    }

    /// Rises with each change of the limits.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether there are limits.
    pub fn are_limited(&self) -> bool {
        self.per_second.is_some()
    }

    /// Whether the rate is zero.
    pub fn are_stopped(&self) -> bool {
        self.per_second.is_some_and(|rate| rate <= 0.0)
    }

    /// When the next task of the key may go; `None` for never.
    pub fn next(&self, key: &str) -> Option<Timestamp> {
        (!self.are_stopped()).then(|| self.next.get(key).copied().unwrap_or_default())
    }

    /// What the key weighs: as configured, else as its task says.
    pub fn weight(&self, key: &str, weight: f32) -> f64 {
        let weight = self.weights.get(key).copied().unwrap_or(weight);
        if weight > 0.0 { weight.into() } else { 1.0 }
    }

    /// A task of the key goes.
    pub fn take(&mut self, key: &str, weight: f32, now: Timestamp) {
        let Some(pause) = self.pause_nanos(key, weight) else {
            return;
        };
        if self.next.len() >= REMEMBERED.max(2 * self.kept) {
            self.next.retain(|_, at| *at > now);
            self.kept = self.next.len();
        }
        let start = catch_up::interval_start(self.next.get(key).copied(), now);
        let next = Timestamp::from_nanos(start.nanos().saturating_add(pause));
        self.next.insert(key.to_owned(), next);
    }

    /// Undoes one [`Self::take`].
    pub fn refund(&mut self, key: &str, weight: f32) {
        if let (Some(pause), Some(next)) = (self.pause_nanos(key, weight), self.next.get_mut(key)) {
            *next = Timestamp::from_nanos(next.nanos().saturating_sub(pause));
        }
    }

    fn pause_nanos(&self, key: &str, weight: f32) -> Option<i64> {
        Some((1e9 / (self.per_second? * self.weight(key, weight))) as i64)
    }
}
