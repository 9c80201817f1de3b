//! The gateway of `up`. It runs in the first process, so it outlives a cluster that is killed.

use std::net::SocketAddr;

use cluster_gateway::{Gateway, Options, Port};
use cluster_runtime::{Env, Metrics, Tasks};

use super::UpArgs;

/// From the first cluster's frontend port.
const GRPC_OFFSET: u16 = 7;
const HTTP_OFFSET: u16 = 8;

/// Returns `None` for a single cluster, or if a port is taken: the clusters work without it.
pub(super) async fn start(args: &UpArgs, env: &Env, tasks: &Tasks) -> Option<Gateway> {
    if args.clusters == 1 {
        return None;
    }
    let address = |offset| SocketAddr::new(args.bind, args.port_base + offset);
    let grpc = address(GRPC_OFFSET);
    let clusters = args.frontends().iter().map(ToString::to_string).collect();
    let options = Options {
        http: Some(Port::plain(address(HTTP_OFFSET))),
        ..Options::new(grpc.to_string(), grpc, clusters)
    };
    match Gateway::start(options, env, &Metrics::new(), tasks).await {
        Ok(gateway) => Some(gateway),
        Err(error) => {
            eprintln!(
                "note: {:#}; continuing without a gateway",
                anyhow::Error::from(error)
            );
            tasks.kill().await;
            None
        }
    }
}
