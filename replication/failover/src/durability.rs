//! The job that starts [`guarantee`] for the synchronous namespaces that are active in this cluster:
//! after an operator has turned synchronous replication on, after each forced failover, and when
//! either cluster's database has been replaced.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use damping::Damping;
pub(crate) use damping::STEADY_FOR;
use futures::{StreamExt, future::join_all, stream};
use namespaces::{Clusters, Namespace, Registry};
use proto_ids::NamespaceId;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::{
    local::LocalCluster,
    machine::{guarantee, standby::Databases},
};

mod damping;

/// A shorter gap in the link does not make a cluster continue alone.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const CONCURRENT_NAMESPACES: usize = 8;

struct Phases {
    cluster: LocalCluster,
    registry: Registry,
    namespace_changes: watch::Receiver<u64>,
    directory_changes: watch::Receiver<u64>,
    /// Kept in memory: a frontend that restarts costs the clients one or two more pauses.
    damping: BTreeMap<NamespaceId, Damping>,
}

/// Starts the job. The hash ring selects one frontend for each namespace.
pub(crate) fn start(cluster: LocalCluster, registry: Registry, jobs: &Jobs) {
    jobs.spawn(move || Phases {
        cluster: cluster.clone(),
        registry: registry.clone(),
        namespace_changes: registry.watch(),
        directory_changes: cluster.clusters.watch(),
        damping: BTreeMap::new(),
    });
}

impl Job for Phases {
    const NAME: &'static str = "synchronous-replication";

    async fn run(&mut self, run: &Run) -> Next {
        self.observe_phases();
        let cluster = self.cluster.clone();
        let clusters = &cluster.clusters;
        let here = clusters.current_name();
        let mut unfinished = Vec::from_iter(self.registry.synchronous().values().cloned());
        unfinished.retain(|n| n.is_active_in(&here) && !is_verified(clusters, n));
        if unfinished.is_empty() {
            return Next::WhenWoken;
        }
        unfinished.retain(|n| !n.pause.is_on() && run.owns(&format!("durability/{}", n.id)));
        self.call_flapping_standbys(&unfinished).await;
        unfinished.retain(|n| {
            self.damping
                .get(&n.id)
                .is_none_or(|damping| damping.permits_guarantee(Instant::now()))
        });
        let attempts = Vec::from_iter(unfinished.into_iter().map(|n| attempt(&cluster, n, run)));
        let attempts = stream::iter(attempts).buffer_unordered(CONCURRENT_NAMESPACES);
        let mut attempts = pin!(attempts.collect::<()>());
        // A phase can begin and end during one attempt.
        loop {
            tokio::select! {
                biased;
                () = changed(&mut self.namespace_changes) => self.observe_phases(),
                () = &mut attempts => return Next::After(RETRY_INTERVAL),
            }
        }
    }

    async fn woken(&mut self) {
        tokio::select! {
            biased;
            () = changed(&mut self.namespace_changes) => {}
            () = changed(&mut self.directory_changes) => {}
        }
    }
}

impl Phases {
    fn observe_phases(&mut self) {
        let here = self.cluster.clusters.current_name();
        let namespaces = self.registry.synchronous();
        let mut before = std::mem::take(&mut self.damping);
        for namespace in namespaces.values().filter(|n| n.is_active_in(&here)) {
            let Some(sync) = namespace.synchronous() else {
                continue;
            };
            let version = namespace.failover_version;
            let mut damping = before
                .remove(&namespace.id)
                .unwrap_or_else(|| Damping::new(version));
            let was_flapping = damping.is_flapping();
            damping.observe_phase(version, sync.phase, Instant::now());
            if damping.is_flapping() && !was_flapping {
                tracing::warn!(namespace = %namespace.name, steady_for = ?STEADY_FOR,
                    "the standby was lost again; writes continue without it until it responds steadily");
            }
            self.damping.insert(namespace.id.clone(), damping);
        }
    }

    /// Makes one call to each standby, however many namespaces share it.
    async fn call_flapping_standbys(&mut self, namespaces: &[Arc<Namespace>]) {
        let here = self.cluster.clusters.current_name();
        let mut flapping = BTreeMap::<_, BTreeSet<_>>::new();
        for namespace in namespaces {
            if self
                .damping
                .get(&namespace.id)
                .is_some_and(Damping::is_flapping)
                && let Some(standby) = namespace.synchronous_peer(&here)
            {
                flapping.entry(standby).or_default().insert(&namespace.id);
            }
        }
        let calls = flapping
            .keys()
            .map(|standby| timeout(RESPONSE_TIMEOUT, self.cluster.monitor.describe(standby)));
        let responses = join_all(Vec::from_iter(calls)).await;
        for (ids, response) in flapping.into_values().zip(responses) {
            for (_, damping) in self.damping.iter_mut().filter(|(id, _)| ids.contains(id)) {
                damping.observe_call(matches!(response, Ok(Ok(_))), Instant::now());
            }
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
