//! How far an update has come, for those who wait for it.

use proto_ids::{EventId, RunId};
use proto_messages::temporal::api::nexus::v1::PropagatedSerializationContext;

use super::UpdateInfo;
use crate::MutableState;

/// How far an update has come, as its run knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateStage {
    /// The run does not know it: it never came, it was refused, or it was lost with the memory that held it.
    Unknown,
    /// The worker has not answered.
    Admitted,
    /// The worker accepted it and works on it.
    Accepted,
    /// The worker accepted it, and the run closed before it was completed.
    Abandoned,
    /// It has an outcome, in this event.
    Completed {
        /// The event.
        event_id: EventId,
        /// The first event of its batch.
        batch_first_event_id: EventId,
    },
    /// The run is closed and does not know it.
    Closed {
        /// The run that goes on instead; empty for none.
        new_run_id: RunId,
    },
}

impl MutableState {
    /// Whether the worker has seen the event that admitted an update and did not accept it. A refusal has no event.
    pub(super) fn refused_update(&self, update: &UpdateInfo) -> bool {
        update.accepted_event_id == EventId::default()
            // One that waits in the buffer has no event id yet.
            && update.admitted_event_id > EventId::default()
            && update.admitted_event_id < self.execution_info.last_completed_started_event_id
    }

    /// Returns the Nexus serialization context of the request that admitted an update.
    pub fn update_nexus_context(&self, update_id: &str) -> Option<&PropagatedSerializationContext> {
        match self.updates_in_flight.find(update_id) {
            Some(update) => update
                .request
                .propagated_nexus_serialization_context
                .as_ref(),
            None => self.updates.get(update_id)?.nexus_context.as_deref(),
        }
    }

    /// How far an update has come.
    pub fn update_stage(&self, update_id: &str) -> UpdateStage {
        let known = self.updates.get(update_id);
        let known = known.filter(|u| !self.refused_update(u));
        if let Some(update) = known.filter(|u| !u.is_pending()) {
            return UpdateStage::Completed {
                event_id: update.completed_event_id,
                batch_first_event_id: update.completed_batch_first_event_id,
            };
        }
        let accepted = known.is_some_and(|u| u.accepted_event_id != EventId::default());
        match (self.is_running(), accepted) {
            (true, true) => UpdateStage::Accepted,
            (false, true) => UpdateStage::Abandoned,
            (true, false)
                if known.is_some() || self.updates_in_flight.find(update_id).is_some() =>
            {
                UpdateStage::Admitted
            }
            (true, false) => UpdateStage::Unknown,
            (false, false) => UpdateStage::Closed {
                new_run_id: self.execution_info.new_run_id.clone(),
            },
        }
    }
}
