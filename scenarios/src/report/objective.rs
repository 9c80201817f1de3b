//! The recovery objectives of a drill, each beside its measurement.

use serde::Serialize;

use crate::{
    check::Measured,
    definition::{Limits, Loss, Span},
};

/// A limit on the recovery point or the recovery time.
#[derive(Clone, Debug, Serialize)]
pub struct Objective {
    /// `RPO` or `RTO`.
    pub name: String,
    /// The objective.
    pub limit_ms: u64,
    /// The measurement, if one could be taken.
    pub measured_ms: Option<u64>,
    /// Whether the measurement is within the objective.
    pub met: bool,
}

impl Objective {
    /// Returns the objectives that `limits` sets. A drill that allows no loss has an RPO of zero.
    pub(super) fn all(limits: &Limits, measured: &Measured) -> Vec<Self> {
        let no_loss = (limits.loss == Loss::None).then_some(Span::seconds(0));
        let pairs = [
            ("RPO", limits.rpo.or(no_loss), measured.rpo_ms),
            ("RTO", limits.rto, measured.rto_ms),
        ];
        let objectives = pairs.into_iter().filter_map(|(name, limit, measured_ms)| {
            let limit_ms = u64::try_from(limit?.get().as_millis()).unwrap_or(u64::MAX);
            Some(Self {
                name: name.to_owned(),
                limit_ms,
                measured_ms,
                met: measured_ms.is_some_and(|ms| ms <= limit_ms),
            })
        });
        objectives.collect()
    }

    /// Returns the objective and the measurement as text.
    pub(super) fn texts(&self) -> (String, String) {
        let seconds = |ms: u64| format!("{:.3} s", ms as f64 / 1000.0);
        let measured = self.measured_ms.map(seconds);
        let measured = measured.unwrap_or_else(|| "not measured".to_owned());
        (seconds(self.limit_ms), measured)
    }
}
