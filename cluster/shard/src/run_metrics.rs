//! Counts what decisions do to runs, by namespace and under Temporal's names. A decision is counted
//! before its commit, so one that is lost with its shard is counted again when it is repeated.

use cluster_core::{MutableState, Transition};
use cluster_runtime::Metrics;
use prometheus::IntCounterVec;
use proto_messages::temporal::api::{
    enums::v1::TimeoutType, history::v1::history_event::Attributes,
};

pub(crate) struct RunMeters {
    transitions: IntCounterVec,
    schedule_to_start: IntCounterVec,
    start_to_close: IntCounterVec,
    /// In the order of [`ScheduleCounts`].
    schedules: [IntCounterVec; 4],
}

/// A schedule's actions, and its times that were missed, skipped and dropped.
#[derive(Clone, Copy)]
pub(crate) struct ScheduleCounts([i64; 4]);

impl ScheduleCounts {
    /// Returns `None` if the run is no schedule.
    pub(crate) fn of(run: &MutableState) -> Option<Self> {
        let info = run.schedule.as_deref()?.info.as_ref()?;
        Some(Self([
            info.action_count,
            info.missed_catchup_window,
            info.overlap_skipped,
            info.buffer_dropped,
        ]))
    }
}

impl RunMeters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        const NAMESPACE: &[&str] = &["namespace"];
        const TIMEOUT: &[&str] = &["service_name", "operation", "namespace"];
        Self {
            transitions: metrics.counters(
                "state_transition_count_count",
                "Changes of runs after their start. Temporal exports this series as the count of a histogram.",
                NAMESPACE,
            ),
            schedule_to_start: metrics.counters(
                "schedule_to_start_timeout",
                "Workflow tasks that no worker started in time.",
                TIMEOUT,
            ),
            start_to_close: metrics.counters(
                "start_to_close_timeout",
                "Workflow tasks that their worker did not complete in time. Only the first attempt is counted.",
                TIMEOUT,
            ),
            schedules: [
                metrics.counters(
                    "schedule_action_success",
                    "Workflows that schedules have started.",
                    NAMESPACE,
                ),
                metrics.counters(
                    "schedule_missed_catchup_window",
                    "Scheduled times that were dropped because they were older than their schedule's catch-up window.",
                    NAMESPACE,
                ),
                metrics.counters(
                    "meridian_schedule_overlaps_skipped_total",
                    "Scheduled times that were skipped by their schedule's overlap policy.",
                    NAMESPACE,
                ),
                metrics.counters(
                    "schedule_buffer_overruns",
                    "Scheduled times that were dropped because their schedule's buffer was full.",
                    NAMESPACE,
                ),
            ],
        }
    }

    /// Counts a transition of the active cluster.
    pub(crate) fn count(&self, namespace: &str, transition: &Transition) {
        self.transitions.with_label_values(&[namespace]).inc();
        for event in transition.events.iter().flat_map(|batch| &batch.events) {
            if let Some(Attributes::WorkflowTaskTimedOutEventAttributes(a)) = &event.attributes {
                let counter = match a.timeout_type() {
                    TimeoutType::ScheduleToStart => &self.schedule_to_start,
                    _ => &self.start_to_close,
                };
                let labels = ["history", "TimerActiveTaskWorkflowTaskTimeout", namespace];
                counter.with_label_values(&labels).inc();
            }
        }
    }

    /// Also creates the counters at 0, so that a query sees their first increase.
    pub(crate) fn count_schedule(
        &self,
        namespace: &str,
        before: ScheduleCounts,
        after: ScheduleCounts,
    ) {
        let changes = before.0.into_iter().zip(after.0);
        for (counter, (before, after)) in self.schedules.iter().zip(changes) {
            let added = u64::try_from(after - before).unwrap_or(0);
            counter.with_label_values(&[namespace]).inc_by(added);
        }
    }
}
