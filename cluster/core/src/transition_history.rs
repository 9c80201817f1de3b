//! When each part of a run last changed, and what was removed: the versioned transitions from which another cluster
//! learns what it lacks of the state.
//!
//! Every decision is a transition. Its number is the count of transitions so far and rises over all failover versions,
//! so that the number alone names it; 0 stands for a change that has none. Events that are applied (replay, replication)
//! change state without a transition and break the history: what they touch has no number, and removals before the
//! break are forgotten. The next decision goes on counting.

mod mark;
mod record;
mod replica;

use std::collections::BTreeSet;

use proto_ids::{EventId, FailoverVersion};
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus;
use smallvec::SmallVec;

use crate::item::ItemKey;

/// Most removed items that are remembered of a run.
const TOMBSTONES_MAX: usize = 16;

/// The transitions of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TransitionHistory {
    /// The last transition of each failover version, oldest first.
    last: SmallVec<(FailoverVersion, i64), 1>,
    /// Whether state changed since without a transition.
    is_broken: bool,
    /// The last transition before the latest break.
    break_point: i64,
    parts: Parts,
    /// The transition from which on all removals are remembered.
    tombstones_since: i64,
    /// Removed items and the transitions that removed them, oldest first.
    tombstones: Vec<(i64, ItemKey)>,
}

/// The last changes of the parts of the state that are no items.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Parts {
    execution_state: i64,
    workflow_task: i64,
    visibility: i64,
    signal_request_ids: i64,
}

/// The values by which a change of the execution state and one of the workflow task are seen.
#[derive(Clone, Copy)]
pub(crate) struct TrackedState {
    execution_state: (WorkflowExecutionStatus, bool),
    workflow_task: Option<(EventId, EventId, i32)>,
}

/// The changes of a decision, as far as its transition needs it.
pub(crate) struct Changes<'a> {
    /// The failover version it was made under.
    pub(crate) version: FailoverVersion,
    pub(crate) before: TrackedState,
    pub(crate) items: &'a BTreeSet<ItemKey>,
    /// Whether the visibility record changes.
    pub(crate) visibility: bool,
    /// Whether other clusters may hold copies of the run, which need to learn of removals.
    pub(crate) replicated: bool,
}

impl TransitionHistory {
    pub(crate) fn signal_request_ids_changed(&mut self, transition: i64) {
        self.parts.signal_request_ids = transition;
    }

    /// Puts the latest transition at the end.
    fn extend_to(&mut self, version: FailoverVersion, transition: i64) {
        self.is_broken = false;
        match self.last.last_mut() {
            Some((last, number)) if *last >= version => *number = transition,
            _ => self.last.push((version, transition)),
        }
    }

    fn break_off(&mut self) {
        if let Some((_, last)) = self.last.last()
            && !self.is_broken
        {
            self.is_broken = true;
            self.break_point = *last;
        }
        self.parts = Parts::default();
        self.forget_removals();
    }

    fn forget_removals(&mut self) {
        self.tombstones_since = 0;
        self.tombstones.clear();
    }

    /// Drops the oldest removals beyond the limit, each transition's as a whole.
    fn trim(&mut self) {
        while self.tombstones.len() > TOMBSTONES_MAX {
            let oldest = self.tombstones[0].0;
            self.tombstones.retain(|(at, _)| *at != oldest);
            self.tombstones_since = self.tombstones.first().map_or(0, |(at, _)| *at);
        }
    }
}
