//! Gets one response from one frontend, within the memory of the call's connection.
//!
//! Clients share the connections to a frontend, so a response never waits there for long. A large
//! read that finds no room is dropped, and is requested again once there is.

use std::{sync::Arc, time::Duration};

use cluster_rpc::{Connection, status};
use http::{Response, request::Parts};
use proto_messages::temporal::api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Status, body::Body};

use super::{BACKOFF, Proxy};
use crate::{
    attempt::{self, Failure},
    budget::{CallMemory, Exhausted, ResponseMemory},
    call::Call,
    methods::Kind,
    routes::Target,
};

/// How long a task, or the result of a write, waits for room before it is dropped.
const KEEP_RESPONSE: Duration = Duration::from_secs(1);

impl Proxy {
    /// Counts a new call for its connection.
    pub(crate) fn open_memory(&self, head: &Parts) -> Result<CallMemory, Status> {
        let client = match head.extensions.get::<Arc<Connection>>() {
            Some(connection) => connection.attachment(|| self.budget.client()),
            None => Arc::new(self.budget.client()),
        };
        let headers = head.headers.iter();
        let bytes = headers.map(|(name, value)| name.as_str().len() + value.len());
        CallMemory::open(client, bytes.sum()).map_err(|share| self.refusal(share))
    }

    pub(crate) fn refusal(&self, share: Exhausted) -> Status {
        self.metrics.memory_limit.inc();
        let users = match share {
            Exhausted::Connection => "the calls of this connection",
            Exhausted::Namespace => "the open calls of this namespace",
            Exhausted::Held => "the calls that wait for a cluster",
        };
        status::resource_exhausted(
            ResourceExhaustedCause::ConcurrentLimit,
            ResourceExhaustedScope::System,
            format!("{users} have reached their share of the gateway's --max-call-memory-mib"),
        )
    }

    /// The attempt ends at the client's deadline, or after `limit`.
    pub(super) async fn exchange(
        &self,
        call: &Call,
        frontend: &Target,
        limit: Option<Duration>,
    ) -> Result<Response<Body>, Failure> {
        let _turn = match &call.connection {
            Some(connection) if call.method.has_pages && call.kind == Kind::Repeatable => {
                call.tenant.turn_to_read(connection.peer()).await
            }
            _ => None,
        };
        let mut reserved: Option<ResponseMemory> = None;
        let (incoming, memory) = loop {
            let attempts = &self.metrics.attempts;
            attempts.with_label_values(&[&*frontend.listed]).inc();
            let request = || {
                let mut request = call.request(frontend, limit);
                if call.kind == Kind::TaskPoll && self.routes.borrow().is_distant(frontend) {
                    cluster_rpc::gateway::mark_distant(request.headers_mut());
                }
                request
            };
            let incoming = attempt::send(&self.channels, &frontend.address, request).await?;
            let bytes = incoming.bytes();
            reserved.take_if(|memory| !memory.has_room_for(bytes));
            if let Some(memory) = reserved.take().or_else(|| call.memory.for_response(bytes)) {
                break (incoming, memory);
            }
            if call.method.is_read && self.budget.limit() < bytes {
                self.metrics.memory_limit.inc();
                let text = format!(
                    "the response of {bytes} bytes exceeds the gateway's --max-call-memory-mib"
                );
                return Ok(Status::resource_exhausted(text).into_http());
            }
            if !call.method.is_read {
                let memory = Box::pin(room(call, bytes, Instant::now() + KEEP_RESPONSE)).await;
                let text =
                    "the gateway has no memory for the response; raise --max-call-memory-mib";
                let lost = || Failure::Unknown(Status::unavailable(text));
                break (incoming, memory.ok_or_else(lost)?);
            }
            drop(incoming);
            reserved = Box::pin(room(call, bytes, self.end_of_hold(call))).await;
            if reserved.is_none() {
                return Ok(self.refusal(Exhausted::Connection).into_http());
            }
        };
        incoming.finish(&frontend.address, memory).await
    }
}

/// Waits until the call's connection has room for a response, but not beyond `end`.
async fn room(call: &Call, bytes: usize, end: Instant) -> Option<ResponseMemory> {
    let mut backoff = BACKOFF.pauses();
    let found = async {
        loop {
            sleep(backoff.next_pause()).await;
            if let Some(memory) = call.memory.for_response(bytes) {
                return memory;
            }
        }
    };
    timeout_at(end, found).await.ok()
}
