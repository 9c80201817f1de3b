//! Metrics of the history service.

use cluster_rpc::service_metrics::{ServiceMetrics, Serving};
use cluster_runtime::Metrics;
use prometheus::IntCounterVec;
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus;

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

/// Counters of closed workflow runs, with Temporal's names and labels.
pub struct CompletionMeters([(WorkflowExecutionStatus, IntCounterVec); 6]);

impl CompletionMeters {
    /// Registers them.
    pub fn new(metrics: &Metrics) -> Self {
        use WorkflowExecutionStatus as Status;
        const LABELS: &[&str] = &["service_name", "operation", "namespace"];
        Self([
            (
                Status::Completed,
                metrics.counters("workflow_success", "Workflow runs that completed.", LABELS),
            ),
            (
                Status::Failed,
                metrics.counters("workflow_failed", "Workflow runs that failed.", LABELS),
            ),
            (
                Status::Canceled,
                metrics.counters(
                    "workflow_cancel",
                    "Workflow runs that were canceled.",
                    LABELS,
                ),
            ),
            (
                Status::Terminated,
                metrics.counters(
                    "workflow_terminate",
                    "Workflow runs that were terminated.",
                    LABELS,
                ),
            ),
            (
                Status::TimedOut,
                metrics.counters("workflow_timeout", "Workflow runs that timed out.", LABELS),
            ),
            (
                Status::ContinuedAsNew,
                metrics.counters(
                    "workflow_continued_as_new",
                    "Workflow runs that continued as new.",
                    LABELS,
                ),
            ),
        ])
    }

    /// Counts a run that closed with `status`.
    pub fn count(&self, namespace: &str, status: WorkflowExecutionStatus) {
        if let Some((_, counter)) = self.0.iter().find(|(counted, _)| *counted == status) {
            counter
                .with_label_values(&["history", "CompletionStats", namespace])
                .inc();
        }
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
