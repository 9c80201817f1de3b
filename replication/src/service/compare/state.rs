//! Summarizes a run for another cluster, and compares the state that no event records.

use cluster_core::{
    MutableState,
    component::activity::{ActivityInfo, Pause},
};
use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    ActivityStanding, RunStanding, run_difference::Kind,
};
use replication_peer::{digest::StateDigest, wire};

use super::keys::execution;

/// Summarizes `run`. The branch digest is empty if it is not stored.
pub(super) fn summarize(run: &MutableState) -> RunStanding {
    let history = run.versions.current();
    let branch_digest = history.digest.map(|digest| digest.as_bytes().to_vec());
    RunStanding {
        execution: Some(execution(&run.key)),
        next_event_id: run.execution_info.next_event_id.get(),
        items: wire::items_to_wire(&history.items),
        status: run.execution_info.status as i32,
        buffered_events: i32::try_from(run.buffered.len()).unwrap_or(i32::MAX),
        activities: run.activities.values().map(summarize_activity).collect(),
        cancel_requested: run.execution_info.cancel_request.is_some(),
        branch_digest: branch_digest.unwrap_or_default().into(),
        state_digest: StateDigest::of(run).to_bytes().into(),
        settled_callbacks: settled_callbacks(run),
        operation_failures: operation_failures(run),
        ..RunStanding::default()
    }
}

/// Returns how the state of `run` is behind or different from `theirs`, if it is.
///
/// `intact_version` is the failover version that this cluster writes under, unless its database
/// went back in time. A peer can have a start or heartbeat of that version which this cluster lost
/// in a crash before it was durable. Such state was never acknowledged, so it is not missing.
pub(super) fn compare(
    run: &MutableState,
    theirs: &RunStanding,
    intact_version: Option<FailoverVersion>,
) -> Option<(Kind, String)> {
    let mut activities = foreign_activities(theirs, intact_version);
    if let Some(newer) = activities.find(|a| !run.knows_activity(&activity_of(a))) {
        return Some(missing_activity_state(newer));
    }
    // Later events complete operations and remove pending items.
    let last = wire::items_from_wire(&theirs.items).last().copied();
    if run.versions.current().last() != last {
        return None;
    }
    if settled_callbacks(run) < theirs.settled_callbacks {
        let text = "the results of completion callbacks are missing";
        return Some((Kind::Activity, text.to_owned()));
    }
    // A buffered event changes the state before it is in the history.
    if !run.buffered.is_empty() || theirs.buffered_events > 0 {
        return None;
    }
    if operation_failures(run) < theirs.operation_failures {
        let text = "failed attempts of Nexus operations are missing";
        return Some((Kind::Activity, text.to_owned()));
    }
    let (ours, their_digest) = (
        StateDigest::of(run),
        StateDigest::from_bytes(&theirs.state_digest)?,
    );
    if ours.pending != their_digest.pending {
        let text = "the status or the pending items differ after the same last event";
        return Some((Kind::Diverged, text.to_owned()));
    }
    let progress = run.activities.values().map(summarize_activity);
    if ours.activities != their_digest.activities && progress.eq(theirs.activities.iter().cloned())
    {
        let text = "the options or heartbeat details of a pending activity differ";
        return Some((Kind::Diverged, text.to_owned()));
    }
    None
}

/// Returns how the activities that a closed run left pending are behind `theirs`, if they are.
/// They never execute again, but the run's description shows them.
pub(super) fn compare_closed(
    run: &MutableState,
    theirs: &RunStanding,
    intact_version: Option<FailoverVersion>,
) -> Option<(Kind, String)> {
    let last = wire::items_from_wire(&theirs.items).last().copied();
    if run.is_running() || run.versions.current().last() != last {
        return None;
    }
    // The order of `sync_activity`, so that a resend always removes the difference.
    let age = |a: &ActivityStanding| {
        let heartbeat = a.last_heartbeat_time.as_ref().map(time::from_proto);
        let attempt = (a.version, a.stamp, a.attempt, a.started);
        (attempt, heartbeat.unwrap_or_default(), a.changes, a.paused)
    };
    let is_newer = |other: &&ActivityStanding| {
        let local = run.activities.get(&other.scheduled_event_id.into());
        local.is_some_and(|local| age(&summarize_activity(local)) < age(other))
    };
    let newer = foreign_activities(theirs, intact_version).find(is_newer);
    newer.map(missing_activity_state)
}

fn foreign_activities(
    theirs: &RunStanding,
    intact_version: Option<FailoverVersion>,
) -> impl Iterator<Item = &ActivityStanding> {
    (theirs.activities.iter()).filter(move |a| intact_version != Some(a.version.into()))
}

fn missing_activity_state(activity: &ActivityStanding) -> (Kind, String) {
    let id = activity.scheduled_event_id;
    let text = format!("attempts or heartbeats of activity {id} are missing");
    (Kind::Activity, text)
}

fn summarize_activity(activity: &ActivityInfo) -> ActivityStanding {
    ActivityStanding {
        scheduled_event_id: activity.scheduled_event_id.get(),
        version: activity.version.get(),
        attempt: activity.attempt,
        started: activity.is_started(),
        last_heartbeat_time: Some(time::to_proto(activity.last_heartbeat_time)),
        stamp: activity.stamp,
        changes: activity.changes,
        paused: activity.pause.is_some(),
    }
}

/// Builds an activity with the fields that order two states of it.
fn activity_of(summary: &ActivityStanding) -> ActivityInfo {
    let heartbeat = summary.last_heartbeat_time.as_ref();
    ActivityInfo {
        scheduled_event_id: summary.scheduled_event_id.into(),
        version: summary.version.into(),
        attempt: summary.attempt,
        stamp: summary.stamp,
        changes: summary.changes,
        started_time: match summary.started {
            true => Timestamp::MAX,
            false => Timestamp::ZERO,
        },
        last_heartbeat_time: heartbeat.map_or(Timestamp::ZERO, time::from_proto),
        pause: summary.paused.then(Pause::default),
        ..ActivityInfo::default()
    }
}

fn settled_callbacks(run: &MutableState) -> i32 {
    i32::try_from(run.settled_callbacks().callbacks.len()).unwrap_or(i32::MAX)
}

fn operation_failures(run: &MutableState) -> i64 {
    if !run.is_running() {
        return 0;
    }
    let attempts = run.operation_attempts().into_iter();
    let failures = attempts.map(|a| i64::from(a.start.failures) + i64::from(a.cancel.failures));
    failures.sum()
}
