//! The stored form of an activity: `proto/internal/meridian/record/v1/activity.proto`.

// State may gain a field before its record does; a test names every field and fails to compile then.
#![allow(clippy::needless_update)]

use prost::Message;
use proto_ids::{EventId, FailoverVersion, Timestamp};
use proto_messages::meridian::record::v1 as stored;

use super::{ActivityInfo, Armed, Pause};
use crate::record::{RecordError, decode_message, nanos, read_nanos, rows};

rows!(1 in activities by EventId, removed as ActivityScheduledEventId);

fn encode(s: &ActivityInfo) -> Vec<u8> {
    to_record(s).encode_to_vec()
}

fn to_record(s: &ActivityInfo) -> stored::Activity {
    stored::Activity {
        version: s.version.get(),
        scheduled_event_id: s.scheduled_event_id.get(),
        scheduled_batch_id: s.scheduled_batch_id.get(),
        activity_id: s.activity_id.clone(),
        activity_type: Some(s.activity_type.clone()),
        task_queue: s.task_queue.clone(),
        input: s.input.clone(),
        header: s.header.clone(),
        payloads_in_history: s.payloads_in_history,
        scheduled_time: s.scheduled_time.nanos(),
        attempt_scheduled_time: s.attempt_scheduled_time.nanos(),
        started_event_id: s.started_event_id.get(),
        started_time: s.started_time.nanos(),
        request_id: s.request_id.clone(),
        identity: s.identity.clone(),
        attempt: s.attempt,
        schedule_to_close_timeout: nanos(s.schedule_to_close_timeout),
        schedule_to_start_timeout: nanos(s.schedule_to_start_timeout),
        start_to_close_timeout: nanos(s.start_to_close_timeout),
        heartbeat_timeout: nanos(s.heartbeat_timeout),
        last_heartbeat_time: s.last_heartbeat_time.nanos(),
        heartbeat_details: s.heartbeat_details.clone(),
        retry_policy: s.retry_policy.clone(),
        retry_expiration: s.retry_expiration.nanos(),
        last_failure: s.last_failure.clone(),
        last_worker_identity: s.last_worker_identity.clone(),
        last_attempt_complete_time: s.last_attempt_complete_time.nanos(),
        cancel_requested_event_id: s.cancel_requested_event_id.get(),
        eager: s.eager,
        priority: s.priority.clone(),
        user_metadata: s.user_metadata.clone(),
        armed: Some(armed(&s.armed)),
        last_transition: s.last_transition,
        stamp: s.stamp,
        changes: s.changes,
        pause: s.pause.as_ref().map(pause),
        reset: s.reset,
        reset_heartbeat: s.reset_heartbeat,
        original_options: s.original_options.as_deref().cloned(),
        request_ids: s.request_ids.as_deref().cloned(),
        slot: s.slot.as_deref().cloned(),
        last_deployment_version: s.last_deployment_version.as_deref().cloned(),
    }
}

fn decode(data: &[u8]) -> Result<ActivityInfo, RecordError> {
    let s: stored::Activity = decode_message("activity", data)?;
    Ok(ActivityInfo {
        version: FailoverVersion::new(s.version),
        scheduled_event_id: EventId::new(s.scheduled_event_id),
        scheduled_batch_id: EventId::new(s.scheduled_batch_id),
        activity_id: s.activity_id,
        activity_type: s.activity_type.unwrap_or_default(),
        task_queue: s.task_queue,
        input: s.input,
        header: s.header,
        payloads_in_history: s.payloads_in_history,
        scheduled_time: Timestamp::from_nanos(s.scheduled_time),
        attempt_scheduled_time: Timestamp::from_nanos(s.attempt_scheduled_time),
        started_event_id: EventId::new(s.started_event_id),
        started_time: Timestamp::from_nanos(s.started_time),
        request_id: s.request_id,
        identity: s.identity,
        attempt: s.attempt,
        schedule_to_close_timeout: read_nanos(s.schedule_to_close_timeout),
        schedule_to_start_timeout: read_nanos(s.schedule_to_start_timeout),
        start_to_close_timeout: read_nanos(s.start_to_close_timeout),
        heartbeat_timeout: read_nanos(s.heartbeat_timeout),
        last_heartbeat_time: Timestamp::from_nanos(s.last_heartbeat_time),
        heartbeat_details: s.heartbeat_details,
        retry_policy: s.retry_policy,
        retry_expiration: Timestamp::from_nanos(s.retry_expiration),
        last_failure: s.last_failure,
        last_worker_identity: s.last_worker_identity,
        last_attempt_complete_time: Timestamp::from_nanos(s.last_attempt_complete_time),
        cancel_requested_event_id: EventId::new(s.cancel_requested_event_id),
        eager: s.eager,
        priority: s.priority,
        user_metadata: s.user_metadata,
        armed: read_armed(s.armed),
        last_transition: s.last_transition,
        stamp: s.stamp,
        changes: s.changes,
        pause: s.pause.map(read_pause),
        reset: s.reset,
        reset_heartbeat: s.reset_heartbeat,
        original_options: s.original_options.map(Box::new),
        request_ids: s.request_ids.map(Box::new),
        slot: s.slot.map(Box::new),
        last_deployment_version: s.last_deployment_version.map(Box::new),
        ..ActivityInfo::default()
    })
}

pub(crate) fn pause(s: &Pause) -> stored::Pause {
    stored::Pause {
        time: s.time.nanos(),
        identity: s.identity.clone(),
        reason: s.reason.clone(),
        rule_id: s.rule_id.clone(),
        request_id: s.request_id.clone(),
    }
}

pub(crate) fn read_pause(s: stored::Pause) -> Pause {
    Pause {
        time: Timestamp::from_nanos(s.time),
        identity: s.identity,
        reason: s.reason,
        rule_id: s.rule_id,
        request_id: s.request_id,
        ..Pause::default()
    }
}

fn armed(s: &Armed) -> stored::ArmedTimeouts {
    stored::ArmedTimeouts {
        schedule_to_start: s.schedule_to_start,
        schedule_to_close: s.schedule_to_close,
        start_to_close: s.start_to_close,
        heartbeat: s.heartbeat,
        heartbeat_at: s.heartbeat_at.nanos(),
    }
}

fn read_armed(s: Option<stored::ArmedTimeouts>) -> Armed {
    let s = s.unwrap_or_default();
    Armed {
        schedule_to_start: s.schedule_to_start,
        schedule_to_close: s.schedule_to_close,
        start_to_close: s.start_to_close,
        heartbeat: s.heartbeat,
        heartbeat_at: Timestamp::from_nanos(s.heartbeat_at),
        ..Armed::default()
    }
}
