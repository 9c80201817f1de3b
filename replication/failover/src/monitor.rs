//! Whether each cluster is up. Commands, plans, handovers and automatic failover all ask here.
//!
//! A command needs the state of this moment, so it makes one call ([`Monitor::reach`]). A caller that
//! acts on a failure by itself needs more evidence. For it the monitor keeps each cluster's
//! [`state`], which one function judges with the caller's [`Patience`].
//!
//! Only the [`poller`] runs all the time, so a feature that is not in use causes no calls.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_probe::Probe;
use cluster_runtime::{Settings, Tasks};
use link::{Link, LinkFault};
use namespaces::{Namespace, Refusal, clusters::release};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{ClusterFacts, GetClusterFactsRequest, ServingReport};
use proto_ids::{ClusterName, Release};
use replication_peer::{
    releases,
    remotes::{self, Remotes},
};
use replication_witness_rules::{Health, Heartbeat};
use state::{Liveness, Patience, PeerState, Signal};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tonic::Status;

use crate::{peer, settings::PROBE_TIMEOUT};

pub(crate) mod commits;
mod confirming;
pub(crate) mod forwarding;
pub(crate) mod link;
mod poller;
pub(crate) mod state;
pub(crate) mod work;

/// The first call can fail on a connection to a process that has since restarted.
const RETRIES: usize = 2;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// A fresh report takes up to two seconds.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// A later report on the services counts as a miss.
const MISS_AFTER: Duration = Duration::from_secs(1);
/// Outlasts one missed call.
const REPORT_VALID_FOR: Duration = Duration::from_secs(4);

/// Observes the clusters, including this one, from one frontend. Clones share their observations.
#[derive(Clone)]
pub struct Monitor {
    remotes: Remotes,
    probe: Probe,
    release: Arc<Release>,
    settings: Settings,
    tasks: Tasks,
    peers: Arc<Mutex<BTreeMap<ClusterName, Arc<Peer>>>>,
}

/// The response of a reachable cluster.
#[derive(Clone)]
pub(crate) struct Reached {
    /// `None` for a Temporal cluster.
    pub release: Option<Release>,
    /// The release of a Temporal cluster.
    pub temporal_version: Option<String>,
    pub database_id: String,
    pub shard_count: i32,
    pub round_trip: Duration,
}

/// Which work a report on a cluster's services rests on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Recent,
    FromNowOn,
}

#[derive(Default)]
struct Peer {
    state: watch::Sender<PeerState>,
    link: Mutex<Link>,
    /// Its last report on its services, and when that arrived.
    services: Mutex<Option<(Instant, ServingReport)>>,
    /// The release in the last response. The directory has it later, and only if its write succeeds.
    release: Mutex<Option<Release>>,
    /// When a plan last asked. `Some` exactly while a task observes [`Signal::Commits`].
    commits_wanted_at: Mutex<Option<Instant>>,
    /// `Some` exactly while a task observes the route for forwarded calls.
    forwarding: Mutex<Option<RouteObservation>>,
}

struct RouteObservation {
    wanted_at: Instant,
    /// From the latest request, because an earlier namespace may have been deleted.
    namespace: Arc<Namespace>,
    /// `None` if the last call succeeded.
    uncertain_since: Option<Instant>,
}

impl Monitor {
    /// `probe` and `release` are those of this cluster.
    pub fn new(
        remotes: Remotes,
        probe: Probe,
        release: Arc<Release>,
        settings: Settings,
        tasks: Tasks,
    ) -> Self {
        Self {
            remotes,
            probe,
            release,
            settings,
            tasks,
            peers: Arc::default(),
        }
    }

    /// Returns why this cluster cannot run workflows. Its heartbeat reports the same.
    pub fn own_outage(&self) -> Option<String> {
        match health(&self.probe.report()) {
            Health::Serving => None,
            Health::Outage(cause) => Some(cause),
        }
    }

    /// Fails unless the cluster responds within `frontend.preflightProbeTimeout`.
    pub(crate) async fn reach(&self, cluster: &ClusterName) -> Result<Reached, Status> {
        peer::within(
            self.settings.get(&PROBE_TIMEOUT),
            cluster,
            self.describe(cluster),
        )
        .await
    }

    /// Like [`Self::reach`], for a caller that sets its own time limit.
    pub(crate) async fn describe(&self, cluster: &ClusterName) -> Result<Reached, Status> {
        for _ in 0..RETRIES {
            if let Ok(reached) = self.describe_once(cluster).await {
                return Ok(reached);
            }
            sleep(RETRY_BACKOFF).await;
        }
        self.describe_once(cluster).await
    }

    /// Stores a remote cluster's release, shard count and database id, if they have changed.
    pub(crate) async fn store(
        &self,
        cluster: &ClusterName,
        reached: Reached,
    ) -> Result<(), Refusal> {
        let clusters = self.remotes.clusters();
        clusters.record_release(cluster, reached.release).await?;
        clusters
            .record_shard_count(cluster, &reached.database_id, reached.shard_count)
            .await?;
        clusters
            .record_database_id(cluster, &reached.database_id)
            .await
    }

    /// Returns the release in the cluster's last response.
    pub(crate) fn release_of(&self, cluster: &ClusterName) -> Option<Release> {
        self.peer(cluster).release.lock().clone()
    }

    /// Requests the cluster's report on its services, and records the result.
    pub(crate) async fn observe_services(&self, cluster: &ClusterName, namespace: &Namespace) {
        let sent_at = Instant::now();
        let response = timeout(MISS_AFTER, self.report(cluster, namespace, Work::Recent)).await;
        let now = Instant::now();
        let peer = self.peer(cluster);
        let health = match response {
            Ok(Ok(Some(report))) => {
                let health = health(&report);
                *peer.services.lock() = Some((now, report));
                Some(health)
            }
            // An older release has no report, and is never replaced automatically.
            Ok(Ok(None)) => Some(Health::Serving),
            Ok(Err(_)) | Err(_) => None,
        };
        peer.link
            .lock()
            .observe(health.is_some().then(|| now - sent_at), now);
        peer.state
            .send_modify(|state| state.observe(Signal::Services, health, now));
    }

    /// Returns the report that [`Self::observe_services`] has received, unless it is outdated.
    pub(crate) fn observed_services(&self, cluster: &ClusterName) -> Option<ServingReport> {
        let (received_at, report) = self.peer(cluster).services.lock().clone()?;
        (received_at.elapsed() < REPORT_VALID_FOR).then_some(report)
    }

    /// Judges the link by the calls of [`Self::observe_services`].
    pub(crate) fn link_fault(&self, cluster: &ClusterName) -> Option<LinkFault> {
        self.peer(cluster).link.lock().fault(Instant::now())
    }

    /// Records the cluster's heartbeat from a successful read of the witness.
    pub(crate) fn observe_heartbeat(&self, cluster: &ClusterName, heartbeat: Option<Heartbeat>) {
        self.peer(cluster)
            .state
            .send_modify(|state| state.observe_heartbeat(heartbeat, Instant::now()));
    }

    /// Judges the observations so far.
    pub(crate) fn liveness(&self, cluster: &ClusterName, patience: &Patience) -> Liveness {
        self.peer(cluster)
            .state
            .borrow()
            .liveness(patience, Instant::now())
    }

    /// Drops the observations that `patience` needs. Call this when they stop, or the time without
    /// them would count as the cluster's silence.
    pub(crate) fn forget(&self, cluster: &ClusterName, patience: &Patience) {
        let peer = self.peer(cluster);
        for signal in patience.signals {
            peer.state.send_modify(|state| state.forget(*signal));
        }
    }

    async fn describe_once(&self, cluster: &ClusterName) -> Result<Reached, Status> {
        let clusters = self.remotes.clusters();
        if *cluster == clusters.current_name() {
            return Ok(Reached {
                temporal_version: None,
                release: Some(Release {
                    format_level: clusters.format_level(),
                    ..Release::clone(&self.release)
                }),
                database_id: clusters.current().cluster_id.clone(),
                shard_count: clusters.current().shard_count,
                round_trip: Duration::ZERO,
            });
        }
        let start = Instant::now();
        let response = releases::describe(&self.remotes, cluster).await?;
        let release = release::announced(&response);
        self.peer(cluster).release.lock().clone_from(&release);
        Ok(Reached {
            temporal_version: release.is_none().then_some(response.server_version),
            release,
            database_id: response.cluster_id,
            shard_count: response.history_shard_count,
            round_trip: start.elapsed(),
        })
    }

    /// Returns `None` for a release without a probe. A cluster responds only to a caller with which
    /// it shares `namespace`.
    async fn report(
        &self,
        cluster: &ClusterName,
        namespace: &Namespace,
        work: Work,
    ) -> Result<Option<ServingReport>, Status> {
        let clusters = self.remotes.clusters();
        let known = clusters.get(cluster);
        if *cluster != clusters.current_name()
            && !known.is_some_and(|known| peer::has_probe(known.release.as_ref()))
        {
            return Ok(None);
        }
        Ok(self.facts(cluster, namespace, work).await?.serving)
    }

    /// Returns only the report on the services. Release 0.4.0 has none, and returns its other facts.
    async fn facts(
        &self,
        cluster: &ClusterName,
        namespace: &Namespace,
        work: Work,
    ) -> Result<ClusterFacts, Status> {
        if *cluster == self.remotes.clusters().current_name() {
            let report = match work {
                Work::Recent => self.probe.report(),
                Work::FromNowOn => self.probe.fresh_report().await,
            };
            return Ok(ClusterFacts {
                serving: Some(report),
                ..Default::default()
            });
        }
        let request = remotes::request(GetClusterFactsRequest {
            namespace: namespace.name.to_string(),
            serving_only: true,
            is_fresh: work == Work::FromNowOn,
            ..Default::default()
        });
        let mut client = peer::client(&self.remotes, cluster)?;
        let facts =
            peer::within(REPORT_TIMEOUT, cluster, client.get_cluster_facts(request)).await?;
        Ok(facts.into_inner())
    }

    fn peer(&self, cluster: &ClusterName) -> Arc<Peer> {
        self.peers
            .lock()
            .entry(cluster.clone())
            .or_default()
            .clone()
    }
}

/// Returns whether a cluster with this report can run workflows.
pub(crate) fn health(report: &ServingReport) -> Health {
    match cluster_probe::outage(report) {
        Some(service) => Health::Outage(service.cause.clone()),
        None => Health::Serving,
    }
}
