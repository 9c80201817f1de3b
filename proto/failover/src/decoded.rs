//! Reads the fields in which a released protocol marks an outcome by a text that is not empty.

use std::fmt;

use proto_replication::stated;

use crate::meridian::failover::v1::{ClusterFacts, LedgerCoverage, LossForecast, PlanStep};

/// A cluster's claim that it has every acknowledged write. It displays with its conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guarantee<'a>(&'a str);

impl fmt::Display for Guarantee<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl ClusterFacts {
    /// The claim of this cluster as a standby.
    pub fn claimed_guarantee(&self) -> Option<Guarantee<'_>> {
        stated(&self.guarantee).map(Guarantee)
    }
}

impl LossForecast {
    /// The claim of the failover's target.
    pub fn claimed_guarantee(&self) -> Option<Guarantee<'_>> {
        stated(&self.guarantee).map(Guarantee)
    }

    /// Why the source did not list its unreplicated runs.
    pub fn listing_failure(&self) -> Option<&str> {
        stated(&self.unreplicated_error)
    }
}

impl LedgerCoverage {
    /// The claim of the failover's target, at the time of the failover.
    pub fn claimed_guarantee(&self) -> Option<Guarantee<'_>> {
        stated(&self.guarantee).map(Guarantee)
    }
}

impl PlanStep {
    /// Whether an operation of the step may have moved the namespace, but the target has not shown
    /// that it runs workflows.
    pub fn is_unconfirmed(&self) -> bool {
        stated(&self.operation_id).is_some() && stated(&self.detail).is_some()
    }
}
