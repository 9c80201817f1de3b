//! A client's call, kept whole so that it can be held and sent again.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_rpc::{Connection, PUBLIC_MESSAGE_BYTES_MAX, deadline, gateway, guard::is_guarded};
use cluster_runtime::Env;
use http::{HeaderMap, HeaderValue, Request, Uri};
use http_body_util::{BodyExt, Full};
use proto_messages::meridian::history::v1::GatewayAttempt;
use tokio::time::Instant;
use tonic::{Code, Status, body::Body};

use crate::{
    budget::{CallMemory, Exhausted},
    methods::{Kind, Method},
    proxy::Proxy,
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
    received: Instant,
    /// The next attempt, for a write that clusters recognize by an id.
    attempt: Option<GatewayAttempt>,
    uri: Uri,
    headers: HeaderMap,
    /// As the client has sent it.
    body: Bytes,
}

impl Call {
    /// Reads the request, and admits it to the memory of its connection and its namespace.
    pub(crate) async fn read(request: Request<Body>, proxy: &Proxy) -> Result<Self, Status> {
        let (mut head, body) = request.into_parts();
        let deadline = deadline::timeout_in(&head.headers).map(|timeout| Instant::now() + timeout);
        let method = Method::at(head.uri.path()).ok_or_else(|| not_served(head.uri.path()))?;
        gateway::mark(&proxy.name, &mut head.headers, &head.extensions);
        let refusal = |share: Exhausted| proxy.refusal(share);
        let mut memory = proxy.open_memory(&head)?;
        let body = read_body(body, |bytes| memory.grow(bytes).map_err(refusal)).await?;
        // A malformed request goes to any cluster, which rejects it in the words that SDKs expect.
        let message = wire::message(&body).unwrap_or_default();
        let subject = method.subject(&message);
        if let Subject::Name(text) | Subject::Id(text) = &subject {
            // In a compressed request, this can be much longer than the body.
            memory.grow(text.len()).map_err(refusal)?;
        }
        let tenant = (proxy.tenants).get(proxy.routes.borrow().namespace_id(&subject));
        memory.admit(&tenant.memory).map_err(refusal)?;
        Ok(Self {
            subject,
            kind: method.kind(&message),
            deadline,
            method,
            connection: head.extensions.remove(),
            tenant,
            memory,
            received: Instant::now(),
            attempt: method.is_deduplicated().then(|| first_attempt(&proxy.env)),
            uri: head.uri,
            headers: head.headers,
            body,
        })
    }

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

fn first_attempt(env: &Env) -> GatewayAttempt {
    let (call_id_high, call_id_low) = env.random.uuid().as_u64_pair();
    GatewayAttempt {
        received_time: env.clock.now_nanos(),
        call_id_high,
        call_id_low,
        ..GatewayAttempt::default()
    }
}

fn not_served(path: &str) -> Status {
    // Operator commands would take UNIMPLEMENTED for the response of an older server.
    let code = if is_guarded(path) {
        Code::PermissionDenied
    } else {
        Code::Unimplemented
    };
    let text = format!(
        "this address is a gateway for clients and workers, and does not serve {path}; connect to \
         a cluster instead"
    );
    Status::new(code, text)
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
