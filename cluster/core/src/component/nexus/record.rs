//! The stored form of a Nexus operation: `proto/internal/meridian/record/v1/nexus_operation.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::{EventId, FailoverVersion, Timestamp};
use proto_messages::meridian::record::v1 as stored;

use super::{Attempts, Cancellation, NexusOperationInfo, replica};
use crate::record::{Marks, RecordError, RowId, Rows, StateMachineKey, decode_message, rows};

rows!(12 in nexus_operations by EventId);

/// Other clusters learn that one was removed by the path of its state machine.
pub(super) const MARKED_ROWS: Rows = Rows {
    marks: Some(Marks {
        mark: |run, id, transition| {
            let operation = EventId::find_mut(&mut run.nexus_operations.0, id);
            operation
                .map(|operation| operation.last_transition = transition)
                .is_some()
        },
        tombstone: |id| {
            EventId::to_wire(id).map(|id| StateMachineKey::StateMachinePath(replica::path(id)))
        },
    }),
    ..ROWS
};

fn encode(s: &NexusOperationInfo) -> Vec<u8> {
    let cancellation = s.cancellation.as_ref().map(|c| stored::NexusCancellation {
        requested_event_id: c.requested_event_id.get(),
        requested_time: c.requested_time.nanos(),
        attempts: Some(c.attempts.clone().into()),
        answered_time: c.answered_time.map(Timestamp::nanos),
        refusal: c.refusal.clone(),
    });
    let stored = stored::NexusOperation {
        version: s.version.get(),
        scheduled_event_id: s.scheduled_event_id.get(),
        scheduled_batch_id: s.scheduled_batch_id.get(),
        endpoint: s.endpoint.clone(),
        endpoint_id: s.endpoint_id.clone(),
        service: s.service.clone(),
        operation: s.operation.clone(),
        request_id: s.request_id.clone(),
        scheduled_time: s.scheduled_time.nanos(),
        schedule_to_close_timeout: s.schedule_to_close_timeout,
        schedule_to_start_timeout: s.schedule_to_start_timeout,
        start_to_close_timeout: s.start_to_close_timeout,
        started_time: s.started_time.map(Timestamp::nanos),
        operation_token: s.operation_token.clone(),
        start: Some(s.start.clone().into()),
        cancellation,
        last_transition: s.last_transition,
    };
    stored.encode_to_vec()
}

fn decode(data: &[u8]) -> Result<NexusOperationInfo, RecordError> {
    let s: stored::NexusOperation = decode_message("Nexus operation", data)?;
    let cancellation = s.cancellation.map(|c| Cancellation {
        requested_event_id: EventId::new(c.requested_event_id),
        requested_time: Timestamp::from_nanos(c.requested_time),
        attempts: c.attempts.unwrap_or_default().into(),
        answered_time: c.answered_time.map(Timestamp::from_nanos),
        refusal: c.refusal,
    });
    Ok(NexusOperationInfo {
        version: FailoverVersion::new(s.version),
        scheduled_event_id: EventId::new(s.scheduled_event_id),
        scheduled_batch_id: EventId::new(s.scheduled_batch_id),
        endpoint: s.endpoint,
        endpoint_id: s.endpoint_id,
        service: s.service,
        operation: s.operation,
        request_id: s.request_id,
        scheduled_time: Timestamp::from_nanos(s.scheduled_time),
        schedule_to_close_timeout: s.schedule_to_close_timeout,
        schedule_to_start_timeout: s.schedule_to_start_timeout,
        start_to_close_timeout: s.start_to_close_timeout,
        started_time: s.started_time.map(Timestamp::from_nanos),
        operation_token: s.operation_token,
        start: s.start.unwrap_or_default().into(),
        cancellation,
        last_transition: s.last_transition,
        ..NexusOperationInfo::default()
    })
}

impl From<Attempts> for stored::NexusAttempts {
    fn from(s: Attempts) -> Self {
        Self {
            failures: s.failures,
            last: s.last.nanos(),
            last_failure: s.last_failure,
            next: s.next.nanos(),
            round: s.round,
        }
    }
}

impl From<stored::NexusAttempts> for Attempts {
    fn from(s: stored::NexusAttempts) -> Self {
        Self {
            failures: s.failures,
            last: Timestamp::from_nanos(s.last),
            last_failure: s.last_failure,
            next: Timestamp::from_nanos(s.next),
            round: s.round,
        }
    }
}
