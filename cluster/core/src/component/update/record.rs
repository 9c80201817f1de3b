//! The stored form of an update: `proto/internal/meridian/record/v1/update.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::EventId;
use proto_messages::meridian::record::v1 as stored;

use super::UpdateInfo;
use crate::record::{RecordError, decode_message, rows};

rows!(8 in updates by String, removed as UpdateId);

fn encode(s: &UpdateInfo) -> Vec<u8> {
    let stored = stored::Update {
        update_id: s.update_id.clone(),
        admitted_event_id: s.admitted_event_id.get(),
        accepted_event_id: s.accepted_event_id.get(),
        completed_event_id: s.completed_event_id.get(),
        completed_batch_first_event_id: s.completed_batch_first_event_id.get(),
        last_transition: s.last_transition,
        nexus_context: s.nexus_context.as_deref().cloned(),
    };
    stored.encode_to_vec()
}

fn decode(data: &[u8]) -> Result<UpdateInfo, RecordError> {
    let s: stored::Update = decode_message("update", data)?;
    Ok(UpdateInfo {
        update_id: s.update_id,
        admitted_event_id: EventId::new(s.admitted_event_id),
        accepted_event_id: EventId::new(s.accepted_event_id),
        completed_event_id: EventId::new(s.completed_event_id),
        completed_batch_first_event_id: EventId::new(s.completed_batch_first_event_id),
        last_transition: s.last_transition,
        nexus_context: s.nexus_context.map(Box::new),
        ..UpdateInfo::default()
    })
}
