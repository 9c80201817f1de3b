//! A run's state for a cluster that takes it over as it is, instead of deriving it from events. It is what tools see
//! ([`MutableState::to_replica`]), and whatever else a Temporal Server needs in order to go on from there.

use proto_ids::Timestamp;
use proto_messages::temporal::server::api::{
    enums::v1::WorkflowExecutionState as StateName,
    persistence::v1::{RequestIdInfo, VersionedTransition, WorkflowMutableState},
};

use crate::{MutableState, view::at};

/// The started event of an attempt that runs without one being written yet, as Temporal numbers it.
pub const TRANSIENT_EVENT: i64 = -124;

/// Why a run's state cannot be handed over. Its events always can.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSnapshot {
    /// Events have had their effect and have no place in history yet.
    Buffered,
    /// Its last change was no transition of this cluster, a part of it has no place in Temporal's message, or a part of that is not kept here.
    EventsOnly,
}

impl MutableState {
    /// The last transition and the state that it led to, without the branches of the history.
    pub fn to_snapshot(&self) -> Result<(VersionedTransition, WorkflowMutableState), NoSnapshot> {
        let fits = self.has_worker()
            && !self.execution_info.has_foreign_state
            && self.callbacks.values().all(|c| c.update_id.is_empty());
        let latest = self
            .transitions
            .latest()
            .filter(|_| fits)
            .ok_or(NoSnapshot::EventsOnly)?;
        if !self.buffered.is_empty() {
            return Err(NoSnapshot::Buffered);
        }
        let mut to = self.to_replica();
        to.chasm_nodes = self.callback_nodes(latest);
        self.add_activity_attempts(&mut to);
        let info = to.execution_info.get_or_insert_default();
        info.workflow_run_expiration_time = self.run_deadline().and_then(|(end, _)| at(end));
        info.update_count = self.updates.len() as i64;
        info.sticky_task_queue.clear();
        info.sticky_schedule_to_start_timeout = None;
        info.workflow_task_type = i32::from(self.stored_workflow_task().is_some());
        info.workflow_task_attempt = info.workflow_task_attempt.max(1);
        info.workflow_task_attempts_since_last_success =
            self.execution_info.workflow_task_problems.attempts as i32;
        self.complete_execution_state(&mut to);
        for last_change in last_changes(&mut to) {
            *last_change = last_change.or(self.transitions.after_break());
        }
        Ok((latest, to))
    }

    /// Adds the activities' change counts and request ids to a replica, and the started attempts
    /// that no event records.
    pub fn add_activity_attempts(&self, to: &mut WorkflowMutableState) {
        for (id, activity) in self.activities.iter() {
            let info = to.activity_infos.entry(id.get()).or_default();
            info.changes = activity.changes;
            info.request_ids = activity.request_ids.as_deref().cloned();
            if activity.is_started() && info.started_event_id == 0 {
                info.started_event_id = TRANSIENT_EVENT;
            }
        }
    }

    fn complete_execution_state(&self, to: &mut WorkflowMutableState) {
        let state = to.execution_state.get_or_insert_default();
        if state.state() == StateName::Created && self.execution_info.first_workflow_task_scheduled
        {
            state.set_state(StateName::Running);
        }
        let described = self.describe(Timestamp::ZERO).workflow_extended_info;
        let requests = described.unwrap_or_default().request_id_infos.into_iter();
        let requests = requests.map(|(id, of)| {
            (
                id,
                RequestIdInfo {
                    event_type: of.event_type,
                    event_id: of.event_id,
                },
            )
        });
        state.request_ids = requests.collect();
    }
}

/// For each part of a state, the transition that changed it last.
fn last_changes(of: &mut WorkflowMutableState) -> Vec<&mut Option<VersionedTransition>> {
    let info = of.execution_info.get_or_insert_default();
    let mut all = vec![
        &mut of
            .execution_state
            .get_or_insert_default()
            .last_update_versioned_transition,
        &mut info.workflow_task_last_update_versioned_transition,
        &mut info.visibility_last_update_versioned_transition,
        &mut info.signal_request_ids_last_update_versioned_transition,
    ];
    macro_rules! items {
        ($($items:expr),*) => { $(all.extend($items.values_mut().map(|item| &mut item.last_update_versioned_transition));)* };
    }
    items!(
        of.activity_infos,
        of.timer_infos,
        of.child_execution_infos,
        of.request_cancel_infos,
        of.signal_infos,
        info.update_infos
    );
    all
}
