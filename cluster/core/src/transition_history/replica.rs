//! The transitions as other clusters and tools see them.

use proto_ids::FailoverVersion;
use proto_messages::temporal::server::api::persistence::v1::{
    StateMachineTombstone, StateMachineTombstoneBatch, VersionedTransition, WorkflowMutableState,
};

use super::TransitionHistory;
use crate::component;

impl TransitionHistory {
    /// A transition with its failover version; `None` for a change that has no number.
    pub(crate) fn versioned(&self, transition: i64) -> Option<VersionedTransition> {
        let mut last = self.last.iter();
        let found = last.find(|(_, last)| (1..=*last).contains(&transition));
        found.map(|(version, _)| to_wire(*version, transition))
    }

    /// The last transition; `None` when the state has changed since.
    pub(crate) fn latest(&self) -> Option<VersionedTransition> {
        let last = self.last.last().filter(|_| !self.is_broken);
        last.map(|(version, last)| to_wire(*version, *last))
    }

    /// The last transition of a version, whatever has changed since.
    pub(crate) fn last_of(&self, version: FailoverVersion) -> Option<VersionedTransition> {
        let last = self.last.iter().find(|(of, _)| *of == version);
        last.map(|(version, last)| to_wire(*version, *last))
    }

    /// The transition that stands for changes without a number: later than all that came before them.
    pub(crate) fn after_break(&self) -> Option<VersionedTransition> {
        self.versioned(self.break_point + 1)
    }

    pub(crate) fn replicate(&self, to: &mut WorkflowMutableState) {
        let history = self.last.iter();
        let history = history.map(|(version, last)| to_wire(*version, *last));
        let info = to.execution_info.get_or_insert_default();
        match self.is_broken {
            true => info.previous_transition_history = history.collect(),
            false => info.transition_history = history.collect(),
        }
        info.last_transition_history_break_point = self.versioned(self.break_point);
        info.workflow_task_last_update_versioned_transition =
            self.versioned(self.parts.workflow_task);
        info.visibility_last_update_versioned_transition = self.versioned(self.parts.visibility);
        info.signal_request_ids_last_update_versioned_transition =
            self.versioned(self.parts.signal_request_ids);
        info.sub_state_machine_tombstone_batches = self.tombstone_batches();
        let state = to.execution_state.get_or_insert_default();
        state.last_update_versioned_transition = self.versioned(self.parts.execution_state);
    }

    /// The removals of each transition that removed something. The first batch stands for the transition from which on
    /// none is missing, even if that one removed nothing.
    fn tombstone_batches(&self) -> Vec<StateMachineTombstoneBatch> {
        let batch = |transition| StateMachineTombstoneBatch {
            versioned_transition: self.versioned(transition),
            state_machine_tombstones: Vec::new(),
        };
        let mut at = self.tombstones_since;
        let mut batches = Vec::new();
        if at != 0 {
            batches.push(batch(at));
        }
        for (transition, key) in &self.tombstones {
            let marks = component::of_rows(key.kind).and_then(|rows| rows.marks.as_ref());
            let Some(key) = marks.and_then(|marks| (marks.tombstone)(&key.id)) else {
                continue;
            };
            if *transition != at {
                at = *transition;
                batches.push(batch(at));
            }
            let tombstone = StateMachineTombstone {
                state_machine_key: Some(key),
            };
            if let Some(batch) = batches.last_mut() {
                batch.state_machine_tombstones.push(tombstone);
            }
        }
        batches
    }
}

fn to_wire(version: FailoverVersion, transition: i64) -> VersionedTransition {
    VersionedTransition {
        namespace_failover_version: version.get(),
        transition_count: transition,
    }
}
