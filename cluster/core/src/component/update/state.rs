//! The state of an update that history tells of.

use proto_ids::EventId;
use proto_messages::temporal::api::nexus::v1::PropagatedSerializationContext;

use crate::component::items::items;

/// An update that was accepted, or admitted by an event.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UpdateInfo {
    /// Its id, which the caller chose.
    pub update_id: String,
    /// The event that brought it along from another branch or run; 0 for none.
    pub admitted_event_id: EventId,
    /// The event that accepted it; 0 while the worker has not.
    pub accepted_event_id: EventId,
    /// The event with its outcome; 0 while there is none.
    pub completed_event_id: EventId,
    /// That event's batch begins here (to read it back).
    pub completed_batch_first_event_id: EventId,
    /// The number of the transition that last changed it; 0 when it has none.
    pub last_transition: i64,
    /// The Nexus operation that sent it. SDKs choose the codec of its outcome by it.
    pub nexus_context: Option<Box<PropagatedSerializationContext>>,
}

impl UpdateInfo {
    /// Whether it has no outcome yet.
    pub fn is_pending(&self) -> bool {
        self.completed_event_id == EventId::default()
    }
}

items! {
    /// Updates that history tells of, by update id.
    Updates: String => UpdateInfo, by |update| update.update_id.clone()
}
