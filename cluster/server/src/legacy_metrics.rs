//! Metrics of release 0.1.0 that 0.2.0 renamed. They are computed from their replacements at each
//! scrape, so requests pay nothing for them.

use std::{collections::BTreeMap, sync::Arc};

use cluster_runtime::telemetry::Metrics;
use parking_lot::Mutex;
use prometheus::{
    TextEncoder,
    proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType},
};

mod table;

pub use table::LEGACY_METRICS;

/// A metric that is still exported under its name from release 0.1.0.
pub struct LegacyMetric {
    /// The old name.
    pub name: &'static str,
    /// Counter, gauge or histogram.
    pub kind: MetricType,
    /// The old label names.
    pub labels: &'static [&'static str],
    /// What it measures.
    pub help: &'static str,
    terms: &'static [Term],
}

/// One current metric that is added to or subtracted from a legacy metric.
struct Term {
    source: &'static str,
    sign: f64,
    /// Maps a series of the source to the legacy label values, or to `None` to leave it out.
    relabel: fn(&Metric) -> Option<Vec<String>>,
}

/// The sum of several series.
#[derive(Default)]
struct Total {
    /// The value, or the sum of a histogram's observations.
    value: f64,
    count: u64,
    buckets: Vec<Bucket>,
}

/// Encodes all metrics, current and legacy, in the Prometheus text format.
#[derive(Clone)]
pub(crate) struct Exporter {
    metrics: Metrics,
    /// The highest exported value of each legacy counter. A scrape is not atomic, so a difference
    /// of two counters can dip, and Prometheus would read the dip as a counter reset.
    highest: Arc<Mutex<BTreeMap<SeriesKey, f64>>>,
}

type SeriesKey = (&'static str, Vec<String>);

impl LegacyMetric {
    /// Names of the metrics that replace it.
    pub fn replacements(&self) -> Vec<&'static str> {
        let mut names: Vec<_> = self.terms.iter().map(|term| term.source).collect();
        names.dedup();
        names
    }

    fn totals(&self, current: &[MetricFamily]) -> BTreeMap<Vec<String>, Total> {
        let mut totals = BTreeMap::<_, Total>::new();
        if self.labels.is_empty() {
            totals.insert(Vec::new(), Total::default());
        }
        for term in self.terms {
            let source = current.iter().filter(|family| family.name() == term.source);
            for series in source.flat_map(MetricFamily::get_metric) {
                if let Some(labels) = (term.relabel)(series) {
                    let total = totals.entry(labels).or_default();
                    total.add(self.kind, term.sign, series);
                }
            }
        }
        totals
    }
}

impl Total {
    fn add(&mut self, kind: MetricType, sign: f64, series: &Metric) {
        match kind {
            MetricType::COUNTER => self.value += sign * series.get_counter().get_value(),
            MetricType::HISTOGRAM => {
                let histogram = series.get_histogram();
                self.value += histogram.get_sample_sum();
                self.count += histogram.get_sample_count();
                let added = histogram.get_bucket();
                self.buckets.resize(added.len(), Bucket::default());
                for (sum, bucket) in self.buckets.iter_mut().zip(added) {
                    sum.set_upper_bound(bucket.upper_bound());
                    sum.set_cumulative_count(sum.cumulative_count() + bucket.cumulative_count());
                }
            }
            _ => self.value += sign * series.get_gauge().get_value(),
        }
    }

    fn into_series(self, kind: MetricType, labels: Vec<LabelPair>) -> Metric {
        let mut series = Metric::from_label(labels);
        match kind {
            MetricType::COUNTER => {
                let mut counter = Counter::default();
                counter.set_value(self.value);
                series.set_counter(counter);
            }
            MetricType::HISTOGRAM => {
                let mut histogram = Histogram::default();
                histogram.set_sample_sum(self.value);
                histogram.set_sample_count(self.count);
                histogram.set_bucket(self.buckets);
                series.set_histogram(histogram);
            }
            _ => {
                let mut gauge = Gauge::default();
                gauge.set_value(self.value);
                series.set_gauge(gauge);
            }
        }
        series
    }
}

impl Exporter {
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self {
            metrics,
            highest: Arc::default(),
        }
    }

    /// Returns the body of a scrape.
    pub(crate) fn text(&self) -> String {
        let mut families = self.metrics.registry().gather();
        let legacy = LEGACY_METRICS.iter();
        let legacy: Vec<_> = legacy.filter_map(|m| self.derive(m, &families)).collect();
        families.extend(legacy);
        let mut text = String::new();
        if let Err(error) = TextEncoder::new().encode_utf8(&families, &mut text) {
            tracing::warn!(%error, "cannot encode metrics; the scrape is incomplete");
        }
        text
    }

    /// Computes a legacy metric. Returns `None` if it has no series yet.
    fn derive(&self, legacy: &LegacyMetric, current: &[MetricFamily]) -> Option<MetricFamily> {
        let any_series = current.iter().flat_map(MetricFamily::get_metric).next()?;
        let cluster = any_series.get_label().iter();
        let cluster = cluster.filter(|pair| pair.name() == "cluster");
        let mut series = Vec::new();
        for (values, mut total) in legacy.totals(current) {
            if legacy.kind == MetricType::COUNTER {
                let mut highest = self.highest.lock();
                let highest = highest.entry((legacy.name, values.clone())).or_default();
                *highest = highest.max(total.value);
                total.value = *highest;
            }
            let labels = legacy.labels.iter().zip(values).map(|(name, value)| {
                let mut pair = LabelPair::default();
                pair.set_name((*name).to_owned());
                pair.set_value(value);
                pair
            });
            let labels = labels.chain(cluster.clone().cloned()).collect();
            series.push(total.into_series(legacy.kind, labels));
        }
        if series.is_empty() {
            return None;
        }
        let mut family = MetricFamily::default();
        family.set_name(legacy.name.to_owned());
        family.set_help(legacy.help.to_owned());
        family.set_field_type(legacy.kind);
        family.set_metric(series);
        Some(family)
    }
}

#[cfg(test)]
mod tests;
