//! The job with which the frontends that do not run the controller call the peers. A load balancer
//! checks every frontend, so each must notice by itself that its cluster is cut off.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use futures::future::join_all;
use proto_ids::ClusterName;
use tokio::sync::watch;

use super::deps::{AutomaticDeps, RING_KEY};
use crate::{monitor::state::Patience, settings::FAILURE_TIMEOUT};

const INTERVAL: Duration = Duration::from_secs(1);

struct Contact {
    deps: Arc<AutomaticDeps>,
    namespace_changes: watch::Receiver<u64>,
    peers: BTreeSet<ClusterName>,
}

pub(super) fn start(deps: Arc<AutomaticDeps>, jobs: &Jobs) {
    jobs.spawn(move || Contact {
        deps: deps.clone(),
        namespace_changes: deps.registry.watch(),
        peers: BTreeSet::new(),
    });
}

impl Job for Contact {
    const NAME: &'static str = "peer-contact";

    async fn run(&mut self, run: &Run) -> Next {
        let cluster = &self.deps.cluster;
        let members = self.deps.members().into_iter();
        let peers = BTreeMap::from_iter(members.map(|member| (member.peer, member.namespace)));
        let patience = Patience::automatic(cluster.settings.get(&FAILURE_TIMEOUT));
        for former in self.peers.iter().filter(|peer| !peers.contains_key(*peer)) {
            cluster.monitor.forget(former, &patience);
        }
        self.peers = peers.keys().cloned().collect();
        if peers.is_empty() {
            return Next::WhenWoken;
        }
        if !run.owns(RING_KEY) {
            let calls = peers
                .iter()
                .map(|(peer, namespace)| cluster.monitor.observe_services(peer, namespace));
            // The ping leaves a silent member of the witness, which a status has no time to do.
            let _ = tokio::join!(join_all(Vec::from_iter(calls)), self.deps.witness.ping());
        }
        Next::Period(INTERVAL)
    }

    async fn woken(&mut self) {
        changed(&mut self.namespace_changes).await;
    }
}
