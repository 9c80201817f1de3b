//! Starts a gateway: its watchers, its proxy and its ports.

use std::{convert::Infallible, future::ready, io, net::SocketAddr, sync::Arc, time::Duration};

use cluster_http::HttpApi;
use cluster_rpc::{ChannelOptions, Channels, Listener, ServeOptions, gateway};
use cluster_runtime::{Env, Metrics, Settings, TaskKind, Tasks};
use http::Request;
use tokio::sync::{Semaphore, watch};
use tonic::{Status, body::Body, service::Routes as Services};
use tower::service_fn;

use crate::{
    attempt::Upstream,
    health,
    metrics::GatewayMetrics,
    options::{Options, Port},
    proxy::Proxy,
    routes::Routes,
    watcher::Watcher,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const GRPC: ServeOptions = ServeOptions {
    // The clusters cannot see that a worker is gone, and its polls take tasks until a ping fails.
    ping_every: Duration::from_secs(3),
    ping_timeout: Duration::from_secs(6),
    // All clients can have the address of one machine or balancer.
    connections_max: 16_384,
    connections_of_address_max: 16_384,
    // A call that is held can last much longer than a long poll.
    age_grace: Duration::from_secs(3_600),
    ..ServeOptions::public()
};
const HTTP: ServeOptions = ServeOptions {
    speaks_http1: true,
    ..GRPC
};

/// A running gateway. Shutting down its [`Tasks`] drains it.
#[derive(Clone, Debug)]
pub struct Gateway {
    /// The bound gRPC port.
    pub address: SocketAddr,
    /// The bound port of the HTTP API.
    pub http_address: Option<SocketAddr>,
    /// The bound port of the metrics and the health routes.
    pub metrics_address: Option<SocketAddr>,
}

/// A fault in the [`Options`].
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The gateway's name cannot be sent in a header.
    #[error(
        "the gateway's name must be 1 to {} ASCII characters without spaces",
        gateway::NAME_BYTES_MAX
    )]
    Name,
    /// A cluster's address is malformed.
    #[error("{}", .0.message())]
    Cluster(Status),
    /// A port is in use, or its address is not this machine's.
    #[error("the gateway cannot listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
}

impl Gateway {
    /// Returns once each cluster has responded or failed, and the ports are served.
    ///
    /// A cluster that is down is no error, because a gateway must be able to start in an outage.
    pub async fn start(
        options: Options,
        env: &Env,
        metrics: &Metrics,
        tasks: &Tasks,
    ) -> Result<Self, StartError> {
        let grpc = bind(env, options.grpc.clone(), GRPC).await?;
        let proxy = Arc::new(connect(&options, env, metrics, tasks)?);
        // The first cluster to respond may be one that has missed a failover. The proxy holds the
        // sender, so the wait cannot fail.
        let _ = proxy
            .routes
            .subscribe()
            .wait_for(Routes::has_tried_all)
            .await;
        let mut gateway = Self {
            address: grpc.address(),
            http_address: None,
            metrics_address: None,
        };
        let router = || Services::default().into_axum_router();
        if let Some(port) = options.http {
            let listener = bind(env, port, HTTP).await?;
            let is_local = listener.address().ip().is_loopback();
            let api = HttpApi::new(
                services(proxy.clone()),
                Settings::new(),
                is_local,
                &options.http_headers,
                env!("CARGO_PKG_VERSION"),
            );
            gateway.http_address = Some(listener.address());
            listener.counted(metrics).serve(
                tasks,
                "gateway-http",
                router().fallback_service(api).into(),
            );
        }
        if let Some(address) = options.metrics {
            let listener = bind(env, Port::plain(address), HTTP).await?;
            let proxy = proxy.clone();
            let metrics = metrics.clone();
            let pages = service_fn(move |request: Request<_>| {
                ready(Ok(health::respond(request.uri().path(), &proxy, &metrics)))
            });
            gateway.metrics_address = Some(listener.address());
            listener.serve(tasks, "metrics", router().fallback_service(pages).into());
        }
        grpc.counted(metrics)
            .serve(tasks, "gateway", services(proxy));
        Ok(gateway)
    }
}

/// Starts the watchers. As background tasks, they run until the last call has drained.
fn connect(
    options: &Options,
    env: &Env,
    metrics: &Metrics,
    tasks: &Tasks,
) -> Result<Proxy, StartError> {
    if !gateway::is_name(&options.name) {
        return Err(StartError::Name);
    }
    let kept = ChannelOptions {
        connect_timeout: CONNECT_TIMEOUT,
        is_simulated: env.is_simulated,
        ..ChannelOptions::between_clusters()
    };
    let channels = Channels::new(env.network.clone(), options.security.clone(), kept).watched();
    let metrics = GatewayMetrics::new(metrics);
    let routes = watch::Sender::new(Routes::new(&options.clusters));
    let mut upstreams = Vec::new();
    for (frontend, address) in options.clusters.iter().enumerate() {
        let watcher = Watcher {
            gateway: options.name.clone(),
            frontend,
            channel: channels
                .get(address.as_str())
                .map_err(StartError::Cluster)?,
            token: options.token.clone(),
            routes: routes.clone(),
            is_up: metrics.cluster_up.with_label_values(&[address]),
        };
        tasks.spawn_restarting(TaskKind::Background, "routes", move || {
            watcher.clone().run()
        });
        upstreams.push(Upstream {
            address: address.as_str().into(),
            channels: channels.clone(),
            attempts: metrics.attempts.with_label_values(&[address]),
        });
    }
    Ok(Proxy {
        name: options.name.parse().map_err(|_| StartError::Name)?,
        upstreams,
        routes,
        memory: Semaphore::new(options.call_bytes_max),
        env: env.clone(),
        hold_max: options.hold_max,
        stopping: tasks.stopping(),
        metrics,
    })
}

fn services(proxy: Arc<Proxy>) -> Services {
    let service = service_fn(move |request: Request<_>| {
        let proxy = proxy.clone();
        let request = Box::new(request.map(Body::new));
        async move { Ok::<_, Infallible>(proxy.serve(request).await.unwrap_or_else(Status::into_http)) }
    });
    Services::default()
        .into_axum_router()
        .fallback_service(service)
        .into()
}

async fn bind(env: &Env, port: Port, options: ServeOptions) -> Result<Listener, StartError> {
    let bound = Listener::bind(&env.network, port.address, port.tls, options).await;
    bound.map_err(|error| StartError::Listen(port.address, error))
}
