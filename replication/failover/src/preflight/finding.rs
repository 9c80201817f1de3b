//! Builds the result of a check.

use proto_failover::meridian::failover::v1::{CheckResult, CheckStatus, Measurement, Severity};

/// What a preflight check found.
#[derive(Debug)]
pub struct Finding {
    status: CheckStatus,
    is_measured: bool,
    detail: String,
    remedy: String,
    measurements: Vec<Measurement>,
}

impl Finding {
    /// The check passed.
    pub fn pass(detail: impl Into<String>) -> Self {
        Self {
            status: CheckStatus::Pass,
            is_measured: true,
            detail: detail.into(),
            remedy: String::new(),
            measurements: Vec::new(),
        }
    }

    /// The check found a problem.
    pub fn fail(detail: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            status: CheckStatus::Fail,
            remedy: remedy.into(),
            ..Self::pass(detail)
        }
    }

    /// The check could not run.
    pub fn unknown(detail: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            status: CheckStatus::Unknown,
            ..Self::fail(detail, remedy)
        }
    }

    /// The check needs something that no cluster was asked for.
    pub(crate) fn not_measured() -> Self {
        Self {
            is_measured: false,
            ..Self::unknown("not measured", "Run `meridian preflight`")
        }
    }

    pub(crate) fn is_measured(&self) -> bool {
        self.is_measured
    }

    /// Adds a measurement.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl TryInto<i64>) -> Self {
        self.measurements.push(Measurement {
            name: name.to_owned(),
            value: value.try_into().unwrap_or(i64::MAX),
        });
        self
    }

    /// Attributes the finding to a check.
    pub fn into_result(self, name: &str, severity: Severity) -> CheckResult {
        CheckResult {
            name: name.to_owned(),
            status: self.status.into(),
            severity: severity.into(),
            detail: self.detail,
            remedy: self.remedy,
            measurements: self.measurements,
        }
    }
}
