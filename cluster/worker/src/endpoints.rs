//! Looks after Nexus endpoints. One can be in two namespaces, when a frontend died in the middle of a change of its target or
//! two clusters changed it at once: that is settled. Two can have one name: that is for an operator to mend.

use std::time::Duration;

use namespaces::rules::Endpoints;

use crate::WorkerDeps;

/// Pause after a failure.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Runs until dropped.
pub(crate) async fn run(deps: WorkerDeps) {
    let mut changed = deps.registry.watch_paced();
    let (mut reported, mut reported_shadowed) = (Vec::new(), Vec::new());
    loop {
        let endpoints = Endpoints::of(deps.registry.all(), &deps.clusters.current_name());
        let shared = endpoints.shared_names();
        for name in shared.iter().filter(|name| !reported.contains(*name)) {
            tracing::warn!(
                endpoint = name,
                "several Nexus endpoints have the same name; rename or delete all but one"
            );
        }
        reported = shared;
        let shadowed = endpoints.shadowed();
        for endpoint in shadowed.iter().filter(|e| !reported_shadowed.contains(*e)) {
            tracing::warn!(
                endpoint,
                "a replicated Nexus endpoint conflicts with an endpoint of this cluster and is not \
                 used here; rename it, or delete the other endpoint and then update it here"
            );
        }
        reported_shadowed = shadowed;
        if !endpoints.is_settled()
            && let Err(error) = deps.manager.settle_endpoints().await
        {
            tracing::warn!(%error, "cannot remove a moved Nexus endpoint from its previous namespace; retrying");
            tokio::time::sleep(AGAIN_AFTER).await;
        } else {
            changed.changed().await;
        }
    }
}
