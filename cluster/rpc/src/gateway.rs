//! The headers by which a gateway marks a client's call, and passes on the client's certificate.
//!
//! A gateway vouches for one fact: the client has the certificate's key. The cluster verifies the
//! chain against its own CAs and revocation lists, as it would in a handshake.

use std::sync::{Arc, OnceLock, Weak};

use base64::{Engine, prelude::BASE64_STANDARD};
use certs::{Issuers, Peer, ServerTls};
use http::{Extensions, HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use proto_messages::meridian::history::v1::GatewayAttempt;
use rustls::ServerConfig;
use rustls_pki_types::CertificateDer;
use tonic::{Status, metadata::MetadataMap};

use crate::{
    guard::{AuthenticatedPeer, is_guarded},
    serve::ShownCertificates,
};

/// The service from which gateways read their routes.
pub const ROUTING_SERVICE: &str = "meridian.gateway.v1.RoutingService";
/// The standard health service.
pub const HEALTH_SERVICE: &str = "grpc.health.v1.Health";
/// The length of a gateway's name.
pub const NAME_BYTES_MAX: usize = 300;

const NAME: HeaderName = HeaderName::from_static("meridian-gateway");
/// Base64 of each certificate, separated by commas. The client's own comes first.
const CHAIN: HeaderName = HeaderName::from_static("meridian-client-certificates");
/// When the gateway received a write that it may repeat, in Unix nanoseconds. Unlike the headers
/// above, this one and the next two stay in a call that a standby forwards.
const RECEIVED: &str = "meridian-gateway-received";
/// Present in every attempt but the first.
const REPEAT: &str = "meridian-gateway-repeat";
/// The id that all attempts of that write share, in hexadecimal digits.
const CALL_ID: &str = "meridian-gateway-call-id";
/// The nanoseconds since the gateway received it. Only a repeat has this header.
const AGE: &str = "meridian-gateway-age";
/// Present in the last attempt of a gateway that is stopping.
const DRAINING: &str = "meridian-gateway-draining";
/// Present in a poll if the gateway is nearer to another cluster than to the one that it calls.
const DISTANT: &str = "meridian-gateway-distant";
/// A standby sets it in a call that it forwards.
const FORWARDED: HeaderName = HeaderName::from_static("xdc-redirection-api");
const CLIENTS_MAX: usize = 1_024;

/// In the extensions of a call that a gateway makes for a client. Any caller can claim to be a
/// gateway, so only the authorization may act on [`Self::client`].
#[derive(Clone, Debug)]
pub struct ThroughGateway {
    name: HeaderValue,
    chain: Option<HeaderValue>,
}

/// Saves a connection from encoding or verifying a chain for every call.
#[derive(Debug)]
pub(crate) struct ChainCache {
    /// In a gateway: the header for the connection's client.
    encoded: OnceLock<Option<HeaderValue>>,
    /// In a frontend: the clients behind the connection's gateway.
    verified: Mutex<Verified>,
    /// The listener's TLS, and the host that the connection has asked it for.
    tls: ServerTls,
    host: Option<String>,
}

#[derive(Debug, Default)]
struct Verified {
    /// The configuration whose CAs and revocation lists accepted them.
    under: Weak<ServerConfig>,
    holders: HashMap<HeaderValue, Arc<Peer>>,
}

/// Sets the headers of a client's call, replacing any that the client has sent itself.
pub fn mark(gateway: &HeaderValue, headers: &mut HeaderMap, extensions: &Extensions) {
    headers.insert(NAME, gateway.clone());
    headers.remove(CHAIN);
    if let Some(shown) = extensions.get::<ShownCertificates>()
        && let Some(chain) = shown.cache.encoded.get_or_init(|| encode(&shown.chain))
    {
        headers.insert(CHAIN, chain.clone());
    }
}

/// Describes one attempt of a write that clusters deduplicate by its id.
pub fn mark_attempt(attempt: GatewayAttempt, headers: &mut HeaderMap) {
    headers.insert(RECEIVED, attempt.received_time.into());
    let call_id = format!("{:032x}", call_id_of(attempt).unwrap_or_default());
    headers.insert(CALL_ID, call_id.try_into().expect("hexadecimal digits"));
    if attempt.is_draining {
        headers.insert(DRAINING, HeaderValue::from_static("true"));
    }
    if attempt.is_repeat {
        headers.insert(REPEAT, HeaderValue::from_static("true"));
        headers.insert(AGE, attempt.age.into());
    }
}

/// Reads what [`mark_attempt`] has set. Any caller may set it, because it only deduplicates the
/// caller's own request.
pub fn attempt_in(headers: &MetadataMap) -> Option<GatewayAttempt> {
    let text = |name| headers.get(name)?.to_str().ok();
    let received_time = text(RECEIVED)?.parse().ok()?;
    let call_id = text(CALL_ID).and_then(|digits| u128::from_str_radix(digits, 16).ok());
    let call_id = call_id.unwrap_or_default();
    Some(GatewayAttempt {
        received_time,
        call_id_high: (call_id >> 64) as u64,
        call_id_low: call_id as u64,
        age: text(AGE).and_then(|age| age.parse().ok()).unwrap_or(0),
        is_repeat: headers.contains_key(REPEAT),
        is_draining: headers.contains_key(DRAINING),
    })
}

/// Marks the poll of a worker in another region.
pub fn mark_distant(headers: &mut HeaderMap) {
    headers.insert(DISTANT, HeaderValue::from_static("true"));
}

/// Whether a poll comes from another region, through a gateway or a standby. Any caller may claim
/// that, because it only puts its own poll last.
pub fn is_distant(headers: &MetadataMap) -> bool {
    headers.contains_key(DISTANT) || headers.contains_key(FORWARDED.as_str())
}

/// Returns the id of the attempt's call, unless its gateway is older than 0.7.0.
pub fn call_id_of(attempt: GatewayAttempt) -> Option<u128> {
    let id = u128::from(attempt.call_id_high) << 64 | u128::from(attempt.call_id_low);
    (id != 0).then_some(id)
}

/// Whether a gateway serves the RPC at this path to its clients.
///
/// A cluster serves guarded calls to any program on its own machine. A gateway there must not extend
/// that to its clients.
pub fn serves(path: &str) -> bool {
    let (service, _) = path
        .trim_start_matches('/')
        .split_once('/')
        .unwrap_or_default();
    let is_known = proto_rpcs::SERVICES.iter().any(|it| it.name == service);
    (is_known && !is_guarded(path)) || service == HEALTH_SERVICE
}

/// Whether a gateway or a standby makes the call for one of its own clients.
pub(crate) fn is_for_client(headers: &HeaderMap) -> bool {
    headers.contains_key(NAME) || headers.contains_key(FORWARDED)
}

/// Whether a text can be a gateway's name.
pub fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

impl ThroughGateway {
    /// Removes the headers, because a standby that forwards the call is not a gateway.
    pub(crate) fn take(headers: &mut HeaderMap) -> Option<Self> {
        Some(Self {
            name: headers.remove(NAME)?,
            chain: headers.remove(CHAIN),
        })
    }

    /// The name that the gateway gives itself, if it is valid.
    pub fn name(&self) -> Option<&str> {
        self.name.to_str().ok().filter(|name| is_name(name))
    }

    /// Returns the holder of the client's certificate, who never counts as a cluster. Returns `None`
    /// if the client has shown none, or if this port asks for none.
    ///
    /// # Errors
    ///
    /// Fails if this port would not accept the certificate.
    pub fn client(&self, extensions: &Extensions) -> Result<Option<AuthenticatedPeer>, Status> {
        let Some((chain, shown)) = self
            .chain
            .as_ref()
            .zip(extensions.get::<ShownCertificates>())
        else {
            return Ok(None);
        };
        let holder = shown.cache.holder_of(chain).ok_or_else(|| {
            Status::permission_denied(
                "the gateway has accepted the client certificate, but the cluster does not: it has \
                 expired, is revoked, or is from a CA that the cluster does not trust",
            )
        })?;
        Ok(Some(AuthenticatedPeer::client(holder)))
    }

    /// The holder of a gateway's key can name any certificate, so that key must open no other service.
    pub(crate) fn check_path(path: &str) -> Result<(), Status> {
        if serves(path) {
            return Ok(());
        }
        Err(Status::permission_denied(format!(
            "a gateway cannot call {path} for a client; connect to the cluster instead"
        )))
    }

    /// Without an authorizer, a certificate is a caller's whole permission. A gateway must not lend
    /// its own to a client that has none.
    pub(crate) fn require_client(&self, extensions: &Extensions) -> Result<(), Status> {
        if extensions.get::<ShownCertificates>().is_none() || self.client(extensions)?.is_some() {
            return Ok(());
        }
        Err(Status::permission_denied(
            "the cluster requires a client certificate, and the gateway has received none; start \
             the gateway with --client-ca",
        ))
    }
}

impl ChainCache {
    pub(crate) fn new(tls: ServerTls, host: Option<&str>) -> Self {
        Self {
            encoded: OnceLock::new(),
            verified: Mutex::default(),
            tls,
            host: host.map(str::to_owned),
        }
    }

    fn holder_of(&self, chain: &HeaderValue) -> Option<Arc<Peer>> {
        // Not the CAs of the gateway's handshake: its connection outlasts a new CA or a revocation.
        let (config, trusted) = self.tls.config_for(self.host.as_deref())?;
        let mut verified = self.verified.lock();
        if verified.under.as_ptr() != Arc::as_ptr(&config) || CLIENTS_MAX <= verified.holders.len()
        {
            verified.under = Arc::downgrade(&config);
            verified.holders.clear();
        }
        if let Some(holder) = verified.holders.get(chain) {
            return Some(holder.clone());
        }
        let holder = Arc::new(verify(chain, &trusted)?);
        verified.holders.insert(chain.clone(), holder.clone());
        Some(holder)
    }
}

fn encode(chain: &[CertificateDer<'_>]) -> Option<HeaderValue> {
    let parts = Vec::from_iter(chain.iter().map(|der| BASE64_STANDARD.encode(der)));
    parts.join(",").try_into().ok()
}

fn verify(header: &HeaderValue, trusted: &Issuers) -> Option<Peer> {
    let parts = header.as_bytes().split(|byte| *byte == b',');
    let chain: Vec<CertificateDer<'_>> = parts
        .map(|part| Some(BASE64_STANDARD.decode(part).ok()?.into()))
        .collect::<Option<_>>()?;
    let holder = Peer::of(chain.first()?).ok()?;
    let issuers = trusted.of(&chain);
    (!issuers.is_empty()).then_some(Peer { issuers, ..holder })
}
