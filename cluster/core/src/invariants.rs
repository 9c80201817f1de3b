//! The rules that always hold of a run between two decisions, and that whatever was refused or had nothing to do left no
//! trace. Debug builds look at both ends of each path: requests, starts, resets, state taken over from other clusters;
//! a batch is looked at in every build. A broken rule shows where it broke then, not in what was built on it.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::{MutableState, component, transition::Delta};

/// Runs up to this event are compared before and after each change that did nothing.
const MARKED_ALWAYS: i64 = 16;

/// Longer ones at every event id that this divides.
const MARKED_EVERY: i64 = 8;

impl MutableState {
    /// The first rule that does not hold, in words; `None` for a run that is as it should be.
    pub fn broken_invariant(&self) -> Option<&'static str> {
        self.broken_after(None)
    }

    /// The same for a run whose rules held before the `change`. `None` checks everything.
    pub(crate) fn broken_after(&self, change: Option<&Delta>) -> Option<&'static str> {
        if self.versions.histories.is_empty() {
            return Some("a run has a history");
        }
        let last = self.versions.current().last();
        if last.is_some_and(|last| last.event_id.next() != self.execution_info.next_event_id) {
            return Some("the current branch ends with the last event");
        }
        component::all()
            .iter()
            .find_map(|component| match component.broken_by.zip(change) {
                Some((broken_by, change)) => broken_by(self, change),
                None => (component.broken)(self),
            })
    }

    /// Panics in debug builds when a rule does not hold.
    pub(crate) fn assert_invariants(&self, when: &str) {
        debug_assert!(
            self.broken_invariant().is_none(),
            "{when}, {} is not as it should be: {}",
            self.key,
            self.broken_invariant().unwrap_or_default(),
        );
    }

    /// Carries out a change that may find nothing to do. Debug builds look at both ends: the rules hold, and a change that
    /// did nothing left no trace.
    pub(crate) fn checked<T>(
        &mut self,
        what: &str,
        change: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        self.assert_invariants(what);
        let mark = self.mark();
        let changed = change(self);
        match changed {
            Some(_) => self.assert_invariants(what),
            None => self.assert_unchanged(mark, what),
        }
        changed
    }

    /// A digest of the whole state, to tell whether anything changed. It holds within one process only.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.encode_execution_info().hash(&mut hasher);
        self.encode_start().hash(&mut hasher);
        let all = Delta {
            replaced: true,
            ..Delta::default()
        };
        for row in self.encode_items(&all) {
            (row.kind, row.id, row.value).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// The digest where debug builds will want to compare it, else nothing. It costs as much as the state is large: it is
    /// taken of every short run, and of each longer one now and then.
    pub(crate) fn mark(&self) -> Option<u64> {
        let next = self.execution_info.next_event_id.get();
        let is_wanted = next <= MARKED_ALWAYS || next % MARKED_EVERY == 0;
        (cfg!(debug_assertions) && is_wanted).then(|| self.digest())
    }

    /// Panics in debug builds when the state is not the one that was marked.
    pub(crate) fn assert_unchanged(&self, mark: Option<u64>, by: &str) {
        debug_assert!(
            mark.is_none_or(|before| before == self.digest()),
            "{by} left a trace in {}",
            self.key,
        );
    }
}
