//! The context of a call beside its message.

use std::{sync::Arc, time::Duration};

use cluster_audit::Actor;
use cluster_authorization::Caller;
use cluster_rpc::{
    Connection, Gated, deadline,
    gateway::{self, ThroughGateway},
    guard::AuthenticatedPeer,
    origin,
};
use namespaces::Namespace;
use proto_messages::meridian::history::v1::GatewayAttempt;
use tokio::time::Instant;
use tonic::{Extensions, Request, metadata::MetadataMap};

use crate::redirect::RedirectionHeaders;

/// The context of a call.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// Its namespace, as known when this attempt began.
    pub(crate) namespace: Arc<Namespace>,
    /// When the caller stops waiting.
    pub(crate) deadline: Option<Instant>,
    /// Identifies a poll for cancelling it.
    pub(crate) poller_id: String,
    /// The caller's headers.
    pub(crate) headers: Arc<MetadataMap>,
    /// The caller, where calls are authorized.
    pub(crate) caller: Option<Caller>,
    /// Whether the events that it writes name the caller.
    pub(crate) records_caller: bool,
    /// Set if the call is audited. Its handler writes the entries, in the cluster that serves it.
    pub(crate) actor: Option<Box<Actor>>,
}

/// A call as it came in.
pub(super) struct IncomingCall {
    pub(super) headers: Arc<MetadataMap>,
    pub(super) redirection: RedirectionHeaders,
    pub(super) deadline: Option<Instant>,
    pub(super) actor: Option<Box<Actor>>,
    /// A gate has let its class's share in already.
    pub(super) is_gated: bool,
    /// The caller, where calls are authorized.
    pub(super) caller: Option<Caller>,
    /// The caller, when a certificate proved its identity.
    pub(super) peer: Option<AuthenticatedPeer>,
    /// Set if a gateway makes the call for a client.
    pub(super) gateway: Option<ThroughGateway>,
    /// The connection that the call arrived on, unless it came from this process.
    pub(super) connection: Option<Arc<Connection>>,
}

impl IncomingCall {
    pub(super) fn new(
        row: &proto_rpcs::Rpc,
        headers: MetadataMap,
        extensions: &Extensions,
    ) -> Self {
        Self {
            actor: row
                .is_audited
                .then(|| Box::new(origin::actor(&headers, extensions))),
            redirection: RedirectionHeaders::read(&headers),
            deadline: deadline::timeout_of(&headers).map(|d| Instant::now() + d),
            headers: Arc::new(headers),
            is_gated: extensions.get::<Gated>().is_some(),
            caller: extensions.get().cloned(),
            peer: extensions.get().cloned(),
            gateway: extensions.get().cloned(),
            connection: extensions.get().cloned(),
        }
    }
}

impl Call {
    pub(crate) fn gateway_attempt(&self) -> Option<GatewayAttempt> {
        gateway::attempt_in(&self.headers)
    }

    /// A request to another service that ends when the caller stops waiting.
    pub(crate) fn onward<T>(&self, message: T) -> Request<T> {
        self.onward_within(message, Duration::ZERO)
    }

    /// The same, ending `reserve` before, so that an answer made at the end still arrives.
    pub(crate) fn onward_within<T>(&self, message: T, reserve: Duration) -> Request<T> {
        // Room for the deadline alone: a map that grows by itself takes half a kilobyte.
        let mut metadata = MetadataMap::with_capacity(1);
        if self.records_caller
            && let Some(principal) = self.caller.as_ref().and_then(Caller::principal)
        {
            origin::set_principal(&principal, &mut metadata);
        }
        let mut request = Request::from_parts(metadata, Default::default(), message);
        if let Some(left) = left(self.deadline) {
            request.set_timeout(left.saturating_sub(reserve));
        }
        request
    }

    pub(crate) fn namespace_id(&self) -> String {
        self.namespace.id.to_string()
    }
}

/// The time left until the deadline; `None` when there is none.
pub(super) fn left(deadline: Option<Instant>) -> Option<Duration> {
    deadline.map(|d| d.saturating_duration_since(Instant::now()))
}
