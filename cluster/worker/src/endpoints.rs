//! Looks after Nexus endpoints. One can be in two namespaces, when a frontend died in the middle of a change of its target or
//! two clusters changed it at once: that is settled. Two can have one name: that is for an operator to mend.

use std::time::Duration;

use cluster_jobs::{Job, Next, Run};
use namespaces::{Clusters, Manager, PacedWatch, Registry, rules::Endpoints};

use crate::WorkerDeps;

/// Pause after a failure.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

pub(crate) struct EndpointCleanup {
    registry: Registry,
    manager: Manager,
    clusters: Clusters,
    changes: PacedWatch,
    reported_shared: Vec<String>,
    reported_shadowed: Vec<String>,
}

impl EndpointCleanup {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            registry: deps.registry.clone(),
            manager: deps.manager.clone(),
            clusters: deps.clusters.clone(),
            changes: deps.registry.watch_paced(),
            reported_shared: Vec::new(),
            reported_shadowed: Vec::new(),
        }
    }
}

impl Job for EndpointCleanup {
    const NAME: &'static str = "nexus-endpoints";

    async fn run(&mut self, run: &Run) -> Next {
        let endpoints = Endpoints::of(self.registry.all(), &self.clusters.current_name());
        let shared = endpoints.shared_names();
        for name in shared
            .iter()
            .filter(|name| !self.reported_shared.contains(*name))
        {
            tracing::warn!(
                endpoint = name,
                "several Nexus endpoints have the same name; rename or delete all but one"
            );
        }
        self.reported_shared = shared;
        let shadowed = endpoints.shadowed();
        for endpoint in shadowed
            .iter()
            .filter(|e| !self.reported_shadowed.contains(*e))
        {
            tracing::warn!(
                endpoint,
                "a replicated Nexus endpoint conflicts with an endpoint of this cluster and is not \
                 used here; rename it, or delete the other endpoint and then update it here"
            );
        }
        self.reported_shadowed = shadowed;
        if !endpoints.is_settled()
            && let Err(error) = self.manager.settle_endpoints().await
        {
            tracing::warn!(%error, "cannot remove a moved Nexus endpoint from its previous namespace; retrying");
            run.failed(error);
            return Next::After(AGAIN_AFTER);
        }
        Next::WhenWoken
    }

    async fn woken(&mut self) {
        self.changes.changed().await;
    }
}
