//! The documented request headers. A header is offered only if it has its effect on a real cluster.

use std::time::{Duration, Instant};

use proto_failover::meridian::failover::v1::GetClusterFactsRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_replication::meridian::replication::v1::GetReplicationStatusRequest;
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_load::connect::timed;
use tonic::{Request, transport::Channel};

use crate::{
    pair::Observed,
    process::{PATIENCE, Server},
    snapshot::Surface,
};

const CLUSTER: &str = "meridian-cluster";
const INCLUDE_WRITES: &str = "meridian-include-writes";

/// The results of calls with these headers.
#[derive(Default)]
pub struct Effects {
    /// `meridian-include-writes` added write counters.
    adds_writes: bool,
    /// With `meridian-cluster`, the standby returned facts while the named cluster ran.
    reads_running_peer: bool,
    /// Once that cluster was down, only the call without the header succeeded.
    needs_peer: bool,
}

impl Effects {
    pub fn observe_healthy_pair(&mut self, west: &Server, east: &Server) {
        let started = Instant::now();
        while !self.adds_writes && started.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(100));
            self.adds_writes = has_writes(west, Some("1")) && !has_writes(west, None);
        }
        self.reads_running_peer = returns_facts(east, Some("west"));
    }

    pub fn observe_without_west(&mut self, east: &Server) {
        self.needs_peer = returns_facts(east, None) && !returns_facts(east, Some("west"));
    }
}

/// Shards count writes only after the first request for the counters.
pub fn start_counting_writes(server: &Server) {
    has_writes(server, Some("1"));
}

pub fn add_headers(seen: &Observed, surface: &mut Surface) {
    let effects = &seen.headers;
    if effects.reads_running_peer && effects.needs_peer {
        surface.set(&format!("header {CLUSTER}"), "rpc", "GetClusterFacts");
    }
    if effects.adds_writes {
        surface.set(
            &format!("header {INCLUDE_WRITES}"),
            "rpc",
            "GetReplicationStatus",
        );
    }
}

fn has_writes(server: &Server, header: Option<&str>) -> bool {
    let request = request(
        GetReplicationStatusRequest::default(),
        INCLUDE_WRITES,
        header,
    );
    let status = with_channel(server, async |channel| {
        let mut client = ReplicationExtensionServiceClient::new(channel);
        client.get_replication_status(request).await
    });
    let shards = status.expect("the status").into_inner().shards;
    shards.iter().any(|shard| !shard.writes.is_empty())
}

fn returns_facts(server: &Server, header: Option<&str>) -> bool {
    let message = GetClusterFactsRequest {
        namespace: "orders".into(),
        is_target: false,
        ..Default::default()
    };
    let request = request(message, CLUSTER, header);
    with_channel(server, async |channel| {
        let mut client = FailoverServiceClient::new(channel);
        client.get_cluster_facts(request).await.is_ok()
    })
}

fn request<T>(message: T, header: &'static str, value: Option<&str>) -> Request<T> {
    let mut request = timed(message, PATIENCE);
    if let Some(value) = value {
        let value = value.parse().expect("a header value");
        request.metadata_mut().insert(header, value);
    }
    request
}

fn with_channel<T>(server: &Server, call: impl AsyncFnOnce(Channel) -> T) -> T {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let endpoint = Channel::from_shared(format!("http://{}", server.address)).expect("a URI");
    runtime.block_on(async { call(endpoint.connect().await.expect("connect")).await })
}
