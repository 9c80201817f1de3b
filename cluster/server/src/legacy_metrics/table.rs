//! How each metric of release 0.1.0 follows from the current metrics.

use prometheus::proto::{
    Metric,
    MetricType::{COUNTER, GAUGE, HISTOGRAM},
};

use super::{LegacyMetric, Term};

/// Every metric that is exported under an old name.
pub const LEGACY_METRICS: &[LegacyMetric] = &[
    LegacyMetric {
        name: "frontend_requests_total",
        kind: COUNTER,
        labels: &["operation", "code"],
        help: "Completed frontend calls, by operation and gRPC code.",
        terms: &[
            plus("service_requests", |s| frontend(s, Some("OK"))),
            minus("service_error_with_type", |s| frontend(s, Some("OK"))),
            plus("service_error_with_type", |s| {
                frontend(s, Some(&grpc_code(s)))
            }),
        ],
    },
    LegacyMetric {
        name: "frontend_request_seconds",
        kind: HISTOGRAM,
        labels: &["operation"],
        help: "Duration of frontend calls, including long polls.",
        terms: &[plus("service_latency", |s| frontend(s, None))],
    },
    LegacyMetric {
        name: "frontend_running_calls",
        kind: GAUGE,
        labels: &["operation"],
        help: "Frontend calls in flight.",
        terms: &[plus("service_pending_requests", |s| frontend(s, None))],
    },
    LegacyMetric {
        name: "frontend_forwarded_total",
        kind: COUNTER,
        labels: &["operation", "code"],
        help: "Calls forwarded to another cluster, by operation and gRPC code.",
        terms: &[
            plus("client_redirection_requests", |s| operation(s, Some("OK"))),
            minus("client_redirection_errors", |s| operation(s, Some("OK"))),
            plus("client_redirection_errors", |s| {
                operation(s, Some(&grpc_code(s)))
            }),
        ],
    },
    LegacyMetric {
        name: "history_refusals_total",
        kind: COUNTER,
        labels: &["rpc", "code"],
        help: "Failed calls of the history service, by RPC and gRPC code.",
        terms: &[plus("service_error_with_type", history_failure)],
    },
    LegacyMetric {
        name: "meridian_matching_sync_matched_total",
        kind: COUNTER,
        labels: &[],
        help: "Tasks matched to a waiting poller without a database write.",
        terms: &[plus("poll_success_sync", |_| Some(Vec::new()))],
    },
    LegacyMetric {
        name: "meridian_matching_empty_polls_total",
        kind: COUNTER,
        labels: &[],
        help: "Polls that returned no task.",
        terms: &[plus("poll_timeouts", |_| Some(Vec::new()))],
    },
    LegacyMetric {
        name: "meridian_shards_owned",
        kind: GAUGE,
        labels: &[],
        help: "Shards that this process owns.",
        terms: &[plus("numshards_gauge", |_| Some(Vec::new()))],
    },
    LegacyMetric {
        name: "meridian_queue_tasks_total",
        kind: COUNTER,
        labels: &["queue", "verdict"],
        help: "Attempts to execute history tasks, by queue and outcome.",
        terms: &[
            plus("task_requests", |s| queue(s, Some("done"))),
            minus("task_errors", |s| queue(s, Some("done"))),
            plus("task_errors", |s| queue(s, Some("retry"))),
            minus(TASK_WAITS, |s| queue(s, Some("done"))),
            plus(TASK_WAITS, |s| queue(s, Some("park"))),
            minus("task_terminal_failures", |s| queue(s, Some("done"))),
            plus("task_terminal_failures", |s| queue(s, Some("poison"))),
        ],
    },
    LegacyMetric {
        name: "meridian_queue_task_seconds",
        kind: HISTOGRAM,
        labels: &["queue"],
        help: "Duration of one attempt to execute a history task.",
        terms: &[plus("task_latency_processing", |s| queue(s, None))],
    },
    LegacyMetric {
        name: "meridian_replication_tasks_total",
        kind: COUNTER,
        labels: &["remote_cluster", "outcome"],
        help: "Received replication tasks, by outcome.",
        terms: &[
            plus("replication_tasks_applied", |s| source(s, Some("applied"))),
            plus("replication_duplicated_task", |s| {
                source(s, Some("duplicate"))
            }),
            plus("replication_tasks_skipped", |s| source(s, Some("skipped"))),
            plus("replication_tasks_failed", |s| {
                source(s, Some("dead_letter"))
            }),
        ],
    },
    LegacyMetric {
        name: "meridian_replication_latency_seconds",
        kind: HISTOGRAM,
        labels: &["remote_cluster"],
        help: "Time from creating a task in the source cluster to applying it durably here.",
        terms: &[plus("replication_latency", |s| source(s, None))],
    },
];

const TASK_WAITS: &str = "task_dependency_task_not_completed";

type Labels = Option<Vec<String>>;

const fn plus(source: &'static str, relabel: fn(&Metric) -> Labels) -> Term {
    Term {
        source,
        sign: 1.0,
        relabel,
    }
}

const fn minus(source: &'static str, relabel: fn(&Metric) -> Labels) -> Term {
    Term {
        sign: -1.0,
        ..plus(source, relabel)
    }
}

fn label<'a>(series: &'a Metric, name: &str) -> &'a str {
    let pair = series.get_label().iter().find(|pair| pair.name() == name);
    pair.map_or("", |pair| pair.value())
}

fn values(first: &str, second: Option<&str>) -> Vec<String> {
    [first].into_iter().chain(second).map(Into::into).collect()
}

fn operation(series: &Metric, code: Option<&str>) -> Labels {
    Some(values(label(series, "operation"), code))
}

fn frontend(series: &Metric, code: Option<&str>) -> Labels {
    operation(series, code).filter(|_| label(series, "service_name") == "frontend")
}

fn source(series: &Metric, outcome: Option<&str>) -> Labels {
    Some(values(label(series, "source_cluster"), outcome))
}

fn queue(series: &Metric, verdict: Option<&str>) -> Labels {
    match label(series, "operation") {
        name if name.starts_with("Transfer") => Some(values("transfer", verdict)),
        name if name.starts_with("Timer") => Some(values("timer", verdict)),
        _ => None,
    }
}

/// Release 0.1.0 did not count calls that their caller abandoned.
fn history_failure(series: &Metric) -> Labels {
    let error = label(series, "error_type");
    let is_counted = label(series, "service_name") == "history" && error != "Canceled";
    is_counted.then(|| values(&snake_case(label(series, "operation")), Some(error)))
}

/// Converts an `error_type` such as `NotFound` to the gRPC spelling, `NOT_FOUND`.
fn grpc_code(series: &Metric) -> String {
    match label(series, "error_type") {
        "Canceled" => "CANCELLED".to_owned(),
        other => snake_case(other).to_ascii_uppercase(),
    }
}

fn snake_case(camel: &str) -> String {
    let mut snake = String::new();
    for letter in camel.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
