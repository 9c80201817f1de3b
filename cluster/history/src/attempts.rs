//! Metrics of activities, under Temporal's names: how attempts end and how long they take. They are read off the run before and
//! after a decision, and counted once that is durable.

use std::time::Duration;

use prometheus::{HistogramVec, IntCounterVec};
use proto_ids::{EventId, Timestamp};
use proto_messages::temporal::api::{
    enums::v1::TimeoutType,
    failure::v1::{Failure, failure::FailureInfo},
    history::v1::{HistoryEvent, history_event::Attributes},
};

use cluster_core::{
    DecisionContext, MutableState, Refusal, Request, Transition, component::activity::ActivityInfo,
};
use cluster_runtime::telemetry::{Bounded, Metrics};

/// Task queues that have a label of their own.
const QUEUES_LABELLED: usize = 200;

/// The meters.
pub struct AttemptMeters {
    labelled: Bounded,
    completed: IntCounterVec,
    canceled: IntCounterVec,
    failed: IntCounterVec,
    attempts_failed: IntCounterVec,
    timed_out: IntCounterVec,
    attempts_timed_out: IntCounterVec,
    start_to_close: HistogramVec,
    schedule_to_close: HistogramVec,
}

/// An attempt as it was before a decision that may end it.
pub struct Attempt {
    scheduled_event_id: EventId,
    number: i32,
    task_queue: String,
    scheduled: Timestamp,
    started: Option<Timestamp>,
}

/// An attempt that a decision has ended.
pub struct Ended {
    namespace: String,
    attempt: Attempt,
    end: End,
    /// No other attempt follows.
    is_last: bool,
    at: Timestamp,
}

#[derive(Clone, Copy)]
enum End {
    Completed,
    Canceled,
    Failed,
    TimedOut(TimeoutType),
}

impl AttemptMeters {
    /// Registers them.
    pub fn new(metrics: &Metrics) -> Self {
        const QUEUE: &[&str] = &["service_name", "namespace", "taskqueue"];
        const TIMEOUT: &[&str] = &["service_name", "namespace", "taskqueue", "timeout_type"];
        Self {
            labelled: Bounded::new(QUEUES_LABELLED),
            completed: metrics.counters("activity_success", "Activities that completed.", QUEUE),
            canceled: metrics.counters(
                "activity_cancel",
                "Activities that a worker reported as canceled.",
                QUEUE,
            ),
            failed: metrics.counters(
                "activity_fail",
                "Activities that failed with no retry left.",
                QUEUE,
            ),
            attempts_failed: metrics.counters(
                "activity_task_fail",
                "Activity attempts that failed.",
                QUEUE,
            ),
            timed_out: metrics.counters(
                "activity_timeout",
                "Activities that timed out with no retry left.",
                TIMEOUT,
            ),
            attempts_timed_out: metrics.counters(
                "activity_task_timeout",
                "Activity attempts that timed out.",
                TIMEOUT,
            ),
            start_to_close: metrics.latencies(
                "activity_start_to_close_latency",
                "Seconds from the start of an activity attempt to its worker's response.",
                QUEUE,
            ),
            schedule_to_close: metrics.latencies(
                "activity_schedule_to_close_latency",
                "Seconds from scheduling an activity to the end of its last attempt.",
                QUEUE,
            ),
        }
    }

    /// Counts an attempt.
    pub fn count(&self, ended: &Ended) {
        let queue = self.labelled.label(&ended.attempt.task_queue);
        let labels = ["history", ended.namespace.as_str(), queue];
        let observe = |of: &HistogramVec, took: Duration| {
            of.with_label_values(&labels).observe(took.as_secs_f64());
        };
        let count = |each: &IntCounterVec, last: &IntCounterVec, labels: &[&str]| {
            each.with_label_values(labels).inc();
            if ended.is_last {
                last.with_label_values(labels).inc();
            }
        };
        match ended.end {
            End::Completed => self.completed.with_label_values(&labels).inc(),
            End::Canceled => self.canceled.with_label_values(&labels).inc(),
            End::Failed => count(&self.attempts_failed, &self.failed, &labels),
            End::TimedOut(kind) => {
                let labels = [&labels[..], &[timeout_label(kind)]].concat();
                count(&self.attempts_timed_out, &self.timed_out, &labels);
            }
        }
        if let Some(started) = ended.attempt.started
            && !matches!(ended.end, End::TimedOut(_))
        {
            observe(&self.start_to_close, ended.at.since(started));
        }
        if ended.is_last {
            observe(
                &self.schedule_to_close,
                ended.at.since(ended.attempt.scheduled),
            );
        }
    }
}

impl Attempt {
    /// The attempt that an activity is at.
    pub fn of(activity: &ActivityInfo) -> Self {
        Self {
            scheduled_event_id: activity.scheduled_event_id,
            number: activity.attempt,
            task_queue: activity.task_queue.clone(),
            scheduled: activity.scheduled_time,
            started: activity.is_started().then_some(activity.started_time),
        }
    }

    /// How the transition has ended it, if it has, and whether it was the last.
    fn end(&self, ms: &MutableState, transition: &Transition) -> Option<(End, bool)> {
        let Some(activity) = ms.activities.get(&self.scheduled_event_id) else {
            let written = transition.events.iter().flat_map(|batch| &batch.events);
            let mut ends = written.chain(ms.buffered.iter()).filter_map(end_in);
            let (_, end) = ends.find(|(of, _)| *of == self.scheduled_event_id.get())?;
            return Some((end, true));
        };
        let is_retried = activity.attempt != self.number;
        is_retried.then(|| (failure_end(activity.last_failure.as_ref()), false))
    }
}

/// Lets the run handle a request, and tells which of these attempts that has ended.
pub fn handle(
    ms: &mut MutableState,
    ctx: &DecisionContext<'_>,
    request: Request,
    attempts: impl IntoIterator<Item = Attempt>,
) -> Result<(Transition, Vec<Ended>), Refusal> {
    // The request may end with a skip of time.
    let at = ms.own_time(ctx.now);
    let transition = ms.handle(request, ctx)?;
    let ended = attempts.into_iter().filter_map(|attempt| {
        let (end, is_last) = attempt.end(ms, &transition)?;
        Some(Ended {
            namespace: ctx.limits.namespace.clone(),
            attempt,
            end,
            is_last,
            at,
        })
    });
    let ended = ended.collect();
    Ok((transition, ended))
}

/// The activity that an event closes, and how.
fn end_in(event: &HistoryEvent) -> Option<(i64, End)> {
    Some(match event.attributes.as_ref()? {
        Attributes::ActivityTaskCompletedEventAttributes(a) => {
            (a.scheduled_event_id, End::Completed)
        }
        Attributes::ActivityTaskCanceledEventAttributes(a) => (a.scheduled_event_id, End::Canceled),
        Attributes::ActivityTaskFailedEventAttributes(a) => (a.scheduled_event_id, End::Failed),
        Attributes::ActivityTaskTimedOutEventAttributes(a) => {
            (a.scheduled_event_id, failure_end(a.failure.as_ref()))
        }
        _ => return None,
    })
}

fn failure_end(failure: Option<&Failure>) -> End {
    // A worker may fail with a timeout of something that it called.
    let own = failure.filter(|failure| failure.source == "Server");
    match own.and_then(|failure| failure.failure_info.as_ref()) {
        Some(FailureInfo::TimeoutFailureInfo(info)) => End::TimedOut(info.timeout_type()),
        _ => End::Failed,
    }
}

fn timeout_label(kind: TimeoutType) -> &'static str {
    match kind {
        TimeoutType::Unspecified => "Unspecified",
        TimeoutType::StartToClose => "StartToClose",
        TimeoutType::ScheduleToStart => "ScheduleToStart",
        TimeoutType::ScheduleToClose => "ScheduleToClose",
        TimeoutType::Heartbeat => "Heartbeat",
    }
}
