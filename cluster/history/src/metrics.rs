//! Metrics of the history service.

use cluster_rpc::service_metrics::{ServiceMetrics, Serving};
use cluster_runtime::Metrics;
use prometheus::IntCounterVec;

/// The service's meters.
pub struct Meters {
    service: ServiceMetrics,
}

impl Meters {
    /// Registers them.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            service: ServiceMetrics::new("history", metrics),
        }
    }

    /// A call begins.
    pub fn begin(&self, rpc: &'static str) -> Serving<'_> {
        self.service.begin(rpc)
    }
}

/// Calls to Nexus handlers.
pub fn outbound_requests(metrics: &Metrics) -> IntCounterVec {
    metrics.counters(
        "nexus_outbound_requests",
        "Calls that start or cancel a workflow's Nexus operation, by endpoint and outcome.",
        &["namespace", "destination", "method", "outcome"],
    )
}
