//! `/metrics`, `/health/live` and `/health/ready`.

use bytes::Bytes;
use cluster_runtime::Metrics;
use http::{HeaderValue, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::Full;

use crate::proxy::Proxy;

const TEXT: &str = "text/plain";

pub(crate) fn respond(path: &str, proxy: &Proxy, metrics: &Metrics) -> Response<Full<Bytes>> {
    match path {
        "/metrics" => {
            proxy.metrics.memory.set(proxy.budget.used() as i64);
            response(StatusCode::OK, Metrics::CONTENT_TYPE, metrics.text())
        }
        "/health/live" => response(StatusCode::OK, TEXT, "live\n".to_owned()),
        "/health/ready" => readiness(proxy),
        _ => response(
            StatusCode::NOT_FOUND,
            TEXT,
            "metrics are at /metrics, health at /health/live and /health/ready\n".to_owned(),
        ),
    }
}

/// One cluster is enough, because a gateway is needed most while the other is down.
fn readiness(proxy: &Proxy) -> Response<Full<Bytes>> {
    let routes = proxy.routes.borrow();
    let (status, verdict) = if routes.is_any_up() {
        (StatusCode::OK, "ready")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "no cluster responds")
    };
    let frontends = routes.frontends().iter().map(ToString::to_string);
    let lines = Vec::from_iter(frontends.chain(routes.name_conflicts().iter().cloned()));
    response(status, TEXT, format!("{verdict}\n{}\n", lines.join("\n")))
}

fn response(status: StatusCode, media_type: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}
