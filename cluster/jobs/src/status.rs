//! Reports the outcomes of a job's runs in metrics and logs.
//!
//! A job has failed while its last error is newer than its last success. A keyed job has several
//! parts, so a success counts only while no part is failing.

use std::sync::Arc;

use cluster_runtime::{Metrics, SharedClock};
use parking_lot::Mutex;
use prometheus::Gauge;

use crate::job::Outcome;

/// The gauges of one job.
pub(crate) struct JobStatus {
    name: &'static str,
    clock: SharedClock,
    last_success: Gauge,
    last_error: Gauge,
    /// The parts whose last run has failed. The gauges are set under this lock, or a success could
    /// overwrite a concurrent failure.
    failing_parts: Mutex<usize>,
}

/// Records the runs of a plain job, the listings of a keyed job, or the rounds of one key. Once it is
/// dropped, its last failure no longer counts.
pub(crate) struct PartStatus {
    job: Arc<JobStatus>,
    key: Option<String>,
    consecutive_failures: u64,
}

impl JobStatus {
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
            failing_parts: Mutex::new(0),
        }
    }

    pub fn part(self: &Arc<Self>, key: Option<String>) -> PartStatus {
        PartStatus {
            job: self.clone(),
            key,
            consecutive_failures: 0,
        }
    }

    fn now_seconds(&self) -> f64 {
        self.clock.now_nanos() as f64 / 1e9
    }
}

impl PartStatus {
    pub fn record(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Succeeded => self.succeeded(),
            Outcome::Skipped => {}
            Outcome::Failed(error) => self.failed(&error),
        }
    }

    fn succeeded(&mut self) {
        let failures = std::mem::take(&mut self.consecutive_failures);
        {
            let mut failing_parts = self.job.failing_parts.lock();
            *failing_parts -= usize::from(0 < failures);
            if *failing_parts == 0 {
                self.job.last_success.set(self.job.now_seconds());
            }
        }
        if 0 < failures {
            let task = self.job.name;
            let key = self.key.as_deref();
            tracing::info!(task, key, failures, "background job succeeded again");
        }
    }

    fn failed(&mut self, error: &str) {
        self.consecutive_failures += 1;
        let failures = self.consecutive_failures;
        {
            let mut failing_parts = self.job.failing_parts.lock();
            *failing_parts += usize::from(failures == 1);
            self.job.last_error.set(self.job.now_seconds());
        }
        let task = self.job.name;
        let key = self.key.as_deref();
        // An outage fails every run, so the lines become rarer the longer it lasts.
        if failures.is_power_of_two() {
            tracing::info!(
                task,
                key,
                failures,
                error,
                "background job failed; retrying"
            );
        } else {
            tracing::debug!(
                task,
                key,
                failures,
                error,
                "background job failed; retrying"
            );
        }
    }
}

impl Drop for PartStatus {
    fn drop(&mut self) {
        *self.job.failing_parts.lock() -= usize::from(0 < self.consecutive_failures);
    }
}
