//! The standby's side: requests samples and stores the watermarks.
//!
//! The ring assigns each remote cluster to one worker host. If two hosts write during a ring
//! change, either record is true.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Election, Job, Jobs, Next, Run};
use cluster_membership::Membership;
use cluster_runtime::{SharedClock, TaskKind, Tasks, task::Task};
use namespaces::Registry;
use parking_lot::Mutex;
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

/// Gives each cluster its own task, so that a frozen cluster delays no other.
struct Supervisor {
    poller: WatermarkPoller,
    election: Election,
    tasks: Tasks,
    running: BTreeMap<ClusterName, Task<()>>,
    errors: Arc<Errors>,
}

/// The clusters whose last poll failed. An entry outlasts its task, until a poll succeeds.
type Errors = Mutex<BTreeMap<ClusterName, Status>>;

impl WatermarkPoller {
    /// Starts the job.
    pub fn start(self, jobs: &Jobs) {
        let election = jobs.election().clone();
        let tasks = jobs.tasks().clone();
        jobs.spawn(move || Supervisor {
            poller: self.clone(),
            election: election.clone(),
            tasks: tasks.clone(),
            running: BTreeMap::new(),
            errors: Arc::default(),
        });
    }

    fn must_poll(&self, source: &ClusterName, election: &Election) -> bool {
        let known = self.remotes.clusters().get(source);
        election.owns(&format!("watermark/{source}"))
            && known.is_some_and(|known| peer::has_service(known.release.as_ref()))
            && self
                .registry
                .all()
                .iter()
                .any(|n| n.active_cluster == *source)
    }

    async fn follow(
        &self,
        source: &ClusterName,
        election: &Election,
        errors: &Errors,
    ) -> Result<(), Status> {
        let (records, key) = (&self.store.0, source.as_str());
        let stored = records.get(key).await.map_err(unavailable)?;
        let mut tracker = Tracker::resume(stored.unwrap_or_default());
        while self.must_poll(source, election) {
            let next = sleep(SAMPLE_INTERVAL);
            self.sample(source, &mut tracker).await?;
            if !tracker.is_caught_up() {
                sleep(CONFIRMATION_DELAY).await;
                self.sample(source, &mut tracker).await?;
            }
            self.check_database(source, &mut tracker).await;
            records
                .put(key, &tracker.watermarks)
                .await
                .map_err(unavailable)?;
            errors.lock().remove(source);
            next.await;
        }
        Ok(())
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

impl Supervisor {
    fn spawn(&self, source: ClusterName) -> Task<()> {
        let poller = self.poller.clone();
        let election = self.election.clone();
        let errors = self.errors.clone();
        self.tasks
            .spawn(TaskKind::Background, "watermark", async move {
                if let Err(error) = poller.follow(&source, &election, &errors).await {
                    errors.lock().insert(source, error);
                }
            })
    }
}

impl Job for Supervisor {
    const NAME: &'static str = "watermarks";

    async fn run(&mut self, run: &Run) -> Next {
        self.running.retain(|_, task| !task.is_finished());
        for remote in self.poller.remotes.clusters().remotes() {
            let source = &remote.name;
            if !self.running.contains_key(source) && self.poller.must_poll(source, &self.election) {
                self.running
                    .insert(source.clone(), self.spawn(source.clone()));
            }
        }
        let mut errors = self.errors.lock();
        errors.retain(|source, _| self.running.contains_key(source));
        for (source, error) in errors.iter() {
            run.failed(format!("cluster {source}: {}", error.message()));
        }
        Next::After(SAMPLE_INTERVAL)
    }
}
