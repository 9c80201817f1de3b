//! Counting decisions as transitions, and marking what each changed.

use std::collections::BTreeSet;

use proto_ids::EventId;

use super::{Changes, TrackedState, TransitionHistory};
use crate::{MutableState, component, item::ItemKey};

impl MutableState {
    /// The values by which [`Self::end_transition`] sees what changed.
    pub(crate) fn tracked_state(&self) -> TrackedState {
        let info = &self.execution_info;
        let is_new = info.last_completed_started_event_id == EventId::default();
        let task = self.stored_workflow_task();
        TrackedState {
            execution_state: (info.status, is_new),
            workflow_task: task.map(|t| (t.scheduled_event_id, t.started_event_id, t.attempt)),
        }
    }

    /// Counts a decision as a transition, and marks whatever it changed.
    pub(crate) fn end_transition(&mut self, changes: &Changes<'_>) {
        self.execution_info.0.state_transition_count += 1;
        let number = self.execution_info.state_transition_count;
        let now = self.tracked_state();
        let history = &mut self.transitions;
        history.extend_to(changes.version, number);
        if now.execution_state != changes.before.execution_state {
            history.parts.execution_state = number;
        }
        if now.workflow_task != changes.before.workflow_task {
            history.parts.workflow_task = number;
        }
        if changes.visibility {
            history.parts.visibility = number;
        }
        if !changes.replicated {
            history.forget_removals();
        } else if history.tombstones_since == 0 {
            history.tombstones_since = number;
        }
        for key in changes.items {
            if !self.mark_item(key, number) && changes.replicated {
                self.transitions.tombstones.push((number, key.clone()));
            }
        }
        self.transitions.trim();
    }

    /// Takes note of a change that no decision of this cluster made.
    pub(crate) fn break_transitions(&mut self, items: &BTreeSet<ItemKey>) {
        self.transitions.break_off();
        for key in items {
            self.mark_item(key, 0);
        }
    }

    /// Goes on with the transitions of the state that this one takes the place of.
    pub(crate) fn carry_transitions(&mut self, from: TransitionHistory) {
        self.transitions = from;
        self.transitions.break_off();
    }

    /// Marks an item with the transition that changed it. False when it was removed.
    fn mark_item(&mut self, key: &ItemKey, transition: i64) -> bool {
        let marks = component::of_rows(key.kind).and_then(|rows| rows.marks.as_ref());
        marks.is_none_or(|marks| (marks.mark)(self, &key.id, transition))
    }
}
