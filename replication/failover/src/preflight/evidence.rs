//! The input of the checks.

use std::time::Duration;

use proto_failover::meridian::failover::v1::{
    ClusterFacts, LossForecast, ServiceReport, ServingReport, ServingState,
};
use proto_ids::{ClusterName, NamespaceId, NamespaceName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::Verification;
use tonic::Status;

use super::finding::Finding;
use crate::{monitor::Reached, peer};

/// The check, and the key of the error, for a cluster that cannot read its database.
pub(crate) const TARGET_DATABASE: &str = "target-database";

pub(crate) struct Evidence {
    pub namespace: NamespaceName,
    pub namespace_id: NamespaceId,
    pub failover_version: i64,
    pub time: Timestamp,
    pub source: Side,
    pub target: Side,
    pub streams: Result<Streams, Status>,
    pub forecast: LossForecast,
    /// The operator has declared that a load balancer moves the workers.
    pub workers_follow: bool,
    /// Stands in for the forecast's comparison in a survey.
    pub stored: Option<StoredResults>,
}

/// The results of the continuous verification.
pub(crate) struct StoredResults {
    /// Whether the target has everything of the active cluster.
    pub forward: Result<Verification, Status>,
    /// Whether the active cluster has everything of the target.
    pub reverse: Option<Verification>,
}

/// The active cluster or the target.
pub(crate) struct Side {
    pub name: ClusterName,
    pub probe: Result<Reached, Status>,
    pub facts: Result<ClusterFacts, Status>,
    /// The bounds of the cluster's clock minus this host's.
    pub clock_offset_ms: (i64, i64),
}

/// Replication from the active cluster to the target.
pub(crate) struct Streams {
    pub shards: usize,
    pub connected: usize,
    pub lag: Duration,
}

impl Side {
    /// The call for the facts began and ended at these times, in milliseconds.
    pub fn new(
        name: ClusterName,
        probe: Result<Reached, Status>,
        facts: Result<ClusterFacts, Status>,
        (before, after): (i64, i64),
    ) -> Self {
        let clock = facts.as_ref().ok().and_then(|facts| facts.time);
        let clock = clock.map_or(before, |at| time::from_proto(&at).millis());
        Self {
            name,
            probe,
            facts,
            clock_offset_ms: (clock - after, clock - before),
        }
    }

    /// What the cluster's probe has observed.
    pub fn serving(&self) -> Option<&ServingReport> {
        self.facts.as_ref().ok()?.serving.as_ref()
    }

    pub fn service(&self, name: &str) -> Option<&ServiceReport> {
        self.serving()?.services.iter().find(|s| s.service == name)
    }

    /// Whether the cluster responds, with a release that has a probe.
    pub fn has_probe(&self) -> bool {
        (self.probe.as_ref()).is_ok_and(|probe| peer::has_probe(probe.release.as_ref()))
    }

    /// Says that a service of this cluster has a fault.
    pub fn describe(&self, service: &ServiceReport) -> String {
        format!("in {}, {}", self.name, service.cause)
    }

    /// Fails unless a call that needs the cluster's shards is worth making.
    pub fn check_responsive(&self) -> Result<(), Status> {
        self.probe.as_ref().map_err(Status::clone)?;
        match self.serving().and_then(cluster_probe::stall) {
            Some(service) => Err(Status::unavailable(self.describe(service))),
            None => Ok(()),
        }
    }

    /// Why no history host can commit, if that is so. Such a cluster cannot switch over.
    pub fn commit_outage(&self) -> Option<&str> {
        commit_outage(self.serving()?)
    }

    /// Returns the facts, or the result of `check` if the facts that it needs are missing.
    pub fn facts_for(&self, check: &str) -> Result<&ClusterFacts, Finding> {
        let facts = self
            .facts
            .as_ref()
            .map_err(|error| self.unknown(error.message()))?;
        facts
            .errors
            .get(check)
            .map_or(Ok(facts), |error| Err(self.unknown(error)))
    }

    /// The result of a check for which this cluster returned `error`.
    pub fn unknown(&self, error: &str) -> Finding {
        let name = &self.name;
        match self.probe {
            Ok(_) => Finding::unknown(error, format!("Check this in {name} manually")),
            Err(_) => Finding::unknown(
                format!("{name} is unreachable"),
                format!("Repeat when {name} responds"),
            ),
        }
    }
}

/// Why no history host can commit, if that is so.
pub(crate) fn commit_outage(report: &ServingReport) -> Option<&str> {
    let history = report.services.iter().find(|s| s.service == "history")?;
    (history.state() == ServingState::Down).then_some(&history.cause)
}
