//! The input of the checks. Readiness, preflight and a handover observe the clusters with different
//! time limits, and [`Evidence::new`] builds the evidence from whatever they have observed.

use std::time::Duration;

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{
    ClusterFacts, LossForecast, ServiceReport, ServingReport, ServingState, StandbyProgress,
};
use proto_ids::{ClusterName, NamespaceId, NamespaceName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{DatabaseRecovery, Verification};
use tonic::Status;

use super::finding::Finding;
use crate::{local::LocalCluster, monitor::Reached, peer, settings::WORKERS_FOLLOW};

/// The check, and the key of the error, for a cluster that cannot read its database.
pub(crate) const TARGET_DATABASE: &str = "target-database";

/// Why a part of the evidence is missing. No check passes on a missing part that it needs.
#[derive(Clone, Debug)]
pub(crate) enum Missing {
    /// The cluster was not asked.
    NotMeasured,
    Failed(Status),
}

pub(crate) type Measured<T> = Result<T, Missing>;

/// What one cluster has reported about a namespace.
pub(crate) struct Observation {
    pub name: ClusterName,
    pub probe: Result<Reached, Status>,
    pub facts: Measured<ClusterFacts>,
    /// When the call for the facts began and ended, in milliseconds.
    pub call: (i64, i64),
    /// `None` if it is not known.
    pub is_partial: Option<bool>,
    /// The cluster's streams to the other one.
    pub streams: Measured<StandbyProgress>,
    /// The cluster's stored result on whether the other one has all of its runs.
    pub verification: Measured<Verification>,
}

pub(crate) struct Evidence {
    pub namespace: NamespaceName,
    pub namespace_id: NamespaceId,
    pub failover_version: i64,
    pub time: Timestamp,
    pub source: Side,
    pub target: Side,
    pub streams: Measured<Streams>,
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
    /// Whether the namespace has two clusters, and every recent move between them was a switchover.
    pub has_only_switched: bool,
}

/// The active cluster or the target.
pub(crate) struct Side {
    pub name: ClusterName,
    pub probe: Result<Reached, Status>,
    /// Without `serving` and `recovery`, which a handover measures by themselves.
    pub facts: Measured<ClusterFacts>,
    /// `None` from a release that has no probe.
    pub serving: Measured<Option<ServingReport>>,
    /// `None` unless the cluster's database went back in time.
    pub recovery: Measured<Option<DatabaseRecovery>>,
    /// The bounds of the cluster's clock minus this host's.
    pub clock_offset_ms: (i64, i64),
}

/// Replication from the active cluster to the target.
pub(crate) struct Streams {
    pub shards: usize,
    pub connected: usize,
    pub lag: Measured<Duration>,
}

impl From<Status> for Missing {
    fn from(error: Status) -> Self {
        Self::Failed(error)
    }
}

impl Observation {
    /// An observation in which nothing but the probe is measured.
    pub fn of_probe(name: ClusterName, probe: Result<Reached, Status>) -> Self {
        Self {
            name,
            probe,
            facts: Err(Missing::NotMeasured),
            call: (0, 0),
            is_partial: None,
            streams: Err(Missing::NotMeasured),
            verification: Err(Missing::NotMeasured),
        }
    }
}

impl Evidence {
    /// Builds the evidence for a move from `source` to `target`. No runs are compared yet.
    pub fn new(
        cluster: &LocalCluster,
        namespace: &Namespace,
        source: Observation,
        target: Observation,
    ) -> Self {
        let streams = source.streams.as_ref().map_err(Missing::clone);
        let streams = streams.map(|progress| {
            let connected = usize::try_from(progress.connected_shards).unwrap_or(0);
            let known = cluster.clusters.get(&source.name);
            Streams {
                shards: known.map_or(connected, |known| known.shard_count as usize),
                connected,
                lag: Ok(time::duration_from_proto(progress.lag.as_ref())),
            }
        });
        let forward = match (&source.verification, &streams) {
            (Err(Missing::NotMeasured), _) | (_, Err(Missing::NotMeasured)) => None,
            // A stored result outlives the streams that it rests on.
            (_, Err(Missing::Failed(error))) | (Err(Missing::Failed(error)), _) => {
                Some(Err(error.clone()))
            }
            (Ok(result), Ok(_)) => Some(Ok(result.clone())),
        };
        let facts = target.facts.as_ref().ok();
        Self {
            namespace: namespace.name.clone(),
            namespace_id: namespace.id.clone(),
            failover_version: namespace.failover_version.get(),
            time: Timestamp::from_nanos(cluster.env.clock.now_nanos()),
            streams,
            forecast: LossForecast {
                window: facts.and_then(|facts| facts.window),
                target_recovery: facts.and_then(|facts| facts.recovery.clone()),
                target_is_partial: target.is_partial,
                guarantee: facts.map(|f| f.guarantee.clone()).unwrap_or_default(),
                ..Default::default()
            },
            workers_follow: (cluster.settings)
                .get_for_namespace(&WORKERS_FOLLOW, namespace.name.as_str()),
            stored: forward.map(|forward| StoredResults {
                has_only_switched: has_only_switched(
                    namespace,
                    Timestamp::from_nanos(cluster.env.clock.now_nanos()),
                ),
                forward,
                reverse: target.verification.clone().ok(),
            }),
            source: source.into(),
            target: target.into(),
        }
    }
}

impl From<Observation> for Side {
    fn from(observed: Observation) -> Self {
        let (mut facts, (before, after)) = (observed.facts, observed.call);
        let clock = facts.as_ref().ok().and_then(|facts| facts.time);
        let clock = clock.map_or(before, |at| time::from_proto(&at).millis());
        let parts = match &mut facts {
            Ok(facts) => Ok((facts.serving.take(), facts.recovery.take())),
            Err(missing) => Err(missing.clone()),
        };
        Self {
            name: observed.name,
            probe: observed.probe,
            facts,
            serving: parts.clone().map(|(serving, _)| serving),
            recovery: parts.map(|(_, recovery)| recovery),
            clock_offset_ms: (clock - after, clock - before),
        }
    }
}

impl Side {
    /// What the cluster's probe has observed.
    pub fn serving(&self) -> Option<&ServingReport> {
        self.serving.as_ref().ok()?.as_ref()
    }

    pub fn is_recovering(&self) -> bool {
        matches!(self.recovery, Ok(Some(_)))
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
        let facts = self.need(&self.facts)?;
        facts
            .errors
            .get(check)
            .map_or(Ok(facts), |error| Err(self.unknown(error)))
    }

    /// Returns a part that this cluster reports, or the result of a check that is missing it.
    pub fn need<'a, T>(&self, part: &'a Measured<T>) -> Result<&'a T, Finding> {
        part.as_ref().map_err(|missing| match missing {
            Missing::NotMeasured => Finding::not_measured(),
            Missing::Failed(error) => self.unknown(error.message()),
        })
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

/// A result that is catching up is at most two minutes old. The rest allows for clocks.
fn has_only_switched(namespace: &Namespace, now: Timestamp) -> bool {
    const RECENT: Duration = Duration::from_secs(300);
    let mut recent =
        (namespace.failover_history.iter()).filter(|(time, _)| now.since(*time) < RECENT);
    namespace.clusters.len() == 2
        && namespace.rewind_version < namespace.failover_version
        && recent.all(|(_, version)| namespace.rewind_version < *version)
}
