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

/// Counters of archival, by namespace.
#[derive(Clone)]
pub struct ArchivalMeters {
    /// All attempts.
    pub attempts: IntCounterVec,
    /// The failed attempts.
    pub errors: IntCounterVec,
}

impl ArchivalMeters {
    /// Registers them.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            attempts: metrics.counters(
                "archival_attempts",
                "Attempts to archive a closed run, or to verify its archive before deleting it.",
                &["namespace"],
            ),
            errors: metrics.counters(
                "archival_errors",
                "Archival attempts that failed. The run stays in the database and is retried.",
                &["namespace"],
            ),
        }
    }
}
