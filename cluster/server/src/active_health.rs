//! `/health/active?namespace=NAME`, with which a load balancer finds a namespace's active cluster.

use std::sync::{Arc, OnceLock};

use http::StatusCode;
use namespaces::Registry;
use proto_ids::ClusterName;

/// Serves the route from the namespace cache. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ActiveHealth(Arc<OnceLock<(Registry, ClusterName)>>);

impl ActiveHealth {
    /// The port opens before the namespaces are loaded.
    pub(crate) fn attach(&self, registry: Registry, cluster: ClusterName) {
        self.0.get_or_init(|| (registry, cluster));
    }

    pub(crate) fn respond(&self, query: &str, is_ready: bool) -> (StatusCode, &'static str) {
        const UNAVAILABLE: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        let Some((_, name)) = parameters.find(|(key, name)| key == "namespace" && !name.is_empty())
        else {
            return (StatusCode::BAD_REQUEST, "use /health/active?namespace=NAME");
        };
        let Some((registry, cluster)) = self.0.get().filter(|_| is_ready) else {
            return (UNAVAILABLE, "not ready; see /health/ready");
        };
        match registry
            .by_name(&(*name).into())
            .filter(|namespace| !namespace.is_deleted())
        {
            None => (StatusCode::NOT_FOUND, "unknown namespace"),
            Some(namespace) if !namespace.is_active_in(cluster) => (UNAVAILABLE, "standby"),
            // Unlike the pause of a switchover, this one can last until an operator acts.
            Some(namespace) if namespace.is_held_since_restore() => {
                (UNAVAILABLE, "writes are paused")
            }
            Some(_) => (StatusCode::OK, "active"),
        }
    }
}
