//! `/metrics` for Prometheus, and `/health/...` for orchestrators and load balancers, over
//! HTTP/1.1.

use std::{
    convert::Infallible,
    net::SocketAddr,
    task::{Context as TaskContext, Poll},
};

use crate::{active_health::ActiveHealth, legacy_metrics::Exporter, node::Health, tls::InUse};
use anyhow::Context;
use bytes::Bytes;
use certs::ServerTls;
use cluster_rpc::{Listener, ServeOptions};
use cluster_runtime::{Settings, network::SharedNetwork, task::Tasks, telemetry::Metrics};
use futures::future::BoxFuture;
use http::{Response, StatusCode, header};
use http_body_util::Full;
use tonic::service::Routes;
use tower::Service;

/// The answers of the port.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(crate) metrics: Metrics,
    pub(crate) exporter: Exporter,
    pub(crate) health: Health,
    pub(crate) active: ActiveHealth,
    pub(crate) certificates: InUse,
}

impl Endpoint {
    /// Opens the port and serves until the group stops; returns the address that was bound.
    pub(crate) async fn serve(
        self,
        network: &SharedNetwork,
        at: SocketAddr,
        tls: Option<ServerTls>,
        options: ServeOptions,
        settings: &Settings,
        tasks: &Tasks,
    ) -> anyhow::Result<SocketAddr> {
        let options = ServeOptions {
            speaks_http1: true,
            ..options
        };
        let listener = Listener::bind(network, at, tls, options)
            .await
            .with_context(|| {
                format!("cannot listen on {at} for metrics; check whether the port is in use")
            })?
            .counted(&self.metrics)
            .follows(settings)
            // Health is asked for, and counted, to the end.
            .served_last();
        let bound = listener.address();
        let router = Routes::default().into_axum_router();
        listener.serve(tasks, "metrics", router.fallback_service(self).into());
        Ok(bound)
    }
}

impl<B> Service<http::Request<B>> for Endpoint {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let endpoint = self.clone();
        let uri = request.uri().clone();
        Box::pin(async move {
            if uri.path() == "/metrics" {
                endpoint.metrics.prepare_export().await;
            }
            Ok(endpoint.answer(&uri))
        })
    }
}

impl Endpoint {
    fn answer(&self, uri: &http::Uri) -> Response<Full<Bytes>> {
        const TEXT: &str = "text/plain";
        const AWAY: StatusCode = StatusCode::SERVICE_UNAVAILABLE;
        let state = self.health.state();
        let (status, kind, body) = match uri.path() {
            "/health/live" if state.is_live => (StatusCode::OK, TEXT, "live\n".to_owned()),
            "/health/live" => (AWAY, TEXT, "starting or stopping\n".to_owned()),
            "/health/ready" => {
                let status = match state.is_ready() {
                    true => StatusCode::OK,
                    false => AWAY,
                };
                let mut lines = state.faults;
                if status == StatusCode::OK {
                    lines.push("ready".into());
                } else if !state.is_live {
                    lines.push("the service ports are not open".into());
                }
                // No reason to send calls elsewhere: the others have the same files, or clients that need none.
                lines.extend(self.certificates.ending());
                (status, TEXT, format!("{}\n", lines.join("\n")))
            }
            "/health/active" => {
                let (status, text) = self.active.respond(
                    uri.query().unwrap_or_default(),
                    state.is_live,
                    state.is_ready(),
                );
                (status, TEXT, format!("{text}\n"))
            }
            "/metrics" => (StatusCode::OK, Metrics::CONTENT_TYPE, self.exporter.text()),
            _ => {
                let where_to = "metrics are at /metrics, health at /health/live, /health/ready and /health/active\n";
                (StatusCode::NOT_FOUND, TEXT, where_to.to_owned())
            }
        };
        let mut response = Response::new(Full::new(Bytes::from(body)));
        *response.status_mut() = status;
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, header::HeaderValue::from_static(kind));
        response
    }
}
