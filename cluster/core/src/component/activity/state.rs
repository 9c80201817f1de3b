//! The state of a pending activity.

use std::time::Duration;

use cluster_deployments::Version;
use proto_ids::{EventId, FailoverVersion, Timestamp, maps::HashSet};
use proto_messages::meridian::record::v1::{AttemptSlot, OperatorRequestIds};
use proto_messages::temporal::api::{
    activity::v1::ActivityOptions,
    common::v1::{ActivityType, Header, Payloads, Priority, RetryPolicy},
    failure::v1::Failure,
    sdk::v1::UserMetadata,
};

use crate::component::items::items;

/// A pending activity.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ActivityInfo {
    /// Version of its last change.
    pub version: FailoverVersion,
    /// Its scheduled event.
    pub scheduled_event_id: EventId,
    /// First event of the batch that holds the scheduled event.
    pub scheduled_batch_id: EventId,
    /// Its id.
    pub activity_id: String,
    /// Its type.
    pub activity_type: ActivityType,
    /// Its queue.
    pub task_queue: String,
    /// The input.
    pub input: Option<Payloads>,
    /// The header.
    pub header: Option<Header>,
    /// The input and the header were too large to copy here, and are only in the scheduled event.
    pub payloads_in_history: bool,
    /// When it was first scheduled.
    pub scheduled_time: Timestamp,
    /// When the current attempt was (or will be) scheduled.
    pub attempt_scheduled_time: Timestamp,
    /// Its started event; 0 while that event is not written (attempts that may be retried write it at the end).
    pub started_event_id: EventId,
    /// When the current attempt was started; zero while not.
    pub started_time: Timestamp,
    /// Request that started the current attempt.
    pub request_id: String,
    /// The identity of the worker that runs it.
    pub identity: String,
    /// Attempt, from 1.
    pub attempt: i32,
    /// Scheduled to closed, over all attempts.
    pub schedule_to_close_timeout: Duration,
    /// Scheduled to started.
    pub schedule_to_start_timeout: Duration,
    /// Started to closed, each attempt.
    pub start_to_close_timeout: Duration,
    /// Between heartbeats; zero for none.
    pub heartbeat_timeout: Duration,
    /// Last heartbeat.
    pub last_heartbeat_time: Timestamp,
    /// Last heartbeat's details.
    pub heartbeat_details: Option<Payloads>,
    /// Retry policy, defaults filled in; none for no retries.
    pub retry_policy: Option<RetryPolicy>,
    /// When retries end; zero for never.
    pub retry_expiration: Timestamp,
    /// Last attempt's failure.
    pub last_failure: Option<Failure>,
    /// Last attempt's worker.
    pub last_worker_identity: String,
    /// When the last attempt ended.
    pub last_attempt_complete_time: Timestamp,
    /// Cancellation was requested by this event; 0 for not.
    pub cancel_requested_event_id: EventId,
    /// The same worker may be given it with the completion that scheduled it.
    pub eager: bool,
    /// Priority.
    pub priority: Option<Priority>,
    /// User metadata.
    pub user_metadata: Option<UserMetadata>,
    /// Which timeouts are armed as tasks, so that none is armed twice.
    pub armed: Armed,
    /// The number of the transition that last changed it; 0 when it has none.
    pub last_transition: i64,
    /// Rises when an operator changes something while no worker has the activity: tasks that were made for the attempt before
    /// are obsolete. Together with the attempt it names an attempt for good, since a reset counts attempts anew.
    pub stamp: i32,
    /// The changes that operators made. Of two states that are alike in everything else, the one with more is newer.
    pub changes: i32,
    /// Who paused it. While it is paused no attempt is dispatched, and no timeout runs out.
    pub pause: Option<Pause>,
    /// It was reset while a worker had it: that attempt counts as the first.
    pub reset: bool,
    /// The next attempt begins without the details of heartbeats.
    pub reset_heartbeat: bool,
    /// Its options as the workflow scheduled it; none while they are still the same.
    pub original_options: Option<Box<ActivityOptions>>,
    /// The ids of the last operator requests to a standalone activity. They replicate with the
    /// state that the requests changed, so a request that a failover loses is applied on retry.
    pub request_ids: Option<Box<OperatorRequestIds>>,
    /// The version of the worker that started the last attempt.
    pub last_deployment_version: Option<Box<Version>>,
    /// Set if the activity was changed while its attempt ran, in a namespace with concurrency limits.
    pub slot: Option<Box<AttemptSlot>>,
}

/// A pause, as it was asked for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pause {
    /// When it began; zero when another cluster did not tell.
    pub time: Timestamp,
    /// The identity of the operator.
    pub identity: String,
    /// The reason given.
    pub reason: String,
    /// The workflow rule that asked for it, if one did: identity and reason are those of the rule then.
    pub rule_id: String,
    /// Dedup id.
    pub request_id: String,
}

/// Timeouts that have a task under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Armed {
    /// Schedule-to-start.
    pub schedule_to_start: bool,
    /// Schedule-to-close.
    pub schedule_to_close: bool,
    /// Start-to-close.
    pub start_to_close: bool,
    /// Heartbeat.
    pub heartbeat: bool,
    /// When the heartbeat task fires: later heartbeats do not move it, it is armed again when it fired.
    pub heartbeat_at: Timestamp,
}

items! {
    /// Pending activities, by scheduled event.
    Activities: EventId => ActivityInfo, by |activity| activity.scheduled_event_id
}

/// The effects of earlier commands of a completion on activities.
#[derive(Default)]
pub(crate) struct Earlier<'a> {
    /// Ids of the activities they schedule.
    pub(super) added: Vec<&'a str>,
    /// Ids of all pending activities, once there are too many to look through for every command.
    pub(super) ids: Option<HashSet<&'a str>>,
    pub(super) cancelled: Vec<i64>,
    /// The event each activity gets that they schedule. Workers count along, and may name them.
    pub(super) events: Vec<i64>,
}
