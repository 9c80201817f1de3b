//! The job that stores each remote cluster's release, database id, shard count and time of last contact.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use futures::future::join_all;
use namespaces::ClusterInfo;
use proto_ids::ClusterName;
use tonic::Status;

use super::Monitor;
use crate::peer;

const INTERVAL: Duration = Duration::from_secs(10);

struct Poller {
    monitor: Monitor,
    polled: Vec<Arc<ClusterInfo>>,
}

impl Monitor {
    /// Every frontend polls for itself, starting immediately, because it must know of a level 1 peer
    /// before it hands out task tokens.
    pub(crate) fn start_polling(&self, jobs: &Jobs) {
        let monitor = self.clone();
        jobs.spawn(move || Poller {
            monitor: monitor.clone(),
            polled: Vec::new(),
        });
    }
}

impl Job for Poller {
    const NAME: &'static str = "peer-monitor";

    async fn run(&mut self, run: &Run) -> Next {
        self.polled = self.monitor.remotes.clusters().remotes();
        let polls = self
            .polled
            .iter()
            .map(|remote| self.poll(&remote.name, run));
        join_all(polls).await;
        Next::WhenWokenOrAfter(INTERVAL)
    }

    /// Returns when another cluster is connected.
    async fn woken(&mut self) {
        let clusters = self.monitor.remotes.clusters();
        let mut changes = clusters.watch();
        let was_polled =
            |remote: &Arc<ClusterInfo>| self.polled.iter().any(|known| known.name == remote.name);
        while clusters.remotes().iter().all(was_polled) {
            changed(&mut changes).await;
        }
    }
}

impl Poller {
    /// Keeps the stored values on failure. Replication itself reports an unreachable cluster.
    async fn poll(&self, cluster: &ClusterName, run: &Run) {
        let monitor = &self.monitor;
        let update = async {
            let reached = monitor.describe_once(cluster).await?;
            if let Some(contacts) = monitor.remotes.contacts() {
                contacts.record(cluster).await;
            }
            let stored = monitor.store(cluster, reached).await;
            stored.map_err(|refusal| Status::unavailable(refusal.to_string()))
        };
        if let Err(error) = peer::within(INTERVAL, cluster, update).await {
            run.failed(format!("cluster {cluster}: {}", error.message()));
        }
    }
}
