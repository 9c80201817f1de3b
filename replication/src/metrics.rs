//! Names of what replication counts: Temporal's where it counts the same, `meridian_` before the others. Labels are
//! clusters only.

use cluster_runtime::Metrics;
use prometheus::{GaugeVec, HistogramVec, IntCounterVec, IntGaugeVec};

/// The label of what comes from a cluster.
const FROM: &[&str] = &["source_cluster"];

/// The metrics of the receiving side.
#[derive(Clone)]
pub(crate) struct Received {
    pub(crate) received: IntCounterVec,
    pub(crate) applied: IntCounterVec,
    pub(crate) duplicate: IntCounterVec,
    pub(crate) skipped: IntCounterVec,
    pub(crate) dead: IntCounterVec,
    pub(crate) latency: HistogramVec,
    pub(crate) streams: IntGaugeVec,
    pub(crate) pending: IntGaugeVec,
    pub(crate) reconnects: IntCounterVec,
    pub(crate) dead_letters: IntGaugeVec,
    pub(crate) dead_letters_written: IntCounterVec,
}

/// The metrics of the sending and applying side.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) lag: GaugeVec,
    pub(crate) pending: IntGaugeVec,
    pub(crate) fill: prometheus::Gauge,
    pub(crate) needs_resync: IntGaugeVec,
}

/// The metrics of streams to other clusters.
#[derive(Clone)]
pub(crate) struct Sending {
    pub(crate) refused_acks: IntCounterVec,
    pub(crate) stuck: IntCounterVec,
    pub(crate) unsent_rows: IntGaugeVec,
    pub(crate) skipped: IntCounterVec,
}

impl Sending {
    pub(crate) fn new(m: &Metrics) -> Self {
        Self {
            refused_acks: m.counters(
                "meridian_replication_refused_acknowledgements_total",
                "Invalid acknowledgements: beyond the last task sent, or for another database.",
                &["remote_cluster"],
            ),
            skipped: m.counters(
                "replication_task_send_skipped",
                "Replication tasks that could not be sent and were moved to the dead-letter queue.",
                &["remote_cluster"],
            ),
            stuck: m.counters("replication_stream_stuck", "Streams closed because they made no progress while tasks were pending.", &["remote_cluster"]),
unsent_rows: m.gauges(
                "meridian_replication_set_aside_tasks",
                "Tasks that could not be sent to a remote cluster and are missing there. -1 means unknown.",
                &["remote_cluster"],
            ),
        }
    }
}

impl Received {
    pub(crate) fn new(m: &Metrics) -> Self {
        Self {
            received: m.counters(
                "replication_tasks_recv",
                "Replication tasks received from a remote cluster.",
                FROM,
            ),
            applied: m.counters(
                "replication_tasks_applied",
                "Replication tasks applied durably in this cluster.",
                FROM,
            ),
            duplicate: m.counters(
                "replication_duplicated_task",
                "Replication tasks that had already been applied.",
                FROM,
            ),
            skipped: m.counters(
                "replication_tasks_skipped",
                "Replication tasks skipped because they do not apply to this cluster.",
                FROM,
            ),
            dead: m.counters(
                "replication_tasks_failed",
                "Replication tasks that could not be applied and were moved to the dead-letter queue.",
                FROM,
            ),
            latency: m.latencies(
                "replication_latency",
                "Seconds from creating a task in the source cluster to applying it durably here. Includes clock skew between the clusters.",
                FROM,
            ),
            streams: m.gauges(
                "meridian_replication_streams_open",
                "Open streams from a remote cluster that have delivered a message.",
                &["remote_cluster"],
            ),
            pending: m.gauges(
                "meridian_replication_received_pending",
                "Received tasks that are waiting or being applied.",
                &["remote_cluster"],
            ),
            dead_letters_written: m.counters(
                "dlq_writes",
                "Replication tasks moved to the dead-letter queue.",
                &["task_category", "source_cluster"],
            ),
            dead_letters: m.gauges(
                "dlq_message_count",
                "Messages in the dead-letter queues, by source and target cluster.",
                &["task_category", "source_cluster", "target_cluster"],
            ),
            reconnects: m.counters(
                "meridian_replication_reconnects_total",
                "Streams from a remote cluster that were reopened because the shard moved, the connection closed or the stream was rejected.",
                &["remote_cluster", "reason"],
            ),
        }
    }
}

impl Sent {
    pub(crate) fn new(m: &Metrics) -> Self {
        Self {
            lag: m.float_gauges(
                "meridian_replication_lag_seconds",
                "Age of the oldest task that a remote cluster has not acknowledged, across this host's shards.",
                &["remote_cluster"],
            ),
            fill: m.float_gauge(
                "meridian_replication_kept_ratio",
                "Replication tasks retained by this host's fullest shard, as a fraction of the limit. At 1, the oldest tasks are dropped.",
            ),
            needs_resync: m.gauges(
                "meridian_replication_streams_needing_resync",
                "Streams of this host's shards whose remote cluster lost its database or was offline longer than tasks are retained.",
                &["remote_cluster"],
            ),
            pending: m.gauges(
                "meridian_replication_unacknowledged_tasks",
                "Tasks that a remote cluster has not acknowledged, across this host's shards.",
                &["remote_cluster"],
            ),
        }
    }
}
