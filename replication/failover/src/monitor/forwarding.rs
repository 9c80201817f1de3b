//! Observes whether a standby's forwarded calls would reach a working cluster, for as long as a load
//! balancer asks. The rate of the calls to that cluster does not depend on the rate of the checks.

use std::{sync::Arc, time::Duration};

use cluster_runtime::TaskKind;
use namespaces::Namespace;
use proto_ids::ClusterName;
use replication_witness_rules::Health;
use tokio::time::{Instant, sleep, timeout};

use super::{MISS_AFTER, Monitor, RouteObservation, Work, health};

/// Short, so that the standby detects a dead cluster no later than the balancer does.
const INTERVAL: Duration = Duration::from_millis(250);
/// Outlasts an automatic takeover, after which the standby's connections are in the right place.
const BROKEN_AFTER: Duration = Duration::from_secs(10);
/// How long the observation continues after the last request.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// The state of the route from a standby to the active cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardingRoute {
    /// The active cluster responded to the last call, and can run workflows.
    Works,
    /// The first call is in flight, or calls have only begun to fail.
    Uncertain,
    /// Calls have failed for longer than an automatic takeover takes.
    Broken,
}

impl Monitor {
    /// Returns the state of the route to the namespace's active cluster, without waiting for a call.
    pub fn forwarding_route(&self, namespace: &Arc<Namespace>) -> ForwardingRoute {
        let now = Instant::now();
        let peer = self.peer(&namespace.active_cluster);
        let mut observation = peer.forwarding.lock();
        let uncertain_since = if let Some(earlier) = observation.as_ref() {
            earlier.uncertain_since
        } else {
            let observe = self.clone().observe_forwarding(namespace.clone());
            self.tasks
                .spawn(TaskKind::Background, "forwarding-route", observe);
            Some(now)
        };
        *observation = Some(RouteObservation {
            wanted_at: now,
            namespace: namespace.clone(),
            uncertain_since,
        });
        match uncertain_since {
            None => ForwardingRoute::Works,
            Some(since) if since.elapsed() < BROKEN_AFTER => ForwardingRoute::Uncertain,
            Some(_) => ForwardingRoute::Broken,
        }
    }

    async fn observe_forwarding(self, mut namespace: Arc<Namespace>) {
        let cluster = namespace.active_cluster.clone();
        let peer = self.peer(&cluster);
        loop {
            let response = timeout(MISS_AFTER, self.is_serving(&cluster, &namespace)).await;
            {
                let mut observation = peer.forwarding.lock();
                observation.take_if(|observation| IDLE_MAX < observation.wanted_at.elapsed());
                let Some(observation) = observation.as_mut() else {
                    return;
                };
                if response == Ok(true) {
                    observation.uncertain_since = None;
                } else {
                    observation.uncertain_since.get_or_insert_with(Instant::now);
                }
                namespace = observation.namespace.clone();
            }
            sleep(INTERVAL).await;
        }
    }

    async fn is_serving(&self, cluster: &ClusterName, namespace: &Namespace) -> bool {
        match self.report(cluster, namespace, Work::Recent).await {
            Ok(Some(report)) => health(&report) == Health::Serving,
            // Temporal and older releases have no report, so any response is enough.
            Ok(None) => self.describe_once(cluster).await.is_ok(),
            Err(_) => false,
        }
    }
}
