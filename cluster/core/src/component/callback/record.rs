//! The stored form of a callback: `proto/internal/meridian/record/v1/callback.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::Timestamp;
use proto_messages::{meridian::record::v1 as stored, temporal::api::enums::v1::CallbackState};

use super::CallbackInfo;
use crate::record::{RecordError, decode_message, rows};

rows!(11 in callbacks by String);

fn encode(s: &CallbackInfo) -> Vec<u8> {
    let stored = stored::Callback {
        id: s.id.clone(),
        request_id: s.request_id.clone(),
        update_id: s.update_id.clone(),
        callback: Some(s.callback.clone()),
        registered: s.registered.nanos(),
        state: s.state.into(),
        ended_by_reset: s.ended_by_reset,
        attempt: s.attempt,
        last_attempt: s.last_attempt.nanos(),
        last_failure: s.last_failure.clone(),
        next_attempt: s.next_attempt.nanos(),
    };
    stored.encode_to_vec()
}

fn decode(data: &[u8]) -> Result<CallbackInfo, RecordError> {
    let s: stored::Callback = decode_message("callback", data)?;
    Ok(CallbackInfo {
        id: s.id,
        request_id: s.request_id,
        update_id: s.update_id,
        callback: s.callback.unwrap_or_default(),
        registered: Timestamp::from_nanos(s.registered),
        state: CallbackState::try_from(s.state)
            .map_err(|_| RecordError::Unknown("state of a callback", s.state.to_string()))?,
        ended_by_reset: s.ended_by_reset,
        attempt: s.attempt,
        last_attempt: Timestamp::from_nanos(s.last_attempt),
        last_failure: s.last_failure,
        next_attempt: Timestamp::from_nanos(s.next_attempt),
        ..CallbackInfo::default()
    })
}
