//! ScheduleActivityTask: missing timeouts are deduced, and none outlives the run.

use std::{fmt, time::Duration};

use prost::Message;
use proto_messages::{
    temporal::api::{
        command::v1::ScheduleActivityTaskCommandAttributes,
        enums::v1::WorkflowTaskFailedCause as Cause,
        history::v1::ActivityTaskScheduledEventAttributes,
    },
    time::{cap_duration, duration_from_proto, duration_to_proto},
};

use crate::{
    Limits, Refusal,
    command::{Check, CommandError, Write, check_durations, size},
    event::Attributes,
    retry,
    view::of_known_kind,
};

const BAD: Cause = Cause::BadScheduleActivityAttributes;

/// The number of ids up to which comparing one by one is faster than hashing.
const FEW: usize = 32;

/// Which activity an error is about; put into words only when there is one.
struct About<'a> {
    activity_id: &'a str,
    activity_type: &'a str,
}

impl fmt::Display for About<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            activity_id,
            activity_type,
        } = self;
        write!(f, "ActivityId={activity_id} ActivityType={activity_type}")
    }
}

pub(super) fn check<'a>(
    a: &'a ScheduleActivityTaskCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    let activity_type = a.activity_type.as_ref().map_or("", |t| t.name.as_str());
    let about = About {
        activity_id: &a.activity_id,
        activity_type,
    };
    let unset = |what: &str| {
        Err(CommandError::new(
            BAD,
            format!("{what} is not set on ScheduleActivityTaskCommand. {about}"),
        ))
    };
    if a.activity_id.is_empty() {
        return unset("ActivityId");
    }
    if activity_type.is_empty() {
        return unset("ActivityType");
    }
    let task_queue = a.task_queue.as_ref().map_or("", |q| q.name.as_str());
    if task_queue.is_empty() {
        return Err(CommandError::new(
            BAD,
            format!(
                "invalid TaskQueue on ScheduleActivityTaskCommand: missing task queue name. {about}"
            ),
        ));
    }
    if a.session_options
        .is_some_and(|options| options.placement.is_some())
    {
        let text = format!("Meridian does not support worker sessions. {about}");
        return Err(CommandError::new(BAD, text));
    }
    cx.length(BAD, "ActivityId", &a.activity_id)?;
    cx.length(BAD, "ActivityType", activity_type)?;
    cx.task_queue(BAD, task_queue)?;
    check_timeouts(a, &about)?;
    super::validate_priority(a.priority.as_ref())
        .map_err(|fault| CommandError::new(BAD, format!("invalid priorities: {fault}")))?;
    if let Some(policy) = &a.retry_policy {
        retry::validate(policy).map_err(|text| {
            CommandError::new(
                BAD,
                format!(
                    "Invalid ActivityRetryPolicy for SchedulingActivityTaskCommand. {about}: {text}"
                ),
            )
        })?;
    }
    cx.blob(
        BAD,
        "ScheduleActivityTaskCommandAttributes.Input",
        size(&a.input),
    )?;
    let pending = cx.ms.activities.len() + cx.activity.added.len();
    cx.room(Cause::PendingActivitiesLimitExceeded, "activities", pending)?;
    if !take_id(cx, &a.activity_id) {
        return Err(CommandError::new(Cause::ScheduleActivityDuplicateId, ""));
    }
    cx.activity.events.push(cx.event_id);
    Ok(())
}

/// Takes an activity id, unless a pending activity has it.
fn take_id<'a>(cx: &mut Check<'a>, id: &'a str) -> bool {
    let ms = cx.ms;
    let earlier = &mut cx.activity;
    let pending = ms.activities.len() + earlier.added.len();
    let known = if pending <= FEW {
        earlier.added.contains(&id) || ms.activities.values().any(|a| a.activity_id == id)
    } else {
        let added = &earlier.added;
        let ids = earlier.ids.get_or_insert_with(|| {
            let pending = ms.activities.values().map(|a| a.activity_id.as_str());
            pending.chain(added.iter().copied()).collect()
        });
        !ids.insert(id)
    };
    earlier.added.push(id);
    !known
}

fn check_timeouts(
    a: &ScheduleActivityTaskCommandAttributes,
    about: &About<'_>,
) -> Result<(), CommandError> {
    let timeouts = [
        ("ScheduleToCloseTimeout", &a.schedule_to_close_timeout),
        ("ScheduleToStartTimeout", &a.schedule_to_start_timeout),
        ("StartToCloseTimeout", &a.start_to_close_timeout),
        ("HeartbeatTimeout", &a.heartbeat_timeout),
    ];
    check_durations(BAD, timeouts, |what, fault| {
        format!("Invalid {what} for ScheduleActivityTaskCommand: {fault}. {about}")
    })?;
    if duration_from_proto(a.schedule_to_close_timeout.as_ref()).is_zero()
        && duration_from_proto(a.start_to_close_timeout.as_ref()).is_zero()
    {
        return Err(CommandError::new(
            BAD,
            format!(
                "A valid StartToClose or ScheduleToCloseTimeout is not set on ScheduleActivityTaskCommand. {about}"
            ),
        ));
    }
    Ok(())
}

pub(super) fn write(
    a: ScheduleActivityTaskCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    let limits = cx.decision.ctx.limits;
    let may_be_eager = limits.eager_activities && !cx.decision.ms.is_paused();
    let eager = a.request_eager_execution && may_be_eager && fits_response(&a, cx.done.eager.len());
    let run_timeout = cx.decision.ms.start.run_timeout;
    let id = cx.write(scheduled(a, run_timeout, cx.completed, limits))?;
    if eager
        && let Some(activity) = cx.decision.ms.activities.0.get_mut(&id)
        && !limits.limited_task_queues.contains(&activity.task_queue)
    {
        activity.eager = true;
        cx.done.eager.push(id);
    }
    Ok(())
}

/// Whether a response that has `earlier` eager tasks has room for this one. The allowance shrinks,
/// so that the payloads of 2,000 tasks stay below gRPC's default limit of 4 MiB.
fn fits_response(a: &ScheduleActivityTaskCommandAttributes, earlier: usize) -> bool {
    const FIRST_BYTES_MAX: usize = 256 << 10;
    const ALWAYS_BYTES_MAX: usize = 1 << 10;
    let bytes = a.input.as_ref().map_or(0, Message::encoded_len)
        + a.header.as_ref().map_or(0, Message::encoded_len);
    bytes <= ALWAYS_BYTES_MAX.max(FIRST_BYTES_MAX / (earlier + 1))
}

/// The event that schedules an activity, for the workflow task that the event `completed` ended.
#[expect(deprecated, reason = "workers still tell it, and read it again")]
pub(crate) fn scheduled(
    mut a: ScheduleActivityTaskCommandAttributes,
    run_timeout: Duration,
    completed: i64,
    limits: &Limits,
) -> Attributes {
    for timeout in [
        &mut a.schedule_to_close_timeout,
        &mut a.schedule_to_start_timeout,
        &mut a.start_to_close_timeout,
        &mut a.heartbeat_timeout,
    ] {
        cap_duration(timeout.as_mut());
    }
    let timeouts = Timeouts::deduce(&a, run_timeout);
    let mut retry_policy = a.retry_policy.unwrap_or_default();
    retry::fill_defaults(&mut retry_policy, &limits.default_activity_retry);
    let set = |d: Duration| Some(duration_to_proto(d));
    Attributes::ActivityTaskScheduledEventAttributes(ActivityTaskScheduledEventAttributes {
        activity_id: a.activity_id,
        activity_type: a.activity_type,
        task_queue: a.task_queue.map(of_known_kind),
        header: a.header,
        input: a.input,
        schedule_to_close_timeout: set(timeouts.schedule_to_close),
        schedule_to_start_timeout: set(timeouts.schedule_to_start),
        start_to_close_timeout: set(timeouts.start_to_close),
        heartbeat_timeout: set(timeouts.heartbeat),
        workflow_task_completed_event_id: completed,
        retry_policy: Some(retry_policy),
        use_workflow_build_id: a.use_workflow_build_id,
        priority: a.priority,
        session_options: None,
    })
}

/// Timeouts that agree with one another.
pub(super) struct Timeouts {
    pub(super) schedule_to_close: Duration,
    pub(super) schedule_to_start: Duration,
    pub(super) start_to_close: Duration,
    pub(super) heartbeat: Duration,
}

impl Timeouts {
    /// Zero means unset on the way in, and no limit on the way out.
    pub(super) fn deduce(a: &ScheduleActivityTaskCommandAttributes, run: Duration) -> Self {
        let ctx = |d: &Option<prost_types::Duration>| duration_from_proto(d.as_ref());
        let or = |d: Duration, other: Duration| if d.is_zero() { other } else { d };
        let cap = |d: Duration, most: Duration| {
            if most.is_zero() {
                d
            } else {
                or(d, most).min(most)
            }
        };
        let asked_close = ctx(&a.schedule_to_close_timeout);
        let schedule_to_close = cap(asked_close, run);
        let schedule_to_start = cap(ctx(&a.schedule_to_start_timeout), schedule_to_close);
        let start_to_close = cap(
            or(ctx(&a.start_to_close_timeout), asked_close),
            schedule_to_close,
        );
        let heartbeat = ctx(&a.heartbeat_timeout);
        let heartbeat = if heartbeat.is_zero() || start_to_close.is_zero() {
            heartbeat
        } else {
            heartbeat.min(start_to_close)
        };
        Self {
            schedule_to_close,
            schedule_to_start,
            start_to_close,
            heartbeat,
        }
    }
}
