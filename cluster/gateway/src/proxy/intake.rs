//! Turns a client's request into a call.

use cluster_rpc::{deadline, gateway, guard::is_guarded};
use cluster_runtime::Env;
use http::Request;
use proto_messages::meridian::history::v1::GatewayAttempt;
use tokio::time::Instant;
use tonic::{Code, Status, body::Body};

use super::Proxy;
use crate::{
    budget::Exhausted,
    call::{Call, read_body},
    methods::Method,
    routes::Subject,
    wire,
};

impl Proxy {
    /// Reads the request, and admits it to the memory of its connection and its namespace.
    pub(super) async fn read_call(&self, request: Request<Body>) -> Result<Call, Status> {
        let (mut head, body) = request.into_parts();
        let deadline = deadline::timeout_in(&head.headers).map(|timeout| Instant::now() + timeout);
        let method = Method::at(head.uri.path()).ok_or_else(|| not_served(head.uri.path()))?;
        gateway::mark(&self.name, &mut head.headers, &head.extensions);
        let refusal = |share: Exhausted| self.refusal(share);
        let mut memory = self.open_memory(&head)?;
        let body = read_body(body, |bytes| memory.grow(bytes).map_err(refusal)).await?;
        // A malformed request goes to any cluster, which rejects it in the words that SDKs expect.
        let message = wire::message(&body).unwrap_or_default();
        let subject = method.subject(&message);
        if let Subject::Name(text) | Subject::Id(text) = &subject {
            // In a compressed request, this can be much longer than the body.
            memory.grow(text.len()).map_err(refusal)?;
        }
        let tenant = (self.tenants).get(self.routes.borrow().namespace_id(&subject));
        memory.admit(&tenant.memory).map_err(refusal)?;
        Ok(Call {
            subject,
            kind: method.kind(&message),
            deadline,
            method,
            connection: head.extensions.remove(),
            tenant,
            memory,
            received: Instant::now(),
            attempt: method.is_deduplicated().then(|| first_attempt(&self.env)),
            uri: head.uri,
            headers: head.headers,
            body,
        })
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
