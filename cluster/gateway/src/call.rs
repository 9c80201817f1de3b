//! A client's call, kept whole so that it can be held and sent again.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::{Connection, PUBLIC_MESSAGE_BYTES_MAX, deadline, gateway};
use http::{HeaderMap, HeaderValue, Request, Uri};
use http_body_util::{BodyExt, Full};
use proto_messages::meridian::history::v1::GatewayAttempt;
use tokio::time::Instant;
use tonic::{Status, body::Body};

use crate::{
    budget::CallMemory,
    methods::{Kind, Method},
    routes::{Subject, Target},
    tenants::Tenant,
    wire,
};

/// `grpc-timeout` has room for eight digits.
const TIMEOUT_MS_MAX: u128 = 99_999_999;

pub(crate) struct Call {
    pub subject: Subject,
    pub kind: Kind,
    pub deadline: Option<Instant>,
    pub method: &'static Method,
    pub connection: Option<Arc<Connection>>,
    pub tenant: Arc<Tenant>,
    pub memory: CallMemory,
    pub received: Instant,
    /// The next attempt, for a write that clusters recognize by an id.
    pub attempt: Option<GatewayAttempt>,
    pub uri: Uri,
    pub headers: HeaderMap,
    /// As the client has sent it.
    pub body: Bytes,
}

impl Call {
    /// Makes later attempts say that an earlier one may have taken effect.
    pub(crate) fn mark_repeated(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.is_repeat = true;
        }
    }

    /// Makes later attempts of an update return without waiting for a worker.
    pub(crate) fn mark_draining(&mut self) {
        if let Some(attempt) = &mut self.attempt {
            attempt.is_draining = true;
        }
    }

    /// Builds the request of one attempt. It ends at the client's deadline, or after `limit`.
    pub(crate) fn request(&self, target: &Target, limit: Option<Duration>) -> Request<Body> {
        let mut headers = self.headers.clone();
        let left = self
            .deadline
            .map(|deadline| deadline.saturating_duration_since(Instant::now()));
        if let Some(timeout) = left.into_iter().chain(limit).min() {
            let text = format!("{}m", timeout.as_millis().min(TIMEOUT_MS_MAX));
            headers.insert(
                deadline::GRPC_TIMEOUT,
                text.try_into().expect("digits and a letter"),
            );
        }
        if let Some(attempt) = self.attempt {
            let age = i64::try_from(self.received.elapsed().as_nanos()).unwrap_or(i64::MAX);
            gateway::mark_attempt(GatewayAttempt { age, ..attempt }, &mut headers);
        }
        if self.kind == Kind::TaskPoll && target.is_active {
            // In a switchover, the cluster then ends the poll without losing a task. If it forwarded
            // the poll, the gateway would have to cancel it, perhaps just as it receives one.
            headers.insert("xdc-redirection", HeaderValue::from_static("false"));
        }
        let mut request = Request::new(Body::new(Full::new(self.body.clone())));
        *request.method_mut() = http::Method::POST;
        *request.version_mut() = http::Version::HTTP_2;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = headers;
        request
    }
}

/// Copies the bytes, because a slice would keep the connection's whole read buffer alive. It calls
/// `reserve` before each allocation, so a stalled upload takes little more than it has sent.
pub(crate) async fn read_body(
    mut body: Body,
    mut reserve: impl FnMut(usize) -> Result<(), Status>,
) -> Result<Bytes, Status> {
    let mut whole = Vec::new();
    while let Some(frame) = body.frame().await {
        let data = frame?.into_data().unwrap_or_default();
        let needed = whole.len() + data.len();
        let start = if whole.is_empty() { &data[..] } else { &whole };
        let expected = wire::body_bytes(start).unwrap_or_default().max(needed);
        let size = expected.saturating_sub(wire::PREFIX_BYTES);
        if PUBLIC_MESSAGE_BYTES_MAX < size {
            // SDKs compare this text, and do not retry.
            return Err(Status::resource_exhausted(format!(
                "grpc: received message larger than max ({size} vs. {PUBLIC_MESSAGE_BYTES_MAX})"
            )));
        }
        if whole.capacity() < needed {
            let capacity = expected.min(needed + needed / 2);
            reserve(capacity - whole.capacity())?;
            whole.reserve_exact(capacity - whole.len());
        }
        whole.extend_from_slice(&data);
    }
    Ok(whole.into())
}
