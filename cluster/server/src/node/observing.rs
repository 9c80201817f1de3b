//! Metrics of the node as a whole: its build, its store, its dead-letter
//! queues, and which namespaces are held back or active. Names are Temporal's where there is one.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use cluster_runtime::{
    task::{TaskKind, Tasks},
    telemetry::Metrics,
};
use namespaces::{Clusters, Registry};
use parking_lot::Mutex;
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGaugeVec};
use proto_ids::maps::{HashMap, HashSet};
use schema_sql::{Stats, WalCounters};
use schema_store::{
    observed::{Failure, Observer, Part},
    queue::{QueueInfo, QueueStore},
};
use tokio::time::Instant;

/// Limits the statements that frequent scrapes can cause.
const STATS_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// How often the lengths of dead letter queues are read.
const LETTERS_EVERY: Duration = Duration::from_secs(10);
/// The prefixes of queues that hold logs. They can have millions of messages.
const LOGS: [&str; 2] = [cluster_audit::COPIES, cluster_shard::TOMBSTONES];
/// A database call of 0.5.0 that no store makes any more. Its series stay at zero, so that queries
/// that name it still return a result.
const UNUSED_OPERATION: &str = "CountTasks";

/// Tells once which program runs, so that a dashboard can show versions and restarts.
pub(super) fn program(metrics: &Metrics) {
    let labels = ["build_version", "build_platform"];
    let platform = format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS);
    metrics
        .gauges(
            "build_information",
            "Always 1. The labels identify the build.",
            &labels,
        )
        .with_label_values(&[env!("CARGO_PKG_VERSION"), &platform])
        .set(1);
    metrics
        .counter("restarts", "Incremented once at each process start.")
        .inc();
}

/// Counts the store's calls.
pub(super) struct StoreMetrics {
    main: PartMetrics,
    visibility: PartMetrics,
}

struct PartMetrics {
    requests: IntCounterVec,
    errors: IntCounterVec,
    by_type: IntCounterVec,
    latency: HistogramVec,
}

impl StoreMetrics {
    pub(super) fn new(metrics: &Metrics) -> Arc<Self> {
        let main = PartMetrics::new(metrics, "persistence");
        main.requests.with_label_values(&[UNUSED_OPERATION]);
        main.latency.with_label_values(&[UNUSED_OPERATION]);
        Arc::new(Self {
            main,
            visibility: PartMetrics::new(metrics, "visibility_persistence"),
        })
    }
}

impl PartMetrics {
    fn new(metrics: &Metrics, prefix: &str) -> Self {
        let name = |what: &str| format!("{prefix}_{what}");
        Self {
            requests: metrics.counters(&name("requests"), "Database calls.", &["operation"]),
            errors: metrics.counters(
                &name("errors"),
                "Database calls that failed because of a database error.",
                &["operation"],
            ),
            by_type: metrics.counters(
                &name("error_with_type"),
                "Failed database calls, by error type.",
                &["operation", "error_type"],
            ),
            latency: metrics.latencies(
                &name("latency"),
                "Duration of database calls in seconds.",
                &["operation"],
            ),
        }
    }
}

impl Observer for StoreMetrics {
    fn called(
        &self,
        part: Part,
        operation: &'static str,
        took: Duration,
        failure: Option<Failure>,
    ) {
        let part = match part {
            Part::Main => &self.main,
            Part::Visibility => &self.visibility,
        };
        let labels = [operation];
        part.requests.with_label_values(&labels).inc();
        part.latency
            .with_label_values(&labels)
            .observe(took.as_secs_f64());
        let Some(failure) = failure else { return };
        part.by_type
            .with_label_values(&[operation, failure.kind])
            .inc();
        if failure.is_the_stores {
            part.errors.with_label_values(&labels).inc();
        }
    }
}

/// A counter that follows a number counted elsewhere.
struct Followed {
    counter: IntCounter,
    seen: AtomicU64,
}

impl Followed {
    fn new(counter: IntCounter) -> Self {
        let seen = AtomicU64::new(0);
        Self { counter, seen }
    }

    /// Adds what was added. A number that fell was reset where it is counted, and what it counts since is added.
    fn follow(&self, now: &AtomicU64) {
        let now = now.load(Ordering::Relaxed);
        let seen = self.seen.swap(now, Ordering::Relaxed);
        self.counter.inc_by(now.checked_sub(seen).unwrap_or(now));
    }
}

/// Reads the store's counters of its log whenever the metrics are exported.
pub(super) fn log_counters(
    stats: Arc<Stats>,
    counters: WalCounters,
    metrics: &Metrics,
    tasks: &Tasks,
) {
    let syncs = Followed::new(metrics.counter(
        "meridian_store_fsyncs_total",
        "Syncs of the database's write-ahead log. For PostgreSQL, it covers the whole server.",
    ));
    let bytes = Followed::new(metrics.counter(
        "meridian_store_wal_bytes_total",
        "Bytes written to the write-ahead log, if the database reports them.",
    ));
    let metrics = metrics.clone();
    let followed = Arc::new((counters, stats, syncs, bytes));
    tasks.spawn_restarting(TaskKind::Background, "store-stats", move || {
        let followed = followed.clone();
        let mut exports = metrics.subscribe_to_exports();
        async move {
            let (counters, stats, syncs, bytes) = &*followed;
            while let Some(export) = exports.recv().await {
                if let Err(error) = counters.read().await {
                    tracing::debug!(%error, "the store's counters cannot be read");
                }
                syncs.follow(&stats.wal_syncs);
                bytes.follow(&stats.wal_bytes);
                drop(export);
                tokio::time::sleep(STATS_INTERVAL_MIN).await;
            }
        }
    });
}

/// How many messages wait in each dead letter queue.
pub(super) fn dead_letters(queues: Arc<dyn QueueStore>, metrics: &Metrics, tasks: &Tasks) {
    let waiting = metrics.gauges(
        "meridian_dead_letters",
        "Messages in each dead-letter queue.",
        &["queue"],
    );
    let known = Arc::new(Mutex::new(HashSet::default()));
    tasks.spawn_restarting(TaskKind::Background, "dead-letter-count", move || {
        let (queues, waiting, known) = (queues.clone(), waiting.clone(), known.clone());
        async move {
            loop {
                match queues.queue_list_except(&LOGS).await {
                    Ok(found) => report_dead_letters(found, &waiting, &mut known.lock()),
                    Err(error) => tracing::debug!(%error, "dead letters cannot be counted"),
                }
                tokio::time::sleep(LETTERS_EVERY).await;
            }
        }
    });
}

/// A queue that was told of before and is gone has nothing waiting any more.
fn report_dead_letters(found: Vec<QueueInfo>, waiting: &IntGaugeVec, known: &mut HashSet<String>) {
    let mut gone = std::mem::take(known);
    for queue in found.into_iter().filter(|q| is_dead_letters(&q.name)) {
        waiting.with_label_values(&[&queue.name]).set(queue.len);
        gone.remove(&queue.name);
        known.insert(queue.name);
    }
    for name in gone {
        waiting.with_label_values(&[&name]).set(0);
    }
}

/// Logs are kept in queues, too; those are never empty and nobody has to look at them.
pub fn is_dead_letters(queue: &str) -> bool {
    queue != namespaces::QUEUE && !LOGS.iter().any(|log| queue.starts_with(log))
}

/// Which namespaces are active here, their versions, and how long their writes were held back.
pub(super) fn namespaces(registry: Registry, clusters: Clusters, metrics: &Metrics, tasks: &Tasks) {
    let active = metrics.gauges(
        "meridian_namespace_active",
        "1 if the namespace is active in this cluster, otherwise 0.",
        &["namespace"],
    );
    let version = metrics.gauges(
        "meridian_namespace_failover_version",
        "The namespace's failover version.",
        &["namespace"],
    );
    let held = metrics.gauges(
        "meridian_namespace_handover",
        "1 while writes to the namespace are paused for a handover, otherwise 0.",
        &["namespace"],
    );
    let holds = metrics.latencies(
        "meridian_namespace_handover_seconds",
        "Duration of a namespace's write pauses, as this process observed them.",
        &["namespace"],
    );
    let published = Arc::new(NamespaceMetrics {
        active,
        version,
        held,
        holds,
    });
    tasks.spawn_restarting(TaskKind::Background, "namespace-metrics", move || {
        let (registry, clusters, published) =
            (registry.clone(), clusters.clone(), published.clone());
        async move { published.follow(&registry, &clusters).await }
    });
}

struct NamespaceMetrics {
    active: IntGaugeVec,
    version: IntGaugeVec,
    held: IntGaugeVec,
    holds: HistogramVec,
}

impl NamespaceMetrics {
    async fn follow(&self, registry: &Registry, clusters: &Clusters) {
        let mut changed = registry.watch_paced();
        let mut since = HashMap::default();
        loop {
            let here = clusters.current_name();
            for namespace in registry.all() {
                let labels = [namespace.name.as_str()];
                let gauge =
                    |gauge: &IntGaugeVec, value| gauge.with_label_values(&labels).set(value);
                gauge(&self.active, i64::from(namespace.is_active_in(&here)));
                gauge(&self.version, namespace.failover_version.get());
                gauge(&self.held, i64::from(namespace.pause.is_on()));
                if namespace.pause.is_on() {
                    since
                        .entry(namespace.id.clone())
                        .or_insert_with(Instant::now);
                } else if let Some(begun) = since.remove(&namespace.id) {
                    let seconds = begun.elapsed().as_secs_f64();
                    self.holds.with_label_values(&labels).observe(seconds);
                }
            }
            changed.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_never_falls_when_its_source_starts_again() {
        let metrics = Metrics::new();
        let followed = Followed::new(metrics.counter("x_total", "x"));
        for (now, published) in [(5, 5), (7, 7), (2, 9), (3, 10)] {
            followed.follow(&AtomicU64::new(now));
            assert_eq!(followed.counter.get(), published);
        }
    }

    #[test]
    fn the_stores_failures_are_told_apart_from_refusals() {
        let metrics = Metrics::of_cluster("west");
        let store = StoreMetrics::new(&metrics);
        let ended = |failure| store.called(Part::Main, "GetShard", Duration::ZERO, failure);
        ended(None);
        ended(Some(Failure {
            kind: "ConditionFailed",
            is_the_stores: false,
        }));
        ended(Some(Failure {
            kind: "Unavailable",
            is_the_stores: true,
        }));
        program(&metrics);
        let text = metrics.text();
        for line in [
            "persistence_requests{operation=\"GetShard\",cluster=\"west\"} 3",
            "persistence_errors{operation=\"GetShard\",cluster=\"west\"} 1",
            "persistence_error_with_type{error_type=\"ConditionFailed\",operation=\"GetShard\",cluster=\"west\"} 1",
            "restarts{cluster=\"west\"} 1",
            "build_information{build_platform=",
        ] {
            assert!(text.contains(line), "{line} is missing:\n{text}");
        }
    }
}
