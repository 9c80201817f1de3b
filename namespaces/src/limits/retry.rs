//! The value of Temporal's settings for default retry policies.

use std::{fmt, time::Duration};

use cluster_runtime::settings::{Setting, Value};

/// Values for the unset fields of a retry policy.
#[derive(Clone, Copy, PartialEq)]
pub struct RetryDefaults {
    /// The first backoff.
    pub initial_interval: Duration,
    /// The longest backoff, as a multiple of the first.
    pub maximum_interval_coefficient: f64,
    /// The growth of the backoff with each attempt.
    pub backoff_coefficient: f64,
    /// 0 means no limit.
    pub maximum_attempts: i32,
}

impl RetryDefaults {
    /// Temporal's defaults.
    pub const TEMPORAL: Self = Self {
        initial_interval: Duration::from_secs(1),
        maximum_interval_coefficient: 100.0,
        backoff_coefficient: 2.0,
        maximum_attempts: 0,
    };
}

impl Setting for RetryDefaults {
    const KIND: &'static str = "a map with a positive InitialIntervalInSeconds, a \
        MaximumIntervalCoefficient and BackoffCoefficient of 1 or more, and MaximumAttempts";

    fn read(value: &Value) -> Option<Self> {
        let Value::Map(fields) = value else {
            return None;
        };
        let coefficient = |value| f64::read(value).filter(|n| (1.0..=f64::MAX).contains(n));
        let mut read = Self::TEMPORAL;
        for (name, value) in fields {
            match name.to_lowercase().as_str() {
                "initialintervalinseconds" => {
                    read.initial_interval = Duration::read(value).filter(|d| !d.is_zero())?;
                }
                "maximumintervalcoefficient" => {
                    read.maximum_interval_coefficient = coefficient(value)?;
                }
                "backoffcoefficient" => read.backoff_coefficient = coefficient(value)?,
                "maximumattempts" => {
                    read.maximum_attempts = i32::read(value).filter(|n| 0 <= *n)?
                }
                _ => return None,
            }
        }
        Some(read)
    }
}

/// The form of the settings file, which the reference shows.
impl fmt::Debug for RetryDefaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{{ InitialIntervalInSeconds: {}, MaximumIntervalCoefficient: {}, \
             BackoffCoefficient: {}, MaximumAttempts: {} }}",
            self.initial_interval.as_secs_f64(),
            self.maximum_interval_coefficient,
            self.backoff_coefficient,
            self.maximum_attempts
        )
    }
}
