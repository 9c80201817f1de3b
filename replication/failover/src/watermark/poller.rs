//! The standby's side: requests samples and stores the watermarks.
//!
//! The ring assigns each remote cluster to one worker host. If two hosts write during a ring
//! change, either record is true.

use std::time::Duration;

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run};
use cluster_membership::Membership;
use cluster_runtime::SharedClock;
use namespaces::Registry;
use proto_failover::meridian::failover::v1::GetWriteProgressRequest;
use proto_ids::{ClusterName, Timestamp};
use replication_peer::{
    dlq::unavailable,
    remotes::{self, Remotes},
    tally,
};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{
    store::{SAMPLE_INTERVAL, WatermarkStore, history_hosts},
    tracker::Tracker,
};
use crate::peer;

const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Under load, some tasks of each sample are in flight. A second sample after this delay usually
/// confirms them, which narrows the window by most of an interval.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(100);

/// The background job that keeps the watermarks current.
#[derive(Clone)]
pub struct WatermarkPoller {
    /// Receives the watermarks.
    pub store: WatermarkStore,
    /// The clusters to poll.
    pub remotes: Remotes,
    /// Shows which clusters are active for a namespace.
    pub registry: Registry,
    /// Lists the history hosts.
    pub membership: Membership,
    /// The wall clock.
    pub clock: SharedClock,
}

/// The task of one remote cluster.
struct SourceTask {
    poller: WatermarkPoller,
    source: ClusterName,
    /// Dropped after an error, so that the next round resumes from the stored watermarks.
    tracker: Option<Tracker>,
}

impl WatermarkPoller {
    /// Starts the job.
    pub fn start(self, jobs: &Jobs) {
        let poller = self.clone();
        jobs.spawn_keyed(
            move || self.clone(),
            move |source| SourceTask {
                poller: poller.clone(),
                source: source.clone(),
                tracker: None,
            },
        );
    }

    fn must_poll(&self, source: &ClusterName) -> bool {
        let known = self.remotes.clusters().get(source);
        known.is_some_and(|known| peer::has_service(known.release.as_ref()))
            && self
                .registry
                .all()
                .iter()
                .any(|n| n.active_cluster == *source)
    }

    async fn poll(
        &self,
        source: &ClusterName,
        tracker: Option<Tracker>,
    ) -> Result<Tracker, Status> {
        let records = &self.store.0;
        let mut tracker = match tracker {
            Some(tracker) => tracker,
            None => {
                let stored = records.get(source.as_str()).await.map_err(unavailable)?;
                Tracker::resume(stored.unwrap_or_default())
            }
        };
        self.sample(source, &mut tracker).await?;
        if !tracker.is_caught_up() {
            sleep(CONFIRMATION_DELAY).await;
            self.sample(source, &mut tracker).await?;
        }
        self.check_database(source, &mut tracker).await;
        records
            .put(source.as_str(), &tracker.watermarks)
            .await
            .map_err(unavailable)?;
        Ok(tracker)
    }

    /// Has `source` check this cluster's database for a rollback, if the history hosts have changed.
    async fn check_database(&self, source: &ClusterName, tracker: &mut Tracker) {
        let hosts = history_hosts(&self.membership);
        if hosts != tracker.watermarks.checked_hosts {
            let check = tally::check_own_database(&self.remotes, source);
            if let Ok(Ok(Some(0))) = timeout(SAMPLE_TIMEOUT, check).await {
                tracker.watermarks.checked_hosts = hosts;
            }
        }
    }

    async fn sample(&self, source: &ClusterName, tracker: &mut Tracker) -> Result<(), Status> {
        let own = self.remotes.clusters().current();
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        let request = remotes::request(GetWriteProgressRequest {
            cluster_name: own.name.to_string(),
            cluster_id: own.cluster_id.clone(),
            accepts_sample: true,
        });
        let mut client = peer::client(&self.remotes, source)?;
        let progress =
            peer::within(SAMPLE_TIMEOUT, source, client.get_write_progress(request)).await?;
        tracker.observe(progress.into_inner(), &own.cluster_id, now);
        Ok(())
    }
}

impl KeyedJob for WatermarkPoller {
    type Key = ClusterName;

    const NAME: &'static str = "watermarks";
    const PLACEMENT: Placement<ClusterName> =
        Placement::ByKey(|source| format!("watermark/{source}"));

    async fn keys(&mut self, _: &Run) -> Option<Vec<ClusterName>> {
        let remotes = self.remotes.clusters().remotes().into_iter();
        let names = remotes.map(|remote| remote.name.clone());
        Some(names.filter(|name| self.must_poll(name)).collect())
    }

    fn next_listing(&self) -> Next {
        Next::WhenWokenOrAfter(SAMPLE_INTERVAL)
    }
}

impl KeyTask for SourceTask {
    async fn round(&mut self, run: &Run) -> Next {
        let tracker = self.tracker.take();
        if !self.poller.must_poll(&self.source) {
            return Next::WhenWoken;
        }
        match self.poller.poll(&self.source, tracker).await {
            Ok(tracker) => self.tracker = Some(tracker),
            Err(error) => run.failed(error.message()),
        }
        Next::Period(SAMPLE_INTERVAL)
    }
}
