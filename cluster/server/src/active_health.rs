//! `/health/active?namespace=NAME`, with which a load balancer finds a namespace's active cluster.
//!
//! A frontend judges its cluster by the rule on which the standby takes over. Readiness is stricter:
//! one slow read ends it, and the balancer would then have no cluster at all.
//!
//! With `allow=standby`, a standby passes too while its clients can stay connected. The body then
//! gives the role. `deploy/haproxy/haproxy.cfg` matches on it.

use std::sync::{Arc, OnceLock};

use cluster_frontend::ForwardingPolicy;
use cluster_membership::{Membership, Role};
use cluster_runtime::Settings;
use http::StatusCode;
use namespaces::{HostView, Namespace, Registry, WriteRight};
use proto_ids::ClusterName;
use replication_failover::{ForwardingRoute, Monitor};

const UNAVAILABLE: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
const NOT_READY: &str = "not ready; see /health/ready";

/// Serves the route from the namespace cache. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct ActiveHealth {
    cluster: Arc<OnceLock<(Registry, ClusterName)>>,
    frontend: Arc<OnceLock<Frontend>>,
}

struct Frontend {
    monitor: Monitor,
    membership: Membership,
    policy: ForwardingPolicy,
    settings: Settings,
}

impl ActiveHealth {
    /// The port opens before the namespaces are loaded.
    pub(crate) fn attach(&self, registry: Registry, cluster: ClusterName) {
        self.cluster.get_or_init(|| (registry, cluster));
    }

    /// Only a frontend has a monitor.
    pub(crate) fn follow(
        &self,
        monitor: Monitor,
        membership: Membership,
        policy: ForwardingPolicy,
        settings: Settings,
    ) {
        self.frontend.get_or_init(|| Frontend {
            monitor,
            membership,
            policy,
            settings,
        });
    }

    pub(crate) fn respond(
        &self,
        query: &str,
        is_live: bool,
        is_ready: bool,
    ) -> (StatusCode, String) {
        let frontend = self.frontend.get();
        let is_serving = match frontend {
            Some(frontend) => {
                is_live
                    && frontend
                        .membership
                        .withdrawal_from(Role::Frontend)
                        .is_none()
            }
            None => is_ready,
        };
        let outage = frontend.and_then(|frontend| frontend.monitor.own_outage());
        match (self.role(query, is_serving), outage) {
            ((StatusCode::OK, _) | (_, NOT_READY), Some(cause)) => {
                (UNAVAILABLE, format!("down: {cause}"))
            }
            ((status, text), _) => (status, text.to_owned()),
        }
    }

    fn is_cut_off(&self, namespace: &Namespace) -> bool {
        self.frontend
            .get()
            .is_some_and(|frontend| frontend.monitor.is_cut_off(namespace))
    }

    fn standby_role(&self, namespace: &Arc<Namespace>) -> (StatusCode, &'static str) {
        // Workers would receive no tasks from a standby that does not forward their polls.
        let forwards_all = |frontend: &&Frontend| {
            frontend
                .policy
                .forwards_all(&frontend.settings, namespace.name.as_str())
        };
        let Some(frontend) = self.frontend.get().filter(forwards_all) else {
            return (UNAVAILABLE, "the standby does not forward all calls");
        };
        match frontend.monitor.forwarding_route(namespace) {
            ForwardingRoute::Works => (StatusCode::OK, "forwarding"),
            ForwardingRoute::Uncertain => (StatusCode::OK, "standby"),
            ForwardingRoute::Broken => {
                (UNAVAILABLE, "the standby reaches no working active cluster")
            }
        }
    }

    fn role(&self, query: &str, is_serving: bool) -> (StatusCode, &'static str) {
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        let Some((_, name)) = parameters.find(|(key, name)| key == "namespace" && !name.is_empty())
        else {
            return (StatusCode::BAD_REQUEST, "use /health/active?namespace=NAME");
        };
        let allow = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == "allow");
        let allows_standby = match allow {
            None => false,
            Some((_, role)) if role == "standby" => true,
            Some(_) => return (StatusCode::BAD_REQUEST, "use allow=standby, or omit allow"),
        };
        let Some((registry, cluster)) = self.cluster.get().filter(|_| is_serving) else {
            return (UNAVAILABLE, NOT_READY);
        };
        let namespace = registry.by_name(&(*name).into());
        let Some(namespace) = namespace.filter(|namespace| !namespace.is_deleted()) else {
            return (StatusCode::NOT_FOUND, "unknown namespace");
        };
        match namespace.write_right(cluster, HostView::default()) {
            WriteRight::Standby if allows_standby => self.standby_role(&namespace),
            WriteRight::Standby => (UNAVAILABLE, "standby"),
            // Unlike the other pauses, this one can last until an operator acts.
            WriteRight::PausedAfterRollback => (UNAVAILABLE, "writes are paused"),
            _ if self.is_cut_off(&namespace) => {
                (UNAVAILABLE, "the standby does not confirm writes")
            }
            _ => (StatusCode::OK, "active"),
        }
    }
}
