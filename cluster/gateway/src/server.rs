//! Starts a gateway: its watchers, its proxy and its ports.

use std::{convert::Infallible, future::ready, io, net::SocketAddr, sync::Arc, time::Duration};

use cluster_http::HttpApi;
use cluster_rpc::{
    ChannelOptions, Channels, Listener, Reflection, ServeOptions, gateway,
    serve::CLIENT_HEADER_BYTES_MAX,
};
use cluster_runtime::{Env, Metrics, Settings, TaskKind, Tasks, settings::Value};
use http::{Request, Response};
use tokio::sync::watch;
use tonic::{Status, body::Body, server::NamedService, service::Routes as Services};
use tower::service_fn;

use crate::{
    budget::Budget,
    discovery::Discovery,
    grpc_health, health,
    methods::HEALTH_CHECK,
    metrics::GatewayMetrics,
    options::{Options, Port},
    proxy::Proxy,
    routes::Routes,
    tenants::Tenants,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const MIB: usize = 1 << 20;

const GRPC: ServeOptions = ServeOptions {
    // A silent worker's polls end within seconds. Its connection lasts as long as at a frontend.
    ping_every: Duration::from_secs(3),
    ping_timeout: Duration::from_secs(67),
    // All clients can have the address of one machine or balancer.
    connections_max: 16_384,
    connections_of_address_max: 16_384,
    // A call that is held can last much longer than a long poll.
    age_grace: Duration::from_secs(3_600),
    header_bytes_max: CLIENT_HEADER_BYTES_MAX,
    ..ServeOptions::public()
};
const HTTP: ServeOptions = ServeOptions {
    speaks_http1: true,
    ..GRPC
};
const LISTED_SERVICES: [&str; 4] = [
    proto_rpcs::WORKFLOW_SERVICE.name,
    proto_rpcs::OPERATOR_SERVICE.name,
    gateway::HEALTH_SERVICE,
    Reflection::NAME,
];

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
        // The budget only refuses. Beyond these parts of it, the listeners disconnect the clients with
        // the most stalled uploads and unread responses.
        let evicting_at = |eighths: usize, port| ServeOptions {
            held_bytes_max: options.call_bytes_max / 8 * eighths,
            ..port
        };
        let grpc = bind(env, options.grpc.clone(), evicting_at(5, GRPC)).await?;
        let proxy = connect(&options, env, metrics, tasks)?;
        // The first cluster to respond may be one that has missed a failover.
        let has_tried = |routes: &Routes| !routes.frontends().is_empty() && routes.has_tried_all();
        proxy.until(|routes| has_tried(routes).then_some(())).await;
        let mut gateway = Self {
            address: grpc.address(),
            http_address: None,
            metrics_address: None,
        };
        let router = || Services::default().into_axum_router();
        if let Some(port) = options.http {
            let listener = bind(env, port, evicting_at(4, HTTP)).await?;
            let hosts = options.http_hosts.iter().map(|host| host.as_str().into());
            let is_local = listener.address().ip().is_loopback();
            let api = HttpApi::new(
                services(proxy.clone()),
                Settings::of([("frontend.httpAllowedHosts", Value::List(hosts.collect()))]),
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
) -> Result<Arc<Proxy>, StartError> {
    if !gateway::is_name(&options.name) {
        return Err(StartError::Name);
    }
    let kept = ChannelOptions {
        connect_timeout: CONNECT_TIMEOUT,
        is_simulated: env.is_simulated,
        // Bytes in a window arrive before the budget can refuse them.
        window_bytes: Some((options.call_bytes_max / 64).clamp(MIB, 16 * MIB) as u32),
        ..ChannelOptions::between_clusters()
    };
    let channels = Channels::new(env.network.clone(), options.security.clone(), kept).watched();
    let clusters = options.clusters.borrow().clone();
    if clusters.is_empty() {
        let status = Status::invalid_argument("a gateway needs the address of a cluster");
        return Err(StartError::Cluster(status));
    }
    for address in clusters {
        channels.get(address).map_err(StartError::Cluster)?;
    }
    let metrics = GatewayMetrics::new(metrics);
    metrics.memory_max.set(options.call_bytes_max as i64);
    let proxy = Arc::new(Proxy {
        name: options.name.parse().map_err(|_| StartError::Name)?,
        channels,
        routes: watch::Sender::default(),
        turn: Default::default(),
        budget: Budget::new(options.call_bytes_max),
        tenants: Tenants::new(),
        env: env.clone(),
        hold_max: options.hold_max,
        stopping: tasks.stopping(),
        metrics,
    });
    let discovery = Arc::new(Discovery {
        gateway: options.name.clone(),
        token: options.token.clone(),
        certificates: options.certificates.clone(),
        values_digest: options.values_digest.clone(),
        proxy: proxy.clone(),
    });
    tasks.spawn(
        TaskKind::Request,
        "stop-announcement",
        discovery.clone().announce_stop(),
    );
    let discovering = discovery.run(options.clusters.clone(), tasks.clone());
    tasks.spawn(TaskKind::Background, "discovery", discovering);
    Ok(proxy)
}

fn services(proxy: Arc<Proxy>) -> Services {
    let service = service_fn(move |request: Request<_>| {
        let proxy = proxy.clone();
        let request = Box::new(request.map(Body::new));
        async move {
            Ok::<_, Infallible>(
                respond(proxy, request)
                    .await
                    .unwrap_or_else(Status::into_http),
            )
        }
    });
    Services::new(Reflection::new(proto_failover::DESCRIPTORS).listing(&LISTED_SERVICES))
        .into_axum_router()
        .fallback_service(service)
        .into()
}

async fn respond(proxy: Arc<Proxy>, request: Box<Request<Body>>) -> Result<Response<Body>, Status> {
    match request.uri().path() {
        HEALTH_CHECK => Box::pin(grpc_health::check(&proxy, request)).await,
        grpc_health::WATCH => Box::pin(grpc_health::watch(proxy, request)).await,
        _ => proxy.serve(request).await,
    }
}

async fn bind(env: &Env, port: Port, options: ServeOptions) -> Result<Listener, StartError> {
    let bound = Listener::bind(&env.network, port.address, port.tls, options).await;
    bound.map_err(|error| StartError::Listen(port.address, error))
}
