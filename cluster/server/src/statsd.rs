//! Sends the metrics registry to a StatsD server.
//!
//! Each flush sends the change since the previous one, so recording a metric costs nothing extra.
//! The price is that timer values are interpolated from histogram buckets.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use cluster_runtime::{Metrics, TaskKind, Tasks};
use prometheus::proto::{Histogram, Metric, MetricType};
use tokio::{
    net::{UdpSocket, lookup_host},
    time::timeout,
};

use crate::config::StatsdConfig;

/// Values per timer and flush. A sample rate accounts for the other observations.
const TIMER_SAMPLES_MAX: u64 = 100;
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

struct Reporter {
    config: StatsdConfig,
    metrics: Metrics,
    /// The values at the previous flush, by StatsD name.
    counters: BTreeMap<String, f64>,
    buckets: BTreeMap<String, Vec<u64>>,
}

/// Flushes periodically, and once more when `tasks` stops.
pub(crate) fn start(config: StatsdConfig, metrics: Metrics, tasks: &Tasks) {
    let stop = tasks.token(TaskKind::Queue);
    let mut reporter = Reporter::new(config, metrics);
    tasks.spawn(TaskKind::Queue, "statsd", async move {
        let (mut is_last, mut was_failing) = (false, false);
        while !is_last {
            is_last = timeout(reporter.config.interval, stop.cancelled())
                .await
                .is_ok();
            let flushed = timeout(FLUSH_TIMEOUT, reporter.flush()).await;
            let flushed = flushed.unwrap_or_else(|elapsed| Err(elapsed.into()));
            if let (Err(error), false) = (&flushed, was_failing) {
                tracing::warn!(%error, "cannot send metrics to StatsD");
            }
            was_failing = flushed.is_err();
        }
    });
}

impl Reporter {
    fn new(config: StatsdConfig, metrics: Metrics) -> Self {
        Self {
            config,
            metrics,
            counters: BTreeMap::new(),
            buckets: BTreeMap::new(),
        }
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "only real processes export metrics"
    )]
    async fn flush(&mut self) -> io::Result<()> {
        // The name is resolved each time, because a restarted container has a new address.
        let server = lookup_host(&self.config.address)
            .await?
            .min_by_key(SocketAddr::is_ipv6);
        let server = server.ok_or(io::ErrorKind::AddrNotAvailable)?;
        let socket = match server {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?,
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await?,
        };
        self.metrics.prepare_export().await;
        for datagram in pack(self.collect_lines(), self.config.datagram_bytes_max) {
            socket.send_to(datagram.as_bytes(), server).await?;
        }
        Ok(())
    }

    fn collect_lines(&mut self) -> Vec<String> {
        let (mut lines, mut timers) = (Vec::new(), Vec::new());
        for family in self.metrics.registry().gather() {
            let is_duration =
                family.name().contains("latency") || family.name().ends_with("_seconds");
            for metric in family.get_metric() {
                let name = self.name(family.name(), metric);
                match family.get_field_type() {
                    MetricType::COUNTER => {
                        let total = metric.get_counter().get_value();
                        let added =
                            total - self.counters.insert(name.clone(), total).unwrap_or(0.0);
                        lines.extend((added > 0.0).then(|| format!("{name}:{added}|c")));
                    }
                    MetricType::GAUGE => lines.push(match metric.get_gauge().get_value() {
                        // StatsD reads a signed value as a change.
                        value if value < 0.0 => format!("{name}:0|g\n{name}:{value}|g"),
                        value => format!("{name}:{value}|g"),
                    }),
                    MetricType::HISTOGRAM => {
                        let scale = if is_duration { 1e3 } else { 1.0 };
                        timers.extend(self.timer_lines(&name, metric.get_histogram(), scale));
                    }
                    _ => {}
                }
            }
        }
        // A full receive buffer drops the end of a burst, and timers tolerate that best.
        lines.append(&mut timers);
        lines
    }

    /// Returns evenly spaced quantiles of the observations since the previous flush.
    fn timer_lines(&mut self, name: &str, histogram: &Histogram, scale: f64) -> Vec<String> {
        let buckets = histogram.get_bucket();
        let mut counts: Vec<u64> = buckets.iter().map(|b| b.cumulative_count()).collect();
        counts.push(histogram.get_sample_count());
        let previous = self.buckets.insert(name.to_owned(), counts.clone());
        for (count, before) in counts.iter_mut().zip(previous.unwrap_or_default()) {
            *count = count.saturating_sub(before);
        }
        let total = counts[buckets.len()];
        let samples = total.min(TIMER_SAMPLES_MAX);
        let rate = samples as f64 / total as f64;
        let suffix = if samples < total {
            format!("|@{rate}")
        } else {
            String::new()
        };
        let line = |sample: u64| {
            let rank = (sample as f64 + 0.5) / rate;
            let index = counts[..buckets.len()].partition_point(|count| (*count as f64) < rank);
            let (lower, below) = index
                .checked_sub(1)
                .map_or((0.0, 0.0), |i| (buckets[i].upper_bound(), counts[i] as f64));
            let upper = buckets.get(index).map_or(lower, |b| b.upper_bound());
            let value = lower + (upper - lower) * (rank - below) / (counts[index] as f64 - below);
            format!("{name}:{:.3}|ms{suffix}", value * scale)
        };
        (0..samples).map(line).collect()
    }

    fn name(&self, family: &str, metric: &Metric) -> String {
        let mut name = match self.config.prefix.as_str() {
            "" => family.to_owned(),
            prefix => format!("{prefix}.{family}"),
        };
        let labels: BTreeMap<_, _> = metric
            .get_label()
            .iter()
            .map(|l| (l.name(), l.value()))
            .collect();
        for (key, value) in labels {
            let value = escape(value);
            name += &match self.config.tag_separator.as_str() {
                "" => format!(".{key}.{value}"),
                separator => format!("{separator}{key}={value}"),
            };
        }
        name
    }
}

/// Percent-encodes the protocol's delimiters. Replacing them could merge two task queues.
fn escape(value: &str) -> String {
    let encoded: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
    encoded.replace('.', "%2E")
}

fn pack(lines: Vec<String>, bytes_max: usize) -> Vec<String> {
    let mut datagrams: Vec<String> = Vec::new();
    for line in lines {
        match datagrams.last_mut() {
            Some(last) if last.len() + line.len() < bytes_max => last.extend(["\n", &line]),
            _ => datagrams.push(line),
        }
    }
    datagrams
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reporter(tag_separator: &str) -> Reporter {
        let config = StatsdConfig {
            address: String::new(),
            prefix: "p".into(),
            interval: Duration::ZERO,
            datagram_bytes_max: 0,
            tag_separator: tag_separator.into(),
        };
        Reporter::new(config, Metrics::new())
    }

    #[test]
    fn counters_send_changes_and_labels_cannot_break_a_line() {
        for (separator, name) in [("", "p.n.q.a%3A%0A%2E"), (",", "p.n,q=a%3A%0A%2E")] {
            let mut reporter = reporter(separator);
            let counter = reporter.metrics.counters("n", "n", &["q"]);
            for added in [3, 2] {
                counter.with_label_values(&["a:\n."]).inc_by(added);
                assert_eq!(reporter.collect_lines(), [format!("{name}:{added}|c")]);
            }
            reporter.metrics.gauge("g", "g").set(-1);
            assert_eq!(reporter.collect_lines(), ["p.g:0|g\np.g:-1|g"]);
        }
    }

    #[test]
    fn timers_keep_their_count_and_distribution() {
        let mut reporter = reporter("");
        let timer = reporter.metrics.latency("latency", "l");
        timer.observe(0.012);
        assert_eq!(reporter.collect_lines(), ["p.latency:15.000|ms"]);
        (0..1_000).for_each(|n| timer.observe(if n < 900 { 0.001 } else { 99.0 }));
        let lines = reporter.collect_lines();
        let slow = lines.iter().filter(|l| *l == "p.latency:60000.000|ms|@0.1");
        assert_eq!((lines.len(), slow.count()), (100, 10));
    }

    #[test]
    fn datagrams_stay_within_the_limit() {
        let lines = || vec!["ab".to_owned(), "cd".to_owned()];
        assert_eq!(pack(lines(), 5), ["ab\ncd"]);
        assert_eq!(pack(lines(), 4), lines());
    }
}
