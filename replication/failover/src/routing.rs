//! Reports to gateways where each namespace is active.
//!
//! It reads only the namespace cache, so a frontend responds even while its database is down.

use std::{pin::pin, time::Duration};

use cluster_rpc::gateway;
use cluster_runtime::CancellationToken;
use namespaces::{Clusters, Namespace, Registry};
use prost::Message;
use proto_failover::meridian::gateway::v1::{
    ClusterRoutes, GetRoutesRequest, GetRoutesResponse, NamespaceRoute,
};
use proto_failover_service::meridian::gateway::v1::routing_service_server::RoutingService;
use proto_ids::FormatLevel;
use proto_messages::time::duration_to_proto;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use crate::preflight::polled_queues::PolledQueues;

const WAIT: Duration = Duration::from_secs(5);
/// Limits the scans while a plan moves thousands of namespaces.
const SCAN_INTERVAL: Duration = Duration::from_millis(20);
const REPORT_BYTES_MAX: usize = 4_096;

/// The gRPC service for gateways.
pub struct Routing {
    /// The cluster directory.
    pub clusters: Clusters,
    /// Its namespaces.
    pub registry: Registry,
    /// Records the gateways that call.
    pub polled: PolledQueues,
    /// Ends the waiting calls, which would otherwise delay a stop.
    pub stopping: CancellationToken,
}

impl Routing {
    /// A Temporal cluster has no release, and ignores the ids.
    fn recognizes_call_ids(&self, namespace: &Namespace) -> bool {
        let here = self.clusters.current_name();
        let mut peers = namespace.clusters.iter().filter(|name| **name != here);
        self.clusters.all_reached(namespace, FormatLevel::V7)
            && peers
                .all(|name| (self.clusters.get(name)).is_some_and(|peer| peer.release.is_some()))
    }

    fn routes(&self) -> ClusterRoutes {
        let (all, here) = (self.registry.all(), self.clusters.current_name());
        let stored = all
            .iter()
            .filter(|one| !one.is_deleted() && (!one.is_global || one.lives_in(&here)));
        let namespaces = stored.map(|one| NamespaceRoute {
            name: one.name.to_string(),
            id: one.id.to_string(),
            active_cluster: if one.is_global {
                one.active_cluster.to_string()
            } else {
                here.to_string()
            },
            failover_version: one.failover_version.get(),
            is_global: one.is_global,
            recognizes_call_ids: self.recognizes_call_ids(one),
        });
        ClusterRoutes {
            cluster: here.to_string(),
            namespaces: namespaces.collect(),
        }
    }
}

#[proto_async_impl::async_impl]
impl RoutingService for Routing {
    async fn get_routes(
        &self,
        request: Request<GetRoutesRequest>,
    ) -> Result<Response<GetRoutesResponse>, Status> {
        let began = Instant::now();
        let respond = |digest, routes| {
            Ok(Response::new(GetRoutesResponse {
                digest,
                routes,
                wait_time: Some(duration_to_proto(began.elapsed())),
            }))
        };
        let request = request.into_inner();
        if !gateway::is_name(&request.gateway) {
            return Err(Status::invalid_argument("the gateway's name is not valid"));
        }
        let report = (request.report).filter(|it| it.encoded_len() <= REPORT_BYTES_MAX);
        let _poll = self.polled.gateway_poll_started(request.gateway, report);
        // Subscribe before the scan, so that no change falls between the two.
        let mut changes = self.registry.watch();
        let mut end = pin!(self.stopping.run_until_cancelled(sleep(WAIT)));
        loop {
            let routes = self.routes();
            let digest = farmhash::fingerprint64(&routes.encode_to_vec());
            if request.known_digest != Some(digest) {
                return respond(digest, Some(routes));
            }
            drop(routes);
            sleep(SCAN_INTERVAL).await;
            tokio::select! {
                biased;
                _ = &mut end => return respond(digest, None),
                Ok(()) = changes.changed() => {}
            }
        }
    }
}
