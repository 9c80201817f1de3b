//! The configuration of a gateway.

use std::{net::SocketAddr, time::Duration};

use certs::{ServerTls, Store};
use cluster_rpc::{ClusterToken, Security};
use tokio::sync::watch;

/// What a gateway serves, and which clusters it calls.
#[derive(Clone)]
pub struct Options {
    /// Its name in the clusters' status. It must differ from that of every other gateway.
    pub name: String,
    /// The `host:port` of each frontend. Where several clusters can serve a call, the first is chosen.
    pub clusters: watch::Receiver<Vec<String>>,
    /// Secures the connections to the clusters.
    pub security: Security,
    /// The certificate files of both sides, which the gateway reports to the clusters.
    pub certificates: Vec<Store>,
    /// The digest of its Helm values, which it reports too.
    pub values_digest: Option<String>,
    /// For reading the routes. It is never added to a client's call.
    pub token: ClusterToken,
    /// The gRPC port.
    pub grpc: Port,
    /// The port of the HTTP API.
    pub http: Option<Port>,
    /// The HTTP headers that are forwarded beside the usual ones.
    pub http_headers: Vec<String>,
    /// The patterns of the Host headers that the HTTP API accepts.
    pub http_hosts: Vec<String>,
    /// The port of the metrics and the health routes.
    pub metrics: Option<SocketAddr>,
    /// How long a call may wait for a cluster. An earlier deadline of the call applies first.
    pub hold_max: Duration,
    /// The memory of all connections, requests and responses.
    pub call_bytes_max: usize,
}

/// An address to listen on.
#[derive(Clone)]
pub struct Port {
    /// Port 0 lets the system choose one.
    pub address: SocketAddr,
    /// `None` for plaintext.
    pub tls: Option<ServerTls>,
}

impl Options {
    /// A gateway with only a gRPC port, and without TLS.
    pub fn new(name: String, listen: SocketAddr, clusters: Vec<String>) -> Self {
        Self {
            name,
            clusters: watch::channel(clusters).1,
            security: Security::Plain,
            certificates: Vec::new(),
            values_digest: None,
            token: ClusterToken::default(),
            grpc: Port::plain(listen),
            http: None,
            http_headers: Vec::new(),
            http_hosts: Vec::new(),
            metrics: None,
            hold_max: proto_ids::timeouts::GATEWAY_HOLD,
            call_bytes_max: 512 << 20,
        }
    }
}

impl Port {
    /// A port without TLS.
    pub fn plain(address: SocketAddr) -> Self {
        Self { address, tls: None }
    }
}
