//! gRPC's health service. A cluster responds for the gateway, and without one the gateway is not serving.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::deadline::GRPC_TIMEOUT;
use futures::stream;
use http::{HeaderValue, Request, Response, Uri, request::Parts};
use http_body_util::{BodyExt, Full};
use prost::Message;
use tonic::{Code, Status, body::Body};
use tonic_health::pb::{HealthCheckResponse, health_check_response::ServingStatus};

use crate::{
    budget::CallMemory,
    call::read_body,
    methods::HEALTH_CHECK,
    proxy::Proxy,
    wire::{self, response},
};

pub(crate) const WATCH: &str = "/grpc.health.v1.Health/Watch";

const CHECK_EVERY: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: HeaderValue = HeaderValue::from_static("5S");

pub(crate) async fn check(
    proxy: &Proxy,
    request: Box<Request<Body>>,
) -> Result<Response<Body>, Status> {
    let not_serving = || Ok(response(&message(ServingStatus::NotServing)));
    tokio::select! {
        biased;
        () = proxy.until(|routes| (!routes.is_any_up()).then_some(())) => not_serving(),
        result = proxy.serve(request) => match result {
            Err(error) if error.code() == Code::Unavailable => not_serving(),
            result => result,
        },
    }
}

/// Repeats the check, and sends each change. It ends with NOT_SERVING when the gateway stops.
pub(crate) async fn watch(
    proxy: Arc<Proxy>,
    request: Box<Request<Body>>,
) -> Result<Response<Body>, Status> {
    let (mut head, body) = request.into_parts();
    let mut memory = proxy.open_memory(&head)?;
    let body = read_body(body, |bytes| {
        memory.grow(bytes).map_err(|it| proxy.refusal(it))
    })
    .await?;
    head.uri = Uri::from_static(HEALTH_CHECK);
    head.headers.insert(GRPC_TIMEOUT, CHECK_TIMEOUT);
    let watch = Watch {
        proxy,
        head,
        body,
        sent: None,
        _memory: memory,
    };
    let changes = stream::unfold(watch, async |mut watch| {
        let status = watch.next_change().await?;
        Some((message(status), watch))
    });
    Ok(wire::stream(changes))
}

struct Watch {
    proxy: Arc<Proxy>,
    head: Parts,
    body: Bytes,
    sent: Option<ServingStatus>,
    _memory: CallMemory,
}

impl Watch {
    async fn next_change(&mut self) -> Option<ServingStatus> {
        let change = async {
            loop {
                let status = self.status().await;
                if self.sent != Some(status) {
                    return status;
                }
                tokio::time::sleep(CHECK_EVERY).await;
            }
        };
        let status = self.proxy.stopping.run_until_cancelled(change).await;
        let status = status.unwrap_or(ServingStatus::NotServing);
        (self.sent.replace(status) != Some(status)).then_some(status)
    }

    async fn status(&self) -> ServingStatus {
        let body = Body::new(Full::new(self.body.clone()));
        let request = Box::new(Request::from_parts(self.head.clone(), body));
        let response = check(&self.proxy, request).await;
        let (head, body) = response.unwrap_or_else(Status::into_http).into_parts();
        if Status::from_header_map(&head.headers).is_some_and(|it| it.code() == Code::NotFound) {
            return ServingStatus::ServiceUnknown;
        }
        let body = body.collect().await.unwrap_or_default().to_bytes();
        let checked = wire::message(&body).and_then(|it| HealthCheckResponse::decode(&*it).ok());
        checked.map_or(ServingStatus::NotServing, |it| it.status())
    }
}

fn message(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}
