//! The workers of the running workflows. A workflow has either a script, or one activity, which the end
//! of its id describes.
//!
//! It ignores a rejected response, as an SDK does. The checker finds the consequence in the history.

use std::{fmt, time::Duration};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use proto_messages::{
    temporal::api::{
        command::v1::{Command, ScheduleActivityTaskCommandAttributes, command::Attributes},
        common::v1::{ActivityType, RetryPolicy, WorkflowExecution},
        enums::v1::{CommandType, EventType},
        history::v1::{HistoryEvent, history_event::Attributes as Event},
        workflowservice::v1 as api,
    },
    time::duration_to_proto,
};
use scenarios_load::{
    client::CALL_TIMEOUT,
    connect::timed,
    script::{ACTIVITY_TYPE, Answer, Progress, Script},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{
    check::RUNNING_WAIT,
    workload::{
        balancer::Balancer,
        heartbeats::{complete, queue},
    },
};

pub(super) const QUEUE: &str = "running";
const LATE_QUEUE: &str = "running-late";
const REGIONAL_QUEUE: &str = "running-regional";
const LATE_QUEUE_POLLED_AFTER: Duration = Duration::from_secs(15);
/// Leaves ten seconds for a failover. A cluster that is isolated meanwhile sees it expire.
const LATE_QUEUE_TIMEOUT: Duration = Duration::from_secs(25);
const POLLERS: usize = 8;
const HOUR: Duration = Duration::from_secs(3_600);
/// Longer than a failover, and short enough that a stranded attempt is retried within the drill.
const INSTANT_TIMEOUT: Duration = Duration::from_secs(20);

/// How a workflow's activity waits. Only `Instant` and `Regional` may have a second attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// Completes immediately.
    Instant,
    /// Waits in its task queue for a while, and then runs like `Silent`.
    Queued,
    /// Runs without heartbeats until the load stops.
    Silent,
    /// Runs until the load stops, with a heartbeat timeout of this many seconds.
    Heartbeating(u64),
    /// Runs for a short time without heartbeats, on the worker that a failover kills.
    Regional,
}

impl Activity {
    fn of(execution: Option<&WorkflowExecution>) -> Option<Self> {
        Some(match execution?.workflow_id.rsplit('-').next()? {
            "instant" => Self::Instant,
            "queued" => Self::Queued,
            "silent" => Self::Silent,
            "regional" => Self::Regional,
            seconds => Self::Heartbeating(seconds.parse().ok()?),
        })
    }

    fn heartbeat_timeout(self) -> Option<Duration> {
        match self {
            Self::Heartbeating(seconds) => Some(Duration::from_secs(seconds)),
            Self::Instant | Self::Queued | Self::Silent | Self::Regional => None,
        }
    }

    fn schedule(self) -> Command {
        let is_instant = self == Self::Instant;
        let attributes = ScheduleActivityTaskCommandAttributes {
            activity_id: self.to_string(),
            activity_type: Some(ActivityType {
                name: ACTIVITY_TYPE.to_owned(),
            }),
            task_queue: Some(queue(match self {
                Self::Queued => LATE_QUEUE,
                Self::Regional => REGIONAL_QUEUE,
                Self::Instant | Self::Silent | Self::Heartbeating(_) => QUEUE,
            })),
            start_to_close_timeout: Some(duration_to_proto(if is_instant {
                INSTANT_TIMEOUT
            } else {
                HOUR
            })),
            schedule_to_start_timeout: (self == Self::Queued)
                .then(|| duration_to_proto(LATE_QUEUE_TIMEOUT)),
            heartbeat_timeout: self.heartbeat_timeout().map(duration_to_proto),
            retry_policy: (!is_instant && self != Self::Regional).then(|| RetryPolicy {
                maximum_attempts: 1,
                ..Default::default()
            }),
            ..Default::default()
        };
        Command {
            command_type: CommandType::ScheduleActivityTask.into(),
            attributes: Some(Attributes::ScheduleActivityTaskCommandAttributes(
                attributes,
            )),
            ..Default::default()
        }
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Instant => f.write_str("instant"),
            Self::Queued => f.write_str("queued"),
            Self::Silent => f.write_str("silent"),
            Self::Regional => f.write_str("regional"),
            Self::Heartbeating(seconds) => write!(f, "heartbeating-{seconds}"),
        }
    }
}

/// Polls until it is dropped. The lasting activities complete after `stop`.
pub(super) async fn run(balancer: &Balancer, stop: &CancellationToken) {
    let late = async {
        stop.run_until_cancelled(sleep(LATE_QUEUE_POLLED_AFTER))
            .await;
        run_activities(balancer, LATE_QUEUE, QUEUE, stop).await;
    };
    futures::join!(
        run_workflows(balancer),
        run_activities(balancer, QUEUE, QUEUE, stop),
        late
    );
}

/// Runs one worker after another. Each drops its attempts when the active cluster changes.
pub(super) async fn run_regional(balancer: &Balancer, stop: &CancellationToken) {
    for generation in 0_u64.. {
        let identity = format!("regional-{generation}");
        // The first branch wins, so that a dying worker sends nothing to the new active cluster.
        tokio::select! {
            biased;
            () = balancer.route_changed() => {}
            () = run_activities(balancer, REGIONAL_QUEUE, &identity, stop) => {}
        }
    }
}

fn run_workflows(balancer: &Balancer) -> BoxFuture<'_, ()> {
    stream::repeat_with(move || balancer.poll_workflow_task(QUEUE))
        .buffer_unordered(POLLERS)
        .for_each_concurrent(None, move |task| complete_workflow_task(balancer, task))
        .boxed()
}

fn run_activities<'a>(
    balancer: &'a Balancer,
    name: &'a str,
    identity: &'a str,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    stream::repeat_with(move || balancer.poll_activity_task(name, identity))
        .buffer_unordered(POLLERS)
        .for_each_concurrent(None, move |task| run_activity(balancer, task, stop))
        .boxed()
}

/// Returns `None` for an empty poll.
fn decide(task: &api::PollWorkflowTaskQueueResponse) -> Option<Answer> {
    let events = &task.history.as_ref()?.events;
    if has_script(events.first()?) {
        let mut progress = Progress::default();
        for event in events {
            progress.take(event);
        }
        return Some(progress.answer(&task.messages, QUEUE));
    }
    let activity = Activity::of(task.workflow_execution.as_ref())?;
    let has = |kind| events.iter().any(|event| event.event_type() == kind);
    let command = if has(EventType::ActivityTaskCompleted) || has(EventType::ActivityTaskTimedOut) {
        Some(complete())
    } else {
        (!has(EventType::ActivityTaskScheduled)).then(|| activity.schedule())
    };
    Some(Answer {
        commands: Vec::from_iter(command),
        messages: Vec::new(),
    })
}

fn has_script(first: &HistoryEvent) -> bool {
    matches!(&first.attributes, Some(Event::WorkflowExecutionStartedEventAttributes(started))
        if !Script::read(started.input.as_ref()).steps.is_empty())
}

async fn complete_workflow_task(balancer: &Balancer, task: api::PollWorkflowTaskQueueResponse) {
    let Some(answer) = decide(&task) else {
        return;
    };
    let _ = balancer.complete_workflow_task(&task, &answer, QUEUE).await;
}

async fn run_activity(
    balancer: &Balancer,
    task: api::PollActivityTaskQueueResponse,
    stop: &CancellationToken,
) {
    let Some(activity) = Activity::of(task.workflow_execution.as_ref()) else {
        return;
    };
    if let Some(timeout) = activity.heartbeat_timeout() {
        stop.run_until_cancelled(heartbeat_forever(balancer, &task, timeout))
            .await;
    } else if activity == Activity::Regional {
        // A retry continues from where the lost attempt was.
        if task.attempt == 1 {
            sleep(RUNNING_WAIT).await;
        }
    } else if activity != Activity::Instant {
        stop.cancelled().await;
    }
    let _ = balancer.complete_activity(&task).await;
}

async fn heartbeat_forever(
    balancer: &Balancer,
    task: &api::PollActivityTaskQueueResponse,
    timeout: Duration,
) {
    loop {
        // SDKs throttle heartbeats to this rate.
        let throttle = sleep(timeout * 4 / 5);
        let recorded = balancer.call(|side| {
            let request = api::RecordActivityTaskHeartbeatRequest {
                namespace: side.namespace(),
                task_token: task.task_token.clone(),
                ..Default::default()
            };
            async move {
                side.api()
                    .record_activity_task_heartbeat(timed(request, CALL_TIMEOUT))
                    .await
            }
        });
        let _ = recorded.await;
        throttle.await;
    }
}
