//! The metrics of a gateway.

use cluster_runtime::Metrics;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

pub(crate) struct GatewayMetrics {
    pub cluster_up: IntGaugeVec,
    pub attempts: IntCounterVec,
    pub repeated: IntCounter,
    pub open: IntGauge,
    pub held: IntGauge,
    pub memory: IntGauge,
    pub memory_max: IntGauge,
    pub name_conflicts: IntGauge,
    pub no_cluster: IntCounter,
    pub unknown_outcome: IntCounter,
    pub memory_limit: IntCounter,
}

/// Adds one to a gauge until it is dropped, which also covers a call that its client cancels.
pub(crate) struct Counted<'a>(&'a IntGauge);

impl GatewayMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let failed = metrics.counters(
            "meridian_gateway_failed_calls_total",
            "Calls whose failure a gateway could not hide, by reason.",
            &["reason"],
        );
        Self {
            cluster_up: metrics.gauges(
                "meridian_gateway_cluster_up",
                "1 if a gateway can read the routes at this address, otherwise 0.",
                &["address"],
            ),
            attempts: metrics.counters(
                "meridian_gateway_attempts_total",
                "Calls that a gateway has sent to this address, including repeats.",
                &["address"],
            ),
            repeated: metrics.counter(
                "meridian_gateway_repeats_total",
                "Attempts of a gateway that followed a failed one.",
            ),
            open: metrics.gauge(
                "meridian_gateway_open_calls",
                "Calls in a gateway, including long polls.",
            ),
            held: metrics.gauge(
                "meridian_gateway_held_calls",
                "Calls that wait in a gateway for a cluster.",
            ),
            memory: metrics.gauge(
                "meridian_gateway_memory_bytes",
                "Memory of a gateway's connections, requests and responses.",
            ),
            memory_max: metrics.gauge(
                "meridian_gateway_memory_limit_bytes",
                "A gateway's --max-call-memory-mib, in bytes.",
            ),
            name_conflicts: metrics.gauge(
                "meridian_gateway_name_conflicts",
                "Names that a gateway's clusters use for different namespaces.",
            ),
            no_cluster: failed.with_label_values(&["no_cluster"]),
            unknown_outcome: failed.with_label_values(&["unknown_outcome"]),
            memory_limit: failed.with_label_values(&["memory_limit"]),
        }
    }
}

impl<'a> Counted<'a> {
    pub(crate) fn new(gauge: &'a IntGauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
