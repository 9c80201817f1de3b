//! The input of the checks.

use std::time::Duration;

use proto_failover::meridian::failover::v1::{
    ClusterFacts, LossForecast, ServiceReport, ServingState,
};
use proto_ids::{ClusterName, NamespaceName, Release, Timestamp};
use tonic::{Code, Status};

use super::finding::Finding;

/// The check, and the key of the error, for a cluster that cannot read its database.
pub(super) const TARGET_DATABASE: &str = "target-database";

pub(crate) struct Evidence {
    pub namespace: NamespaceName,
    pub failover_version: i64,
    pub time: Timestamp,
    pub source: Side,
    pub target: Side,
    pub streams: Result<Streams, Status>,
    pub forecast: LossForecast,
}

/// The active cluster or the target.
pub(crate) struct Side {
    pub name: ClusterName,
    pub probe: Result<Probe, Status>,
    pub facts: Result<ClusterFacts, Status>,
    /// The bounds of the cluster's clock minus this host's.
    pub clock_offset_ms: (i64, i64),
}

/// The response of a reachable cluster.
#[derive(Clone)]
pub(crate) struct Probe {
    /// `None` for a Temporal cluster.
    pub release: Option<Release>,
    pub round_trip: Duration,
}

/// Replication from the active cluster to the target.
pub(crate) struct Streams {
    pub shards: usize,
    pub connected: usize,
    pub lag: Duration,
}

impl Side {
    /// What the cluster's probe has observed of a service.
    pub fn service(&self, name: &str) -> Option<&ServiceReport> {
        let serving = self.facts.as_ref().ok()?.serving.as_ref()?;
        serving.services.iter().find(|s| s.service == name)
    }

    /// Why no history host can commit, if that is so. Such a cluster cannot switch over.
    pub fn commit_outage(&self) -> Option<&str> {
        let history = self.service("history")?;
        (history.state() == ServingState::Down).then_some(&history.cause)
    }

    /// The cause, if the cluster does not respond or cannot use its database.
    pub fn outage(&self) -> Option<Status> {
        match &self.facts {
            Ok(facts) => {
                let cause = facts.errors.get(TARGET_DATABASE).map(String::as_str);
                let cause = cause.or(self.commit_outage())?;
                Some(Status::unavailable(format!("in {}, {cause}", self.name)))
            }
            Err(error) => {
                (self.probe.is_err() || error.code() == Code::Unavailable).then(|| error.clone())
            }
        }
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
