//! Updates as other clusters and tools see them.

use proto_ids::EventId;
use proto_messages::temporal::server::api::persistence::v1::{
    self as wire, update_admission_info::HistoryPointer, update_info::Value,
};

use super::UpdateInfo;
use crate::MutableState;

pub(super) fn replicate(ms: &MutableState, to: &mut wire::WorkflowMutableState) {
    let infos = ms.updates.iter().map(|(id, update)| {
        let info = wire::UpdateInfo {
            value: Some(value(update)),
            last_update_versioned_transition: ms.transitions.versioned(update.last_transition),
            nexus_serialization_context: update.nexus_context.as_deref().cloned(),
        };
        (id.clone(), info)
    });
    let info = to.execution_info.get_or_insert_default();
    info.update_infos = infos.collect();
}

/// The stage that the update has reached.
fn value(update: &UpdateInfo) -> Value {
    let none = EventId::default();
    if update.completed_event_id != none {
        return Value::Completion(wire::UpdateCompletionInfo {
            event_id: update.completed_event_id.get(),
            event_batch_id: update.completed_batch_first_event_id.get(),
        });
    }
    if update.accepted_event_id != none {
        return Value::Acceptance(wire::UpdateAcceptanceInfo {
            event_id: update.accepted_event_id.get(),
        });
    }
    let pointer = HistoryPointer {
        event_id: update.admitted_event_id.get(),
        event_batch_id: 0,
    };
    Value::Admission(wire::UpdateAdmissionInfo {
        location: Some(wire::update_admission_info::Location::HistoryPointer(
            pointer,
        )),
    })
}
