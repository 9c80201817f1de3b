//! State of the run that no event tells, as another cluster tells it. That of an activity stands with activities.

use std::collections::BTreeSet;

use proto_ids::{FailoverVersion, RunId, Timestamp};

use crate::{
    BufferedEvents, MutableState, RemoteReceipts,
    component::{
        buffer::BufferLayout, callback::SettledCallbacks, nexus::OperationAttempts, start::BaseRun,
    },
    transition::Delta,
};

/// State of a run that no event records. Callbacks and operations say for which branches of the run they hold; the rest holds for all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NonHistoryState {
    /// Request id of the call that started it; empty when unknown.
    pub create_request_id: String,
    /// Request id of the call that asked to cancel it; empty for none, or unknown.
    pub cancel_request_id: String,
    /// The run that a reset put in its place; empty for none.
    pub reset_run_id: RunId,
    /// What a reset made it of.
    pub base: Option<BaseRun>,
    /// Events of losing branches and runs that it was given: (run, event id, version).
    pub reapplied: BTreeSet<(RunId, i64, i64)>,
    /// Callbacks that need no more attempts.
    pub callbacks: SettledCallbacks,
    /// Nexus operations with calls that have failed.
    pub operations: Vec<OperationAttempts>,
    /// When a repair last replaced the history in the active cluster. The later time wins.
    pub repair_time: Timestamp,
    /// Events that wait for the workflow task in flight to end.
    pub buffered: Option<BufferedEvents>,
    /// How this cluster stores `buffered`. The receiver sets it.
    pub buffer_layout: BufferLayout,
    /// The failover version under which a client asked to delete the run. The higher version wins.
    pub deletion_version: FailoverVersion,
    /// The failover version under which an active cluster kept the deleted run. The higher version wins.
    pub kept_version: FailoverVersion,
    /// The calls of gateways that have changed it.
    pub receipts: RemoteReceipts,
}

impl MutableState {
    /// Takes over state that no event records; what is known here already stays. `None` when nothing
    /// changed.
    pub fn sync_non_history(&mut self, non_history: NonHistoryState) -> Option<Delta> {
        self.checked("state outside history", |ms| {
            ms.take_non_history(non_history)
        })
    }

    fn take_non_history(&mut self, non_history: NonHistoryState) -> Option<Delta> {
        let mut delta = Delta::default();
        let mut changed = false;
        if self.start.request_id.is_empty() && !non_history.create_request_id.is_empty() {
            self.start.0.request_id = non_history.create_request_id;
            delta.start = true;
        }
        if self.start.base.is_none() && non_history.base.is_some() {
            self.start.0.base = non_history.base;
            delta.start = true;
        }
        // Only where the request itself is part of the history.
        if let Some(known) = &mut self.execution_info.0.cancel_request
            && known.is_empty()
            && !non_history.cancel_request_id.is_empty()
        {
            *known = non_history.cancel_request_id;
            changed = true;
        }
        if !non_history.reset_run_id.is_empty()
            && non_history.reset_run_id != self.execution_info.reset_run_id
        {
            self.execution_info.0.reset_run_id = non_history.reset_run_id;
            changed = true;
        }
        if self.execution_info.repair_time < non_history.repair_time {
            self.execution_info.0.repair_time = non_history.repair_time;
            changed = true;
        }
        if self.execution_info.deletion_version < non_history.deletion_version {
            self.execution_info.0.deletion_version = non_history.deletion_version;
            changed = true;
        }
        if self.execution_info.kept_version < non_history.kept_version {
            self.execution_info.0.kept_version = non_history.kept_version;
            changed = true;
        }
        if let Some(buffered) = non_history.buffered {
            changed |= self.take_buffered_events(buffered, non_history.buffer_layout, &mut delta);
        }
        // After the buffered events, which may be their effect.
        changed |= self.take_receipts(non_history.receipts);
        let before = self.execution_info.reapplied.len();
        self.execution_info
            .0
            .reapplied
            .extend(non_history.reapplied);
        changed |= self.execution_info.reapplied.len() != before;
        delta.items.extend(self.take_settled(non_history.callbacks));
        delta
            .items
            .extend(self.take_attempts(non_history.operations));
        changed |= !delta.items.is_empty();
        if !changed && !delta.start {
            return None;
        }
        self.break_transitions(&delta.items);
        Some(delta)
    }

    /// Takes over what belongs to the run whatever its branch, from the state that another branch of it led to.
    pub fn carry_over(&mut self, other: MutableState) {
        let count = other.execution_info.state_transition_count + 1;
        let info = &mut self.execution_info.0;
        info.zombie = other.execution_info.zombie;
        info.state_transition_count = info.state_transition_count.max(count);
        let operations = other.operation_attempts();
        let buffered = other.buffered_events();
        let last_version = other.last_version();
        self.carry_transitions(other.transitions);
        self.start.0.previous_run_id = other.start.0.previous_run_id;
        self.sync_non_history(NonHistoryState {
            operations,
            create_request_id: other.start.0.request_id,
            cancel_request_id: other.execution_info.0.cancel_request.unwrap_or_default(),
            reset_run_id: other.execution_info.0.reset_run_id,
            base: other.start.0.base,
            reapplied: other.execution_info.0.reapplied,
            repair_time: other.execution_info.0.repair_time,
            deletion_version: other.execution_info.0.deletion_version,
            kept_version: other.execution_info.0.kept_version,
            buffered,
            receipts: RemoteReceipts {
                receipts: other.execution_info.0.receipts,
                last_version,
            },
            ..NonHistoryState::default()
        });
    }

    /// Records that the run takes its workflow id from `previous`. `None` when nothing changed.
    pub fn follow(&mut self, previous: &RunId) -> Option<Delta> {
        if self.start.predecessor() == Some(previous) {
            return None;
        }
        self.start.0.previous_run_id = Some(previous.clone());
        Some(Delta {
            start: true,
            ..Delta::default()
        })
    }

    /// Whether the run lost its workflow id to another run: it is a zombie, or a conflict terminated it.
    pub fn is_displaced(&self) -> bool {
        self.execution_info.zombie || self.execution_info.ended_by_conflict
    }

    /// Makes an open run a zombie: another run of its workflow id has its place. False when nothing changed.
    pub fn suppress(&mut self) -> bool {
        self.is_running() && self.set_zombie(true)
    }

    /// Lets a zombie live again, with everything that is pending. False when it was none.
    pub fn revive(&mut self) -> bool {
        self.set_zombie(false)
    }

    fn set_zombie(&mut self, zombie: bool) -> bool {
        let changed = self.checked("a change of place", |ms| {
            let before = std::mem::replace(&mut ms.execution_info.0.zombie, zombie);
            (before != zombie).then(|| ms.break_transitions(&BTreeSet::new()))
        });
        changed.is_some()
    }
}
