//! The last layer of every response: refusals of the transport library are put in the words
//! that SDKs know, and a handler that panics answers INTERNAL instead of breaking the stream.

use std::{
    any::Any,
    convert::Infallible,
    future::Future,
    panic::AssertUnwindSafe,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures::FutureExt;
use http::{HeaderMap, HeaderValue, Response};
use tonic::{Code, Status, body::Body};
use tower::Service;

use crate::{status::cut, trace};

const TOO_LARGE: &str = "Error, decoded message length too large: found ";
const TOO_LARGE_UNPACKED: &str = "Error decompressing: size limit, of ";
const REPLICATION_STREAM: &str = "/StreamWorkflowReplicationMessages";

/// A service behind the edge.
#[derive(Clone, Debug)]
pub(super) struct Edge<S>(S);

impl<S> Edge<S> {
    pub(super) fn new(inner: S) -> Self {
        Self(inner)
    }
}

impl<S, B> Service<http::Request<B>> for Edge<S>
where
    S: Service<http::Request<B>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        // Most clients that accept gzip are nearby, where it costs more than it saves. So responses are
        // compressed only for compressed requests, and for replication, which crosses regions.
        if !request.headers().contains_key("grpc-encoding")
            && !request.uri().path().ends_with(REPLICATION_STREAM)
        {
            request.headers_mut().remove("grpc-accept-encoding");
        }
        let span = trace::accept(&mut request);
        let uri = request.uri().clone();
        let answer = AssertUnwindSafe(self.0.call(request)).catch_unwind();
        // Not an async block, which would have room for the answer's future twice.
        let call: Self::Future = Box::pin(answer.map(move |answered| {
            let mut response = match answered {
                Ok(Ok(response)) => response,
                Ok(Err(never)) => match never {},
                Err(panic) => return Ok(broken(uri.path(), &*panic)),
            };
            // A call that fails before it has an answer carries its status in the headers.
            if let Some(text) = too_large(response.headers()) {
                let mut headers = HeaderMap::new();
                if Status::new(Code::ResourceExhausted, text)
                    .add_header(&mut headers)
                    .is_ok()
                {
                    response.headers_mut().extend(headers);
                }
            }
            fit(response.headers_mut());
            Ok(response)
        }));
        match span {
            Some(span) => span.wrap(call, |result| {
                let response = result.as_ref().ok();
                let status = response.and_then(|r| r.headers().get("grpc-status"));
                status.map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes()))
            }),
            None => call,
        }
    }
}

/// The answer, or the status of one that took longer than the caller waits.
pub(super) async fn within(
    timeout: Option<Duration>,
    answer: impl Future<Output = Result<Response<Body>, Infallible>>,
) -> Result<Response<Body>, Infallible> {
    let Some(timeout) = timeout else {
        return answer.await;
    };
    let answered = tokio::time::timeout(timeout, answer).await;
    answered
        .unwrap_or_else(|_| Ok(Status::deadline_exceeded("context deadline exceeded").into_http()))
}

/// Bytes of a status in the headers. Clients end a call whose headers are longer than 8 KiB, and learn nothing.
const STATUS_BYTES_MAX: usize = 6 * 1024;

/// Shortens a status that repeats what was too long in a request: its details go first.
fn fit(headers: &mut HeaderMap) {
    const DETAILS: &str = "grpc-status-details-bin";
    let length = |name: &str| headers.get(name).map_or(0, HeaderValue::len);
    if length("grpc-message") + length(DETAILS) <= STATUS_BYTES_MAX {
        return;
    }
    headers.remove(DETAILS);
    let Some(status) = Status::from_header_map(headers) else {
        return;
    };
    let shortened = Status::new(status.code(), cut(status.message()));
    let mut told = HeaderMap::new();
    if shortened.add_header(&mut told).is_ok() {
        headers.extend(told);
    }
}

fn broken(path: &str, panic: &(dyn Any + Send)) -> Response<Body> {
    let reason = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("panic without a message");
    tracing::error!(path, reason, "request handler panicked");
    let mut response =
        Status::internal("the request handler panicked; see the server log").into_http();
    response.headers_mut().insert(
        http::header::CONTENT_TYPE,
        HeaderValue::from_static("application/grpc"),
    );
    response
}

/// The text for a message over the limit, which SDKs compare, if that is what the status says.
fn too_large(headers: &HeaderMap) -> Option<String> {
    let status = headers.get("grpc-status")?;
    if status != "11" && status != "8" {
        return None;
    }
    let status = Status::from_header_map(headers)?;
    if let Some(sizes) = status.message().strip_prefix(TOO_LARGE) {
        let mut numbers = sizes
            .split(|c: char| !c.is_ascii_digit())
            .filter(|n| !n.is_empty());
        let (found, limit) = (numbers.next().unwrap_or("?"), numbers.next().unwrap_or("?"));
        return Some(format!(
            "grpc: received message larger than max ({found} vs. {limit})"
        ));
    }
    let limit = status.message().strip_prefix(TOO_LARGE_UNPACKED)?;
    let limit = limit.split(' ').next().unwrap_or("?");
    Some(format!(
        "grpc: received message after decompression larger than max {limit}"
    ))
}
