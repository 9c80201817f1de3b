//! Refreshes the drainage status without a caller, for lists, standbys and queries.

use std::{sync::Arc, time::Duration};

use cluster_membership::Role;
use namespaces::Namespace;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::{drainage, store};
use crate::{edge::Call, frontend::Host, limits};

/// The time for one deployment.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs until dropped. The ring assigns each namespace to one frontend of its active cluster.
pub(crate) async fn refresh_drainage_periodically(host: Arc<Host>) {
    loop {
        tokio::time::sleep(host.settings.get(&limits::DRAINAGE_REFRESH)).await;
        for namespace in host.registry.all() {
            let names = deployments_to_refresh(&host, &namespace);
            if let Err(error) = refresh_all(&host, &namespace, names).await {
                tracing::info!(namespace = %namespace.name, error = error.message(),
                    "cannot refresh the drainage status");
            }
        }
    }
}

fn deployments_to_refresh(host: &Host, namespace: &Namespace) -> Vec<String> {
    let ring = host.membership.ring(Role::Frontend);
    let owner = ring.owner(namespace.id.as_str());
    let is_due = owner.is_some_and(|owner| host.membership.is_me(owner))
        && !namespace.is_deleted()
        && store::check_writable(host, namespace).is_ok();
    let all = namespace.deployments.iter();
    all.filter(|deployment| is_due && deployment.versions().any(|version| !version.is_active()))
        .map(|deployment| deployment.name.to_owned())
        .collect()
}

async fn refresh_all(
    host: &Host,
    namespace: &Arc<Namespace>,
    names: Vec<String>,
) -> Result<(), Status> {
    for name in names {
        let call = Call {
            namespace: namespace.clone(),
            deadline: Some(Instant::now() + REFRESH_TIMEOUT),
            poller_id: String::new(),
            headers: Arc::default(),
            caller: None,
        };
        let refreshed = timeout(REFRESH_TIMEOUT, drainage::refresh(host, &call, &name)).await;
        refreshed.map_err(|_| Status::deadline_exceeded("the refresh timed out"))??;
    }
    Ok(())
}
