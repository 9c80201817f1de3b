//! Activities. History tells when one was scheduled and how it closed; what happens between (attempts, back-off,
//! heartbeats) is state that changes without events, and travels to other clusters by itself.

mod apply;
mod attempt;
mod branch_switch;
mod delivery;
mod describe;
mod operate;
mod options;
mod priority;
mod record;
mod replica;
mod request;
mod request_cancel;
mod rule;
mod schedule;
mod slot;
mod state;
mod sync;
mod tasks;
mod timeout;
mod worker_check;

use proto_ids::EventId;
use proto_messages::temporal::api::enums::v1::{EventType, WorkflowTaskFailedCause as Cause};

pub(crate) use self::{
    apply::{dispatch_again, fail_started, restart_clocks},
    attempt::{set_request_ids, set_worker_version, start_eager},
    describe::{activity_state, paused_types},
    options::{check_priority, snake_case},
    priority::{requeue_inheriting, validate_priority},
    record::{pause, read_pause},
    request_cancel::end_canceled,
    schedule::scheduled,
    state::Earlier,
};
pub use self::{
    delivery::WithdrawActivityStart,
    operate::{PauseActivity, ResetActivity, Selection, UnpauseActivity},
    options::{OptionsChange, UpdateActivityOptions, is_same_priority},
    request::{
        ActivityRef, CancelActivity, CompleteActivity, FailActivity, Heartbeat, StartActivity,
    },
    rule::{Condition, Rule},
    state::{Activities, ActivityInfo, Armed, Pause},
    timeout::FireTimeoutsAfterOutage,
    worker_check::TimeOutLostAttempt,
};
use super::Component;
use crate::{Delta, MutableState, command::command, item::ItemId, task::TaskType};

pub(super) const COMPONENT: Component = Component {
    events: &[
        EventType::ActivityTaskScheduled,
        EventType::ActivityTaskStarted,
        EventType::ActivityTaskCancelRequested,
        EventType::ActivityTaskCompleted,
        EventType::ActivityTaskFailed,
        EventType::ActivityTaskTimedOut,
        EventType::ActivityTaskCanceled,
    ],
    apply: apply::apply,
    results: &[
        EventType::ActivityTaskCompleted,
        EventType::ActivityTaskFailed,
        EventType::ActivityTaskTimedOut,
        EventType::ActivityTaskCanceled,
    ],
    place: apply::place,
    commands: &[
        command!(
            ScheduleActivityTask,
            ScheduleActivityTaskCommandAttributes,
            schedule,
            Cause::BadScheduleActivityAttributes
        ),
        command!(
            RequestCancelActivityTask,
            RequestCancelActivityTaskCommandAttributes,
            request_cancel,
            Cause::BadRequestCancelActivityAttributes
        ),
    ],
    tasks: &[
        TaskType::Activity,
        TaskType::ActivityRetry,
        TaskType::ActivityTimeout,
        TaskType::SyncActivity,
        TaskType::WorkerCheck,
    ],
    fire: timeout::fire,
    is_pending: tasks::is_pending,
    pending_tasks: tasks::pending_tasks,
    rows: Some(record::ROWS),
    broken: |ms| broken(ms, ms.activities.iter()),
    broken_by: Some(broken_by),
    replicate: replica::replicate,
    describe: describe::describe,
    ..Component::NONE
};

fn broken_by(ms: &MutableState, delta: &Delta) -> Option<&'static str> {
    let changed = delta.items.iter().filter_map(|key| match &key.id {
        ItemId::Event(id) => ms.activities.get_key_value(id),
        ItemId::Text(_) => None,
    });
    broken(ms, changed)
}

fn broken<'a>(
    ms: &MutableState,
    mut activities: impl Iterator<Item = (&'a EventId, &'a ActivityInfo)>,
) -> Option<&'static str> {
    let wrong = |(id, a): (&EventId, &ActivityInfo)| {
        *id != a.scheduled_event_id
            || !ms.is_written(*id)
            || a.attempt < 1
            || (a.started_event_id != EventId::default() && !a.is_started())
            || (a.reset && !a.is_started())
    };
    let any = activities.any(wrong);
    any.then_some("a pending activity was scheduled, and is started when history says so")
}
