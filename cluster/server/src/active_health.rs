//! `/health/active?namespace=NAME`, with which a load balancer finds a namespace's active cluster.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use cluster_probe::Probe;
use http::StatusCode;
use namespaces::{HostView, Namespace, Registry, WriteRight};
use proto_failover::meridian::failover::v1::ServiceReport;
use proto_ids::ClusterName;

const UNAVAILABLE: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
/// A cluster that can continue alone has done so by then.
const CUT_OFF_AFTER: Duration = Duration::from_secs(2);
const NOT_READY: &str = "not ready; see /health/ready";

/// Serves the route from the namespace cache. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ActiveHealth {
    cluster: Arc<OnceLock<(Registry, ClusterName)>>,
    probe: Arc<OnceLock<Probe>>,
}

impl ActiveHealth {
    /// The port opens before the namespaces are loaded.
    pub(crate) fn attach(&self, registry: Registry, cluster: ClusterName) {
        self.cluster.get_or_init(|| (registry, cluster));
    }

    /// Only a frontend has a probe.
    pub(crate) fn follow(&self, probe: Probe) {
        self.probe.get_or_init(|| probe);
    }

    /// Returns the first service that makes the cluster count as down.
    fn outage(&self) -> Option<ServiceReport> {
        cluster_probe::outage(&self.probe.get()?.report()).cloned()
    }

    /// Whether writes have been unconfirmed for so long that the standby may have taken over.
    fn is_cut_off(&self, namespace: &Namespace) -> bool {
        let probe = self
            .probe
            .get()
            .filter(|_| namespace.confirming_standby().is_some());
        let unconfirmed = probe.and_then(|probe| probe.unconfirmed_for(namespace.id.as_str()));
        unconfirmed.is_some_and(|time| CUT_OFF_AFTER <= time)
    }

    pub(crate) fn respond(&self, query: &str, is_ready: bool) -> (StatusCode, String) {
        match (self.role(query, is_ready), self.outage()) {
            ((StatusCode::OK, _) | (_, NOT_READY), Some(outage)) => {
                (UNAVAILABLE, format!("down: {}", outage.cause))
            }
            ((status, text), _) => (status, text.to_owned()),
        }
    }

    fn role(&self, query: &str, is_ready: bool) -> (StatusCode, &'static str) {
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        let Some((_, name)) = parameters.find(|(key, name)| key == "namespace" && !name.is_empty())
        else {
            return (StatusCode::BAD_REQUEST, "use /health/active?namespace=NAME");
        };
        let Some((registry, cluster)) = self.cluster.get().filter(|_| is_ready) else {
            return (UNAVAILABLE, NOT_READY);
        };
        let namespace = registry.by_name(&(*name).into());
        let Some(namespace) = namespace.filter(|namespace| !namespace.is_deleted()) else {
            return (StatusCode::NOT_FOUND, "unknown namespace");
        };
        match namespace.write_right(cluster, HostView::default()) {
            WriteRight::Standby => (UNAVAILABLE, "standby"),
            // Unlike the other pauses, this one can last until an operator acts.
            WriteRight::PausedAfterRollback => (UNAVAILABLE, "writes are paused"),
            _ if namespace.automatic_policy().is_some() && self.is_cut_off(&namespace) => {
                (UNAVAILABLE, "the standby does not confirm writes")
            }
            _ => (StatusCode::OK, "active"),
        }
    }
}
