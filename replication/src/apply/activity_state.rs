//! Reads the state of an activity from its replication task.

use cluster_core::component::activity::{ActivityInfo, Pause};
use proto_ids::{EventId, Timestamp};
use proto_messages::{temporal::api::common::v1::RetryPolicy, time};
use proto_replication::temporal::server::api::replication::v1::SyncActivityTaskAttributes;

pub(super) fn in_flight(a: &SyncActivityTaskAttributes) -> ActivityInfo {
    let at = |time: Option<&prost_types::Timestamp>| {
        time.map(time::from_proto).unwrap_or(Timestamp::ZERO)
    };
    let is_started = a.started_event_id != 0;
    let changes = a.changes.clone().unwrap_or_default();
    let options = changes.options.unwrap_or_default();
    let lasting = |d: &Option<prost_types::Duration>| time::duration_from_proto(d.as_ref());
    // Temporal's clusters tell at least what concerns retries, or nothing.
    let policy = || RetryPolicy {
        initial_interval: a.retry_initial_interval,
        backoff_coefficient: a.retry_backoff_coefficient,
        maximum_interval: a.retry_maximum_interval,
        maximum_attempts: a.retry_maximum_attempts,
        non_retryable_error_types: Vec::new(),
    };
    let told = a.retry_initial_interval.is_some().then(policy);
    let pause = changes.pause_info.map(Pause::from_replica);
    ActivityInfo {
        version: a.version.into(),
        scheduled_event_id: a.scheduled_event_id.into(),
        attempt: a.attempt.max(1),
        attempt_scheduled_time: at(a.scheduled_time.as_ref()),
        started_event_id: EventId::new(a.started_event_id.max(0)),
        started_time: if is_started {
            at(a.started_time.as_ref())
        } else {
            Timestamp::ZERO
        },
        identity: a.started_identity.clone(),
        last_heartbeat_time: at(a.last_heartbeat_time.as_ref()),
        heartbeat_details: a.details.clone(),
        last_failure: a.last_failure.clone(),
        last_worker_identity: a.last_worker_identity.clone(),
        last_attempt_complete_time: at(a.last_attempt_complete_time.as_ref()),
        stamp: a.stamp,
        changes: changes.count,
        pause: a.paused.then(|| pause.unwrap_or_default()),
        reset: changes.activity_reset,
        reset_heartbeat: changes.reset_heartbeats,
        slot: changes.slot.map(Box::new),
        request_ids: changes.request_ids.map(Box::new),
        last_deployment_version: a.last_deployment_version.clone().map(Box::new),
        task_queue: options.task_queue.unwrap_or_default().name,
        schedule_to_close_timeout: lasting(&options.schedule_to_close_timeout),
        schedule_to_start_timeout: lasting(&options.schedule_to_start_timeout),
        start_to_close_timeout: lasting(&options.start_to_close_timeout),
        heartbeat_timeout: lasting(&options.heartbeat_timeout),
        retry_policy: options.retry_policy.or(told),
        priority: options.priority,
        ..ActivityInfo::default()
    }
}
