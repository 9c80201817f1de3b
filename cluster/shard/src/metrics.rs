//! Names of what the kernel counts: Temporal's where it counts the same, `meridian_` before the others.

use std::time::Duration;

use cluster_core::TaskKind;
use cluster_runtime::Metrics;
use cluster_shard_state::{ExecutionMode, Outcome};
use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use schema_store::execution::{CommitBatch, RunUpdate};

use crate::run_metrics::RunMeters;

/// Upper bounds of batch sizes.
const SIZES: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0];

/// Labels of tasks.
const TASK: &[&str] = &["service_name", "operation"];

/// The kernel's metrics.
pub(crate) struct Meters {
    pub(crate) batches: IntCounterVec,
    pub(crate) updates: IntCounter,
    pub(crate) rows: IntCounterVec,
    pub(crate) commit_seconds: Histogram,
    pub(crate) confirmation_seconds: Histogram,
    pub(crate) unconfirmed_calls: IntCounter,
    pub(crate) batch_size: Histogram,
    pub(crate) lane_waiting: IntGaugeVec,
    pub(crate) shards_owned: IntGauge,
    pub(crate) shards_acquired: IntCounter,
    pub(crate) shards_removed: IntCounter,
    pub(crate) shards_lost: IntCounter,
    pub(crate) ring_changes: IntCounter,
    pub(crate) runs: RunMeters,
    pub(crate) queue_waiting: IntGaugeVec,
    pub(crate) spilled_tasks: IntGauge,
    task_requests: IntCounterVec,
    task_errors: IntCounterVec,
    task_waits: IntCounterVec,
    task_failures: IntCounterVec,
    task_seconds: HistogramVec,
    pub(crate) timer_lateness: Histogram,
    pub(crate) cache_bytes: IntGauge,
    pub(crate) event_cache_bytes: IntGauge,
    pub(crate) background_rate: IntGauge,
    pub(crate) loads: IntCounter,
    pub(crate) visibility_writes: IntCounter,
    pub(crate) dropped: IntCounterVec,
    pub(crate) dlq_writes: IntCounterVec,
    pub(crate) scrubbed_runs: IntCounter,
    pub(crate) scrub_damage: IntCounterVec,
    pub(crate) scrub_repairs: IntCounterVec,
}

impl Meters {
    pub(crate) fn new(m: &Metrics) -> Self {
        Self {
            batches: m.counters(
                "meridian_commit_batches_total",
                "Commit batches, by outcome.",
                &["outcome"],
            ),
            updates: m.counter(
                "meridian_commit_updates_total",
                "Workflow transactions committed.",
            ),
rows: m.counters("meridian_commit_rows_total", "Rows of history, outbox and timers that commits have sent to the database, by kind.", &["kind"]),
            commit_seconds: m.latency("meridian_commit_seconds", "Duration of a database commit."),
            confirmation_seconds: m.latency(
                "meridian_confirmation_seconds",
                "Time that a response or task of a synchronous namespace waited for the standby.",
            ),
            unconfirmed_calls: m.counter(
                "meridian_unconfirmed_calls_total",
                "Calls to a synchronous namespace that failed because the standby did not confirm in time.",
            ),
            batch_size: m
                .histograms(
                    "meridian_commit_batch_updates",
                    "Workflow transactions per commit batch.",
                    SIZES,
                    &[],
                )
                .with_label_values::<&str>(&[]),
            lane_waiting: m.gauges(
                "meridian_commit_lane_waiting",
                "Writes waiting for a commit lane.",
                &["lane"],
            ),
            shards_owned: m.gauge("numshards_gauge", "Shards that this process owns."),
            shards_acquired: m.counter("sharditem_created_count", "Shards that this process has acquired."),
            shards_removed: m.counter("sharditem_removed_count", "Shards that this process has released or lost."),
            shards_lost: m.counter("shard_closed_count", "Shards that this process has lost without releasing them."),
            ring_changes: m.counter("membership_changed_count", "Changes of the set of history hosts that this history host has seen."),
            runs: RunMeters::new(m),
            queue_waiting: m.gauges(
                "meridian_queue_waiting",
                "History tasks waiting in memory, by queue.",
                &["queue"],
            ),
            spilled_tasks: m.gauge(
                "meridian_queue_spilled_tasks",
                "Due history tasks that wait in the database instead of memory, including those of standby namespaces.",
            ),
            task_requests: m.counters("task_requests", "Attempts to execute history tasks.", TASK),
            task_errors: m.counters(
                "task_errors",
                "History task attempts that failed and will be retried.",
                TASK,
            ),
            task_waits: m.counters(
                "task_dependency_task_not_completed",
                "History task attempts that had to wait for an event, mostly on a standby cluster.",
                TASK,
            ),
            task_failures: m.counters(
                "task_terminal_failures",
                "History tasks that failed permanently. Each is recorded and dropped from its queue.",
                TASK,
            ),
            task_seconds: m.latencies(
                "task_latency_processing",
                "Seconds that one attempt to execute a history task took.",
                TASK,
            ),
            timer_lateness: m.latency("meridian_timer_lateness_seconds", "Delay between a timer's due time and its firing."),
            cache_bytes: m.gauge("meridian_workflow_cache_bytes", "Size of the cached workflow state."),
            event_cache_bytes: m.gauge("meridian_history_tail_bytes", "Size of the cached recent history events."),
            background_rate: m.gauge(
                "meridian_background_runs_per_second_max",
                "Current limit on the runs per second that a catch-up or backfill sends from this host. 0 means no limit.",
            ),
            loads: m.counter("meridian_workflow_loads_total", "Runs loaded from the database."),
            visibility_writes: m.counter(
                "meridian_visibility_writes_total",
                "Visibility rows written.",
            ),
            dropped: m.counters(
                "meridian_commit_dropped_total",
                "Writes dropped before they were durable.",
                &["reason"],
            ),
            dlq_writes: m.counters(
                "meridian_task_dlq_writes_total",
                "History tasks moved to the dead-letter queue, by kind.",
                &["kind"],
            ),
            scrubbed_runs: m.counter(
                "meridian_scrub_runs_total",
                "Runs whose stored rows the scrub checked.",
            ),
            scrub_damage: m.counters(
                "meridian_scrub_damaged_runs_total",
                "Damaged runs that the scrub found, by the damaged part: state, history or pointer.",
                &["kind"],
            ),
            scrub_repairs: m.counters(
                "meridian_scrub_repairs_total",
                "Derived rows that the scrub rebuilt, by kind: pointer, timer or visibility.",
                &["kind"],
            ),
        }
    }

    pub(crate) fn count_rows(&self, batch: &CommitBatch) {
        let count = |kind, rows: fn(&RunUpdate) -> usize| {
            let rows: usize = batch.updates.iter().map(rows).sum();
            self.rows.with_label_values(&[kind]).inc_by(rows as u64);
        };
        count("history", |update| update.history.len());
        count("outbox", |update| update.outbox.len());
        count("timer", |update| update.timers.len());
    }
}

impl Meters {
    /// A task was executed.
    pub(crate) fn executed(
        &self,
        kind: &TaskKind,
        mode: ExecutionMode,
        took: Duration,
        outcome: &Outcome,
    ) {
        let labels = ["history", operation(kind, mode)];
        self.task_requests.with_label_values(&labels).inc();
        self.task_seconds
            .with_label_values(&labels)
            .observe(took.as_secs_f64());
        let counter = match outcome {
            Outcome::Done => return,
            Outcome::Retry(_) => &self.task_errors,
            Outcome::Wait | Outcome::Park => &self.task_waits,
            Outcome::PermanentFailure(_) => &self.task_failures,
        };
        counter.with_label_values(&labels).inc();
    }
}

/// Temporal's name for the execution of such a task.
fn operation(kind: &TaskKind, mode: ExecutionMode) -> &'static str {
    macro_rules! named {
        ($queue:literal, $name:literal) => {
            match mode {
                ExecutionMode::Active => concat!($queue, "ActiveTask", $name),
                ExecutionMode::Standby => concat!($queue, "StandbyTask", $name),
            }
        };
    }
    match kind {
        TaskKind::WorkflowTask { .. } => named!("Transfer", "WorkflowTask"),
        TaskKind::Activity { .. } => named!("Transfer", "Activity"),
        TaskKind::StartChild { .. } => named!("Transfer", "StartChildExecution"),
        TaskKind::SignalExternal { .. } => named!("Transfer", "SignalExecution"),
        TaskKind::CancelExternal { .. } => named!("Transfer", "CancelExecution"),
        TaskKind::Close => named!("Transfer", "CloseExecution"),
        TaskKind::DeleteExecution | TaskKind::InheritDeletion => {
            named!("Transfer", "DeleteExecution")
        }
        TaskKind::WorkerCheck { .. } => named!("Transfer", "WorkerCheck"),
        TaskKind::UserTimer { .. } => named!("Timer", "UserTimer"),
        TaskKind::ActivityTimeout { .. } => named!("Timer", "ActivityTimeout"),
        TaskKind::ActivityRetry { .. } => named!("Timer", "ActivityRetryTimer"),
        TaskKind::WorkflowTaskTimeout { .. } => named!("Timer", "WorkflowTaskTimeout"),
        TaskKind::WorkflowBackoff => named!("Timer", "WorkflowBackoffTimer"),
        TaskKind::RunTimeout => named!("Timer", "WorkflowRunTimeout"),
        TaskKind::ExecutionTimeout => named!("Timer", "WorkflowExecutionTimeout"),
        TaskKind::Retention => named!("Timer", "DeleteHistoryEvent"),
        TaskKind::ScheduleActions { .. } => named!("Transfer", "ScheduleActions"),
        TaskKind::BatchStep { .. } => named!("Transfer", "BatchStep"),
        TaskKind::Callback { .. } => named!("Timer", "Callback"),
        TaskKind::NexusCall { .. } => named!("Timer", "NexusCall"),
        TaskKind::NexusTimeout { .. } => named!("Timer", "NexusTimeout"),
        TaskKind::FastForward => named!("Timer", "TimeSkippingTimer"),
        TaskKind::Reapply { .. } => named!("Timer", "ReapplyEvents"),
        TaskKind::Ledger { .. } => named!("Timer", "RecordLedger"),
        TaskKind::ScheduleWake { .. } => named!("Timer", "ScheduleWake"),
        TaskKind::Visibility => "VisibilityTaskUpsertExecution",
        TaskKind::ReplicateHistory { .. } => "ReplicationTaskHistory",
        TaskKind::SyncActivity { .. } => "ReplicationTaskSyncActivity",
        TaskKind::SyncUnwrittenRequests { .. } => "ReplicationTaskSyncUnwrittenRequests",
        TaskKind::SyncWorkflowState => "ReplicationTaskSyncWorkflowState",
        TaskKind::ReplicateDelete => "ReplicationTaskDeleteExecution",
    }
}
