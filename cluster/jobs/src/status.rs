//! Reports the outcomes of a job's runs in metrics and logs.

use cluster_runtime::{Metrics, SharedClock};
use prometheus::Gauge;

use crate::job::Outcome;

pub(crate) struct Status {
    name: &'static str,
    clock: SharedClock,
    last_success: Gauge,
    last_error: Gauge,
    consecutive_failures: u64,
}

impl Status {
    pub fn new(name: &'static str, clock: SharedClock, metrics: &Metrics) -> Self {
        // The label is not called `job`, because Prometheus uses that name for the scrape job.
        let last_success = metrics.float_gauges(
            "meridian_job_last_success_timestamp_seconds",
            "When a background job last succeeded in this process, in Unix time. 0 means never.",
            &["task"],
        );
        let last_error = metrics.float_gauges(
            "meridian_job_last_error_timestamp_seconds",
            "When a background job last failed in this process, in Unix time. 0 means never.",
            &["task"],
        );
        Self {
            name,
            clock,
            last_success: last_success.with_label_values(&[name]),
            last_error: last_error.with_label_values(&[name]),
            consecutive_failures: 0,
        }
    }

    pub fn record(&mut self, outcome: Outcome) {
        let task = self.name;
        let now = self.clock.now_nanos() as f64 / 1e9;
        match outcome {
            Outcome::Succeeded => {
                self.last_success.set(now);
                let failures = std::mem::take(&mut self.consecutive_failures);
                if 0 < failures {
                    tracing::info!(task, failures, "background job succeeded again");
                }
            }
            Outcome::Skipped => {}
            Outcome::Failed(error) => {
                self.last_error.set(now);
                self.consecutive_failures += 1;
                let failures = self.consecutive_failures;
                // An outage fails every run, so the lines become rarer the longer it lasts.
                if failures.is_power_of_two() {
                    tracing::info!(task, failures, error, "background job failed; retrying");
                } else {
                    tracing::debug!(task, failures, error, "background job failed; retrying");
                }
            }
        }
    }
}
