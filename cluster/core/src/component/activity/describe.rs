//! Pending activities as DescribeWorkflowExecution shows them.

use std::collections::BTreeSet;

use cluster_deployments::version;
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::PendingActivityState,
        workflow::v1::{
            self as view,
            pending_activity_info::{PauseInfo, pause_info},
        },
        workflowservice::v1::DescribeWorkflowExecutionResponse,
    },
    time::duration_to_proto,
};

use super::{ActivityInfo, Pause};
use crate::{MutableState, view::at as time};

pub(super) fn describe(
    ms: &MutableState,
    now: Timestamp,
    to: &mut DescribeWorkflowExecutionResponse,
) {
    // No event ends an activity that the closing workflow task canceled before it started.
    let is_canceled = |a: &ActivityInfo| {
        !ms.is_running() && !a.is_started() && a.cancel_requested_event_id.get() > 0
    };
    let pending = ms.activities.values().filter(|a| !is_canceled(a));
    to.pending_activities = pending.map(|a| activity(a, now)).collect();
}

#[expect(deprecated, reason = "older clients read the version as a string")]
fn activity(a: &ActivityInfo, now: Timestamp) -> view::PendingActivityInfo {
    let worker = a.last_deployment_version.as_deref();
    let state = activity_state(a);
    let backing_off = state == PendingActivityState::Scheduled && a.attempt_scheduled_time > now;
    let interval = a.attempt_scheduled_time.since(a.last_attempt_complete_time);
    view::PendingActivityInfo {
        activity_id: a.activity_id.clone(),
        activity_type: Some(a.activity_type.clone()),
        state: state as i32,
        heartbeat_details: a.heartbeat_details.clone(),
        last_heartbeat_time: time(a.last_heartbeat_time),
        last_started_time: time(a.started_time),
        attempt: a.counted_attempt(),
        maximum_attempts: a.retry_policy.as_ref().map_or(0, |p| p.maximum_attempts),
        scheduled_time: time(a.attempt_scheduled_time),
        expiration_time: time(a.retry_expiration),
        last_failure: a.last_failure.clone(),
        last_worker_identity: last_worker(a).to_owned(),
        current_retry_interval: (backing_off && !a.last_attempt_complete_time.is_zero())
            .then(|| duration_to_proto(interval)),
        last_attempt_complete_time: time(a.last_attempt_complete_time),
        next_attempt_schedule_time: if backing_off {
            time(a.attempt_scheduled_time)
        } else {
            None
        },
        priority: a.priority.clone(),
        paused: a.pause.is_some(),
        pause_info: a.pause.as_ref().map(shown),
        activity_options: Some(a.options()),
        last_deployment_version: worker.cloned(),
        last_worker_deployment_version: worker
            .map(|worker| version::legacy_id(Some(worker)))
            .unwrap_or_default(),
        ..Default::default()
    }
}

/// Where a pending activity stands.
pub(crate) fn activity_state(a: &ActivityInfo) -> PendingActivityState {
    if a.cancel_requested_event_id.get() > 0 {
        return PendingActivityState::CancelRequested;
    }
    match (a.is_started(), a.pause.is_some()) {
        (false, false) => PendingActivityState::Scheduled,
        (false, true) => PendingActivityState::Paused,
        (true, false) => PendingActivityState::Started,
        (true, true) => PendingActivityState::PauseRequested,
    }
}

fn shown(pause: &Pause) -> PauseInfo {
    let Pause {
        identity,
        reason,
        rule_id,
        ..
    } = pause.clone();
    let paused_by = match rule_id.is_empty() {
        true => pause_info::PausedBy::Manual(pause_info::Manual { identity, reason }),
        false => pause_info::PausedBy::Rule(pause_info::Rule {
            rule_id,
            identity,
            reason,
        }),
    };
    PauseInfo {
        pause_time: time(pause.time),
        paused_by: Some(paused_by),
    }
}

fn last_worker(a: &ActivityInfo) -> &str {
    if a.started_time.is_zero() || a.identity.is_empty() {
        &a.last_worker_identity
    } else {
        &a.identity
    }
}

/// The types of paused activities, in the words of the search attribute that tells of them.
pub(crate) fn paused_types(ms: &MutableState) -> Vec<String> {
    let paused = ms.activities.values().filter(|a| a.pause.is_some());
    let types: BTreeSet<_> = paused.map(|a| &a.activity_type.name).collect();
    let told = types.into_iter();
    told.map(|name| format!("property:activityType={name}"))
        .collect()
}
