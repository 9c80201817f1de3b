//! The job that starts [`guarantee`] for the synchronous namespaces that are active in this cluster:
//! after an operator has turned synchronous replication on, after each forced failover, and when
//! either cluster's database has been replaced.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use futures::{StreamExt, stream};
use namespaces::{Clusters, Namespace, Registry};
use tokio::sync::watch;

use crate::{
    local::LocalCluster,
    machine::{guarantee, standby::Databases},
};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CONCURRENT_NAMESPACES: usize = 8;

struct Phases {
    cluster: LocalCluster,
    registry: Registry,
    namespace_changes: watch::Receiver<u64>,
    directory_changes: watch::Receiver<u64>,
}

/// Starts the job. The hash ring selects one frontend for each namespace.
pub(crate) fn start(cluster: LocalCluster, registry: Registry, jobs: &Jobs) {
    jobs.spawn(move || Phases {
        cluster: cluster.clone(),
        registry: registry.clone(),
        namespace_changes: registry.watch(),
        directory_changes: cluster.clusters.watch(),
    });
}

impl Job for Phases {
    const NAME: &'static str = "synchronous-replication";

    async fn run(&mut self, run: &Run) -> Next {
        let clusters = &self.cluster.clusters;
        let here = clusters.current_name();
        let mut unfinished = Vec::from_iter(self.registry.synchronous().values().cloned());
        unfinished.retain(|n| n.is_active_in(&here) && !is_verified(clusters, n));
        if unfinished.is_empty() {
            return Next::WhenWoken;
        }
        unfinished.retain(|n| !n.pause.is_on() && run.owns(&format!("durability/{}", n.id)));
        let attempts = Vec::from_iter(
            unfinished
                .into_iter()
                .map(|n| attempt(&self.cluster, n, run)),
        );
        let attempts = stream::iter(attempts).buffer_unordered(CONCURRENT_NAMESPACES);
        attempts.collect::<()>().await;
        Next::After(RETRY_INTERVAL)
    }

    async fn woken(&mut self) {
        tokio::select! {
            biased;
            () = changed(&mut self.namespace_changes) => {}
            () = changed(&mut self.directory_changes) => {}
        }
    }
}

/// Whether the guarantee was reached with the databases that both clusters have now.
pub(crate) fn is_verified(clusters: &Clusters, namespace: &Namespace) -> bool {
    Databases::of(clusters, namespace).is_some_and(|ids| namespace.is_guaranteed_with(ids.pair()))
}

async fn attempt(cluster: &LocalCluster, namespace: Arc<Namespace>, run: &Run) {
    if let Err(failure) = guarantee::run(cluster, namespace.clone()).await {
        run.failed(format!("namespace {}: {}", namespace.name, failure.detail));
    }
}

/// Whether this cluster's copy is neither partial nor restored.
pub(crate) fn is_intact(clusters: &Clusters, namespace: &Namespace) -> bool {
    !namespace.is_partial() && clusters.current().recovery([namespace]).is_none()
}
