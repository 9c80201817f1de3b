//! Connections to other processes: lazy channels by address and kind of traffic, kept alive by
//! pings so that a network that heals is noticed, and secured with the TLS configuration of the moment
//! at every new connection.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use certs::{ClientTls, Peer};
use cluster_runtime::network::{SharedNetwork, Socket};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use proto_ids::{Release, maps::HashMap};
use rustls_pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::{
    Status,
    transport::{Channel, Endpoint, Uri},
};
use tower::ServiceExt;

use crate::{
    keepalive::{HYPER_PING_TIMEOUT, KeepAlive, PingTimes},
    status,
    web::{WebClient, WebError},
};

/// The largest message accepted from another server.
pub const INTERNAL_MESSAGE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A quarter of a frontend's default limit on the concurrent calls of one connection.
const LEASES_PER_CONNECTION: usize = 500;
/// Clients' calls are spread over this many connections to an address, which can be a balancer's.
const FORWARDING_CONNECTIONS: usize = 8;
/// Another of those is opened once each has this many calls.
const FORWARDED_CALLS_MIN: usize = 8;

/// Where a process listens.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Address {
    /// By number.
    Socket(SocketAddr),
    /// By `host:port`; the name is resolved at every new connection.
    Named(Arc<str>),
    /// One address of a `host:port` that has several. The host still names the peer for TLS.
    Resolved(Arc<str>, SocketAddr),
}

/// How connections are secured.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// Not at all.
    #[default]
    Plain,
    /// By TLS.
    Tls {
        /// Whom to trust, and who we are.
        tls: ClientTls,
        /// The name the peer must prove; by default the host of its address.
        server_name: Option<String>,
    },
    /// By the host of the address, as other clusters may each want another way.
    ByHost {
        /// The hosts with a way of their own.
        hosts: Arc<HashMap<String, Security>>,
        /// All other hosts.
        otherwise: Box<Security>,
    },
    /// No connection is opened: nothing says how it is to be secured. The text says what to do.
    Refused(Arc<str>),
}

/// How connections are kept.
#[derive(Clone, Copy, Debug)]
pub struct ChannelOptions {
    /// How long opening a connection may take.
    pub connect_timeout: Duration,
    /// A silent connection is pinged this often. Servers of the Go implementation refuse less than 10 s.
    pub ping_every: Duration,
    /// Silence for this long after a ping ends the connection.
    pub ping_timeout: Duration,
    /// Replaces `ping_every` in [`Channels::watched`], where a ping may take twice as long.
    pub watched_ping_every: Duration,
    /// HTTP/2 windows for streams and connections; `None` for the defaults of HTTP/2.
    pub window_bytes: Option<u32>,
    /// The connections to one host over which its links are spread.
    pub connections: usize,
    /// Whether cancelled calls are remembered for good. HTTP/2 forgets them by the machine's clock, which changes the order in
    /// which the others fail: in simulated time a seed would not do the same again.
    pub is_simulated: bool,
}

/// A pool of channels. Cheap to clone.
#[derive(Clone)]
pub struct Channels {
    pool: Arc<ChannelsInner>,
    pings: Pings,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Pings {
    Usual,
    Frequent,
}

struct ChannelsInner {
    web: WebClient,
    security: Security,
    options: ChannelOptions,
    open: RwLock<HashMap<(Address, Traffic, usize, Pings), Lease>>,
}

/// Kinds of calls that never share a connection, so that none waits behind another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Traffic {
    /// Probes, namespace changes and failovers. Within a cluster, every call.
    Control,
    /// Reads and comparisons of histories.
    Bulk,
    /// Replication streams.
    Streams,
    /// Calls made for clients, including long polls.
    Forwarded,
}

/// A place on a connection, which is taken until this is dropped. A clone takes another.
#[derive(Clone, Debug)]
pub struct Lease(Arc<Channel>);

impl Lease {
    /// The connection. Keep the lease for as long as the call lasts.
    pub fn channel(&self) -> Channel {
        Channel::clone(&self.0)
    }

    /// The pool holds one reference itself.
    fn calls(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error("no valid certificate has been loaded yet")]
    NoCertificate,
    #[error("{0:?} is not a valid TLS server name")]
    ServerName(String),
    #[error("cannot connect to {0}")]
    Connect(String, #[source] io::Error),
    #[error("TLS handshake with {0} failed")]
    Handshake(String, #[source] io::Error),
}

impl Security {
    /// The TLS configuration for connections to the host; `None` when they are plain, an error when none may be made.
    fn tls_for(&self, host: &str) -> Result<Option<(&ClientTls, Option<&str>)>, Status> {
        match self {
            Self::Plain => Ok(None),
            Self::Tls { tls, server_name } => Ok(Some((tls, server_name.as_deref()))),
            Self::ByHost { hosts, otherwise } => hosts.get(host).unwrap_or(otherwise).tls_for(host),
            Self::Refused(remedy) => Err(status::failed_precondition(format!(
                "cannot connect to {host}: {remedy}"
            ))),
        }
    }
}

impl ChannelOptions {
    /// For processes of the same cluster: quick to notice a dead peer.
    pub const fn within_cluster() -> Self {
        Self {
            connect_timeout: Duration::from_secs(2),
            ping_every: Duration::from_secs(5),
            ping_timeout: Duration::from_secs(3),
            watched_ping_every: Duration::from_secs(1),
            window_bytes: Some(4 * 1024 * 1024),
            connections: 1,
            is_simulated: false,
        }
    }

    /// For other clusters, perhaps far away and perhaps of another implementation.
    pub const fn between_clusters() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            ping_every: Duration::from_secs(15),
            ping_timeout: Duration::from_secs(10),
            watched_ping_every: Duration::from_secs(1),
            window_bytes: Some(16 * 1024 * 1024),
            connections: 1,
            is_simulated: false,
        }
    }
}

impl Channels {
    /// An empty pool.
    pub fn new(network: SharedNetwork, security: Security, options: ChannelOptions) -> Self {
        Self::through(WebClient::new(network), security, options)
    }

    /// An empty pool whose connections use the client's network and its proxy for HTTPS.
    pub fn through(web: WebClient, security: Security, options: ChannelOptions) -> Self {
        let pool = Arc::new(ChannelsInner {
            web,
            security,
            options,
            open: RwLock::default(),
        });
        Self {
            pool,
            pings: Pings::Usual,
        }
    }

    /// The same pool, with separate connections whose loss is noticed within seconds. Use it only for
    /// Meridian's own servers, because others close a connection that pings so often.
    #[must_use]
    pub fn watched(&self) -> Self {
        Self {
            pool: self.pool.clone(),
            pings: Pings::Frequent,
        }
    }

    /// The connections for a cluster that has announced this release. A Temporal cluster has none.
    #[must_use]
    pub fn for_peer(&self, release: Option<&Release>) -> Self {
        match release {
            Some(_) => self.watched(),
            None => self.clone(),
        }
    }

    /// The control channel to this address. It connects at its first use, and again whenever it must.
    pub fn get(&self, to: impl Into<Address>) -> Result<Channel, Status> {
        Ok(self.lease(to, Traffic::Control)?.channel())
    }

    /// Takes a place on a connection for this traffic: the least busy one for clients' calls, and
    /// otherwise the first that has room.
    pub fn lease(&self, to: impl Into<Address>, traffic: Traffic) -> Result<Lease, Status> {
        let mut key = (to.into(), traffic, 0, self.pings);
        {
            let open = self.pool.open.read();
            let mut least_busy: Option<&Lease> = None;
            while let Some(lease) = open.get(&key) {
                if traffic != Traffic::Forwarded && lease.calls() < LEASES_PER_CONNECTION {
                    return Ok(lease.clone());
                }
                if least_busy.is_none_or(|least| lease.calls() < least.calls()) {
                    least_busy = Some(lease);
                }
                key.2 += 1;
            }
            let calls_max = if key.2 < FORWARDING_CONNECTIONS {
                FORWARDED_CALLS_MIN
            } else {
                LEASES_PER_CONNECTION
            };
            if let Some(lease) = least_busy.filter(|it| it.calls() < calls_max) {
                return Ok(lease.clone());
            }
        }
        self.nth(key.0, traffic, key.2)
    }

    /// Takes a place on one particular connection for this traffic.
    pub(crate) fn nth(&self, to: Address, traffic: Traffic, nth: usize) -> Result<Lease, Status> {
        let key = (to, traffic, nth, self.pings);
        if let Some(lease) = self.pool.open.read().get(&key) {
            return Ok(lease.clone());
        }
        let made = Lease(Arc::new(self.pool.channel(&key.0, self.pings)?));
        Ok(self.pool.open.write().entry(key).or_insert(made).clone())
    }

    pub(crate) fn connections(&self) -> usize {
        self.pool.options.connections.max(1)
    }

    /// Sends a request that is not gRPC to this address, secured as channels are, and reads the whole answer.
    pub(crate) async fn exchange(
        &self,
        to: &str,
        request: http::Request<Bytes>,
    ) -> Result<http::Response<Bytes>, WebError> {
        if self
            .pool
            .security
            .tls_for(request.uri().host().unwrap_or_default())?
            .is_none()
        {
            // Without TLS there is no way to agree on HTTP/2.
            return self.pool.web.call(request).await;
        }
        let request = request.map(|body| tonic::body::Body::new(Full::new(body)));
        let lease = self.lease(to, Traffic::Forwarded)?;
        let (head, body) = lease.channel().oneshot(request).await?.into_parts();
        let body = Limited::new(body, schema_http::RESPONSE_BYTES_MAX)
            .collect()
            .await?;
        Ok(http::Response::from_parts(head, body.to_bytes()))
    }

    /// Returns the certificate that the server at `to` presents now, or `None` without TLS. It opens
    /// a new connection, because an open one outlives a renewal.
    pub async fn server_certificate(&self, to: &str) -> Result<Option<Peer>, Status> {
        let (host, _) = to.rsplit_once(':').unwrap_or_default();
        let Some((tls, server_name)) = self.pool.security.tls_for(host)? else {
            return Ok(None);
        };
        let name = server_name.unwrap_or(host).to_owned();
        let handshake = connect_tls(&self.pool.web, to, tls, name);
        let stream = timeout(self.pool.options.connect_timeout, handshake)
            .await
            .map_err(|_| status::unavailable(format!("TLS handshake with {to} timed out")))?
            .map_err(|error| status::unavailable(error.to_string()))?;
        let (_, session) = stream.get_ref();
        let leaf = session.peer_certificates().and_then(|chain| chain.first());
        leaf.map(Peer::of)
            .transpose()
            .map_err(|error| status::unavailable(error.to_string()))
    }

    /// Closes the channels to this address once they are not in use, for a peer that has gone or moved.
    pub fn forget(&self, to: impl Into<Address>) {
        let to = to.into();
        self.pool
            .open
            .write()
            .retain(|(address, ..), _| *address != to);
    }
}

impl ChannelsInner {
    fn channel(&self, to: &Address, pings: Pings) -> Result<Channel, Status> {
        let bad = |e: &dyn fmt::Display| {
            status::invalid_argument(format!("invalid address {to}: {e}; it must be host:port"))
        };
        let (authority, to) = match to {
            Address::Resolved(name, socket) => (name.to_string(), socket.to_string()),
            _ => (to.to_string(), to.to_string()),
        };
        let endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(|e| bad(&e))?;
        let host = endpoint.uri().host().unwrap_or_default().to_owned();
        if host.is_empty() || endpoint.uri().port().is_none() {
            return Err(bad(&"host or port is missing"));
        }
        let times = match pings {
            Pings::Usual => PingTimes {
                every: self.options.ping_every,
                timeout: self.options.ping_timeout,
            },
            Pings::Frequent => PingTimes {
                every: self.options.watched_ping_every,
                timeout: 2 * self.options.watched_ping_every,
            },
        };
        let endpoint = endpoint
            .connect_timeout(self.options.connect_timeout)
            .http2_keep_alive_interval(times.every)
            .keep_alive_timeout(HYPER_PING_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(self.options.window_bytes)
            .initial_connection_window_size(self.options.window_bytes);
        let endpoint = match self.options.is_simulated {
            true => endpoint.http2_reset_stream_duration(Duration::MAX),
            false => endpoint,
        };
        let (endpoint, secured) = match self.security.tls_for(&host)? {
            Some((tls, server_name)) => {
                let origin = Uri::try_from(format!("https://{authority}")).map_err(|e| bad(&e))?;
                let name = server_name.map_or(host, str::to_owned);
                (endpoint.origin(origin), Some((tls.clone(), name)))
            }
            None => (endpoint, None),
        };
        let web = self.web.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let (web, to, secured) = (web.clone(), to.clone(), secured.clone());
            async move {
                let socket = connect(&web, &to, secured).await;
                socket.map(|socket| TokioIo::new(KeepAlive::client(socket, times)))
            }
        });
        Ok(endpoint.connect_with_connector_lazy(connector))
    }
}

/// Opens a connection; with TLS when it is secured, to a peer that proves the name.
async fn connect(
    web: &WebClient,
    to: &str,
    secured: Option<(ClientTls, String)>,
) -> Result<Socket, ConnectError> {
    match secured {
        Some((tls, name)) => Ok(Box::new(connect_tls(web, to, &tls, name).await?)),
        None => connect_plain(web, to).await,
    }
}

async fn connect_plain(web: &WebClient, to: &str) -> Result<Socket, ConnectError> {
    web.open(to)
        .await
        .map_err(|error| ConnectError::Connect(to.to_owned(), error))
}

async fn connect_tls(
    web: &WebClient,
    to: &str,
    tls: &ClientTls,
    name: String,
) -> Result<TlsStream<Socket>, ConnectError> {
    let config = tls.config().ok_or(ConnectError::NoCertificate)?;
    // The host of a numeric IPv6 address comes in brackets.
    let bare = name
        .trim_start_matches('[')
        .trim_end_matches(']')
        .to_owned();
    let server_name = ServerName::try_from(bare).map_err(|_| ConnectError::ServerName(name))?;
    let socket = connect_plain(web, to).await?;
    let secured = TlsConnector::from(config).connect(server_name, socket);
    secured
        .await
        .map_err(|error| ConnectError::Handshake(to.to_owned(), error))
}

impl fmt::Debug for Channels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Channels({} open)", self.pool.open.read().len())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(at) => at.fmt(f),
            Self::Named(at) => f.write_str(at),
            Self::Resolved(name, at) => write!(f, "{name} ({})", at.ip()),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(at: SocketAddr) -> Self {
        Self::Socket(at)
    }
}

impl From<&str> for Address {
    fn from(text: &str) -> Self {
        text.parse()
            .map_or_else(|_| Self::Named(Arc::from(text)), Self::Socket)
    }
}

impl From<String> for Address {
    fn from(text: String) -> Self {
        Self::from(text.as_str())
    }
}
