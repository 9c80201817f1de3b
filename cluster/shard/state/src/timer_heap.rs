//! Timers in memory, in the order in which they are due; those of one moment in the order in which they were armed.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, binary_heap::PeekMut},
};

use proto_ids::Timestamp;

/// A smaller heap is not worth a sweep.
const SWEEP_LEN_MIN: usize = 512;

/// The armed timers, each with what it stands for.
pub struct TimerHeap<T> {
    items: BinaryHeap<Reverse<Item<T>>>,
    armed: u64,
    /// The fewest timers since the last sweep.
    swept_len: usize,
}

struct Item<T> {
    at: Timestamp,
    seq: u64,
    value: T,
}

/// A timer that is due.
#[derive(Debug, PartialEq, Eq)]
pub struct DueItem<T> {
    /// When it was due.
    pub at: Timestamp,
    /// What it stands for.
    pub value: T,
}

impl<T> Default for TimerHeap<T> {
    fn default() -> Self {
        Self {
            items: BinaryHeap::new(),
            armed: 0,
            swept_len: 0,
        }
    }
}

impl<T> TimerHeap<T> {
    /// Arms a timer.
    pub fn arm(&mut self, at: Timestamp, value: T) {
        self.armed += 1;
        let seq = self.armed;
        self.items.push(Reverse(Item { at, seq, value }));
    }

    /// Removes the timers due by now and returns them in order.
    pub fn due(&mut self, now: Timestamp) -> Vec<DueItem<T>> {
        let mut due = Vec::new();
        while let Some(first) = self.items.peek_mut() {
            if first.0.at > now {
                break;
            }
            let Item { at, value, .. } = PeekMut::pop(first).0;
            due.push(DueItem { at, value });
        }
        due
    }

    /// When the first timer is due.
    pub fn first(&self) -> Option<Timestamp> {
        self.items.peek().map(|item| item.0.at)
    }

    /// Makes chosen timers due now instead of later; returns how many. For rare occasions: it looks at all.
    pub fn fire_now(&mut self, now: Timestamp, which: impl Fn(&T) -> bool) -> usize {
        let mut fired = 0;
        let mut items = std::mem::take(&mut self.items).into_vec();
        for Reverse(item) in &mut items {
            if item.at > now && which(&item.value) {
                item.at = now;
                fired += 1;
            }
        }
        self.items = items.into();
        fired
    }

    /// Removes obsolete timers, and frees the memory of a past burst. It scans the heap only once
    /// that has doubled, so frequent calls add a constant cost to each timer.
    pub fn sweep(&mut self, is_obsolete: impl Fn(&T) -> bool) {
        self.swept_len = self.swept_len.min(self.len());
        if 2 * self.swept_len + SWEEP_LEN_MIN < self.len() {
            self.items.retain(|item| !is_obsolete(&item.0.value));
            self.swept_len = self.len();
        }
        let needed = self.len() + SWEEP_LEN_MIN;
        if 4 * needed < self.items.capacity() {
            self.items.shrink_to(2 * needed);
        }
    }

    /// Timers that are armed.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether no timer is armed.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

impl<T> PartialEq for Item<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T> Eq for Item<T> {}

impl<T> PartialOrd for Item<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Item<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.seq).cmp(&(other.at, other.seq))
    }
}
