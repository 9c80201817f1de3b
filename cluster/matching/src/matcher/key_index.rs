//! Finds the first task whose fairness key is within its rate and its concurrency limit, without passing the other tasks.
//!
//! Each key that has tasks is *ready*, *delayed* by its rate, or *full*. A ready key is checked when
//! it is first, because the other versions of the task queue use the same rates and slots.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use proto_ids::{Timestamp, maps::HashMap};

use super::{IsKeyFull, Place};
use crate::fairness::{KeyRates, Terms};

/// What the rates of the keys allow.
pub(super) enum Next {
    Task(Place),
    WaitUntil(Timestamp),
    Never,
}

/// The waiting tasks by fairness key.
#[derive(Debug, Default)]
pub(super) struct KeyIndex {
    /// The generation of the limits from which the delays were computed.
    pub(super) generation: u64,
    key_of: BTreeMap<Place, Arc<str>>,
    keys: HashMap<Arc<str>, KeyTasks>,
    /// The first task of each ready key.
    ready: BTreeSet<Place>,
    delayed: BTreeSet<(Timestamp, Arc<str>)>,
}

#[derive(Debug, Default)]
struct KeyTasks {
    places: BTreeSet<Place>,
    state: KeyState,
}

#[derive(Clone, Copy, Debug, Default)]
enum KeyState {
    #[default]
    Ready,
    DelayedUntil(Timestamp),
    /// Until [`KeyIndex::wake`].
    Full,
}

impl KeyIndex {
    /// Returns the index in `cached`, which is rebuilt if it is missing or the rates have changed.
    pub(super) fn current<'a, T>(
        cached: &'a mut Option<Box<Self>>,
        rates: &KeyRates,
        tasks: &BTreeMap<Place, T>,
        terms: impl Fn(&T) -> Terms<'_>,
    ) -> &'a mut Self {
        let generation = rates.generation();
        cached.take_if(|index| index.generation != generation);
        cached.get_or_insert_with(|| {
            let mut index = Box::new(Self {
                generation,
                ..Self::default()
            });
            for (place, task) in tasks {
                index.insert(*place, terms(task));
            }
            index
        })
    }

    pub(super) fn insert(&mut self, place: Place, terms: Terms<'_>) {
        if let Terms::Limited { key, .. } = terms {
            let key = Arc::<str>::from(key);
            self.key_of.insert(place, key.clone());
            self.update(key, |tasks| {
                tasks.places.insert(place);
            });
        }
    }

    pub(super) fn remove(&mut self, place: Place) {
        if let Some(key) = self.key_of.remove(&place) {
            self.update(key, |tasks| {
                tasks.places.remove(&place);
            });
        }
    }

    /// Makes a key ready.
    pub(super) fn wake(&mut self, key: Arc<str>) {
        self.update(key, |tasks| tasks.state = KeyState::Ready);
    }

    pub(super) fn next(
        &mut self,
        rates: &KeyRates,
        is_full: Option<IsKeyFull<'_>>,
        now: Timestamp,
    ) -> Next {
        while let Some((_, key)) = self.delayed.first().filter(|(until, _)| *until <= now) {
            self.wake(key.clone());
        }
        while let Some(&place) = self.ready.first() {
            let key = self.key_of[&place].clone();
            if is_full.is_some_and(|is_full| is_full(&key)) {
                self.update(key, |tasks| tasks.state = KeyState::Full);
                continue;
            }
            match rates.next(&key) {
                Some(due) if due <= now => return Next::Task(place),
                Some(due) => self.update(key, |tasks| tasks.state = KeyState::DelayedUntil(due)),
                // A rate of zero stops all keys.
                None => return Next::Never,
            }
        }
        self.delayed
            .first()
            .map_or(Next::Never, |(until, _)| Next::WaitUntil(*until))
    }

    /// Changes a key, and keeps its entry in `ready` or `delayed` consistent.
    fn update(&mut self, key: Arc<str>, change: impl FnOnce(&mut KeyTasks)) {
        let mut tasks = self.keys.remove(&key).unwrap_or_default();
        if let KeyState::DelayedUntil(until) = tasks.state {
            self.delayed.remove(&(until, key.clone()));
        } else if let Some(first) = tasks.places.first() {
            self.ready.remove(first);
        }
        change(&mut tasks);
        let Some(first) = tasks.places.first() else {
            return;
        };
        match tasks.state {
            KeyState::Ready => _ = self.ready.insert(*first),
            KeyState::DelayedUntil(until) => _ = self.delayed.insert((until, key.clone())),
            KeyState::Full => {}
        }
        self.keys.insert(key, tasks);
    }
}
