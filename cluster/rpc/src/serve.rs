//! Listeners. Each has an accept loop of its own, and each connection a task of its own: a handshake that is
//! slow or fails does not affect others, and uses the current certificates. Stopping is polite: the port
//! closes, every connection gets GOAWAY, calls that have begun end.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use certs::{Peer, ServerTls};
use cluster_runtime::{
    CancellationToken, Metrics, Sampled, Settings, TaskKind, Tasks,
    network::{Listening, SharedNetwork, Socket},
};
use prometheus::{IntCounterVec, IntGauge};
use rustls_pki_types::CertificateDer;
use tonic::{Request, Status, service::Routes};

use crate::gateway::ChainCache;

mod body;
mod connection;
mod edge;
mod held;
mod multiplexed;
mod options;
mod paced;
mod places;
mod plain;

use connection::Served;
use held::Pool;
pub use held::{Connection, Unread};
pub use options::{CLIENT_HEADER_BYTES_MAX, SETTINGS, ServeOptions};
use places::Places;

/// The largest message accepted from a client.
pub const PUBLIC_MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Pause after an accept that failed, for instance because no file handle was left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Refuses calls before anything of them is read, by their paths. What it lets in carries [`Gated`] among its
/// extensions.
pub trait Gate: Send + Sync + 'static {
    /// Whether the call may come in.
    fn admit(&self, path: &str) -> Result<(), Status>;
}

/// The mark of a call that a [`Gate`] has let in.
#[derive(Clone, Copy, Debug)]
pub struct Gated;

/// Among the extensions of a multiplexed replication stream: cancelled when its listener stops.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stopping(pub(crate) CancellationToken);

/// The certificates that the client showed in the TLS handshake, its own first. Every request of such a connection has
/// them among its extensions.
#[derive(Clone, Debug)]
pub(crate) struct ShownCertificates {
    pub(crate) chain: Arc<[CertificateDer<'static>]>,
    issuers: certs::Issuers,
    pub(crate) cache: Arc<ChainCache>,
}

impl ShownCertificates {
    /// The client's own.
    pub(crate) fn first(&self) -> Option<&CertificateDer<'static>> {
        self.chain.first()
    }

    /// Its holder with its issuers. This verifies the chain again, so cache the result.
    pub(crate) fn holder(&self) -> Option<Peer> {
        Some(Peer {
            issuers: self.issuers.of(&self.chain),
            ..Peer::of(self.first()?).ok()?
        })
    }
}

/// A port that is open and not yet served.
pub struct Listener {
    port: Box<dyn Listening>,
    at: SocketAddr,
    tls: Option<ServerTls>,
    options: ServeOptions,
    /// Where the options of a public port change.
    settings: Option<Settings>,
    metrics: Metrics,
    gate: Option<Arc<dyn Gate>>,
    is_served_last: bool,
}

/// The metrics of a listener.
#[derive(Clone)]
struct Watched {
    open: IntGauge,
    ended: IntCounterVec,
    listener: &'static str,
}

/// Sets a generated server's message limit and compression: `tuned!(HistoryServiceServer::from_arc(s),
/// INTERNAL_MESSAGE_BYTES_MAX)`. A macro, because generated servers share no trait.
#[macro_export]
macro_rules! tuned {
    ($server:expr, $message_bytes_max:expr) => {
        $server
            .accept_compressed($crate::serve::Gzip)
            .send_compressed($crate::serve::Gzip)
            .max_decoding_message_size($message_bytes_max)
    };
}

#[doc(hidden)]
pub use tonic::codec::CompressionEncoding::Gzip;

/// The sender of the request, as the TLS handshake proved it; `None` without a client certificate.
/// Its issuers are not filled in.
pub fn peer_of<T>(request: &Request<T>) -> Option<Peer> {
    let shown = request.extensions().get::<ShownCertificates>()?;
    Peer::of(shown.first()?).ok()
}

impl Listener {
    /// Opens the port; 0 lets the system choose one. Without `tls` connections are plain.
    pub async fn bind(
        network: &SharedNetwork,
        at: SocketAddr,
        tls: Option<ServerTls>,
        options: ServeOptions,
    ) -> io::Result<Self> {
        let port = network.listen(at).await?;
        let at = port.address()?;
        Ok(Self {
            port,
            at,
            tls,
            options,
            settings: None,
            metrics: Metrics::default(),
            gate: None,
            is_served_last: false,
        })
    }

    /// Counts its connections there.
    #[must_use]
    pub fn counted(self, metrics: &Metrics) -> Self {
        Self {
            metrics: metrics.clone(),
            ..self
        }
    }

    /// Keeps each new connection as the settings say at that moment.
    #[must_use]
    pub fn follows(self, settings: &Settings) -> Self {
        Self {
            settings: Some(settings.clone()),
            ..self
        }
    }

    /// Serves while the process stops, until calls under way elsewhere have ended.
    #[must_use]
    pub fn served_last(self) -> Self {
        Self {
            is_served_last: true,
            ..self
        }
    }

    /// Asks there first.
    #[must_use]
    pub fn gated(self, gate: Option<Arc<dyn Gate>>) -> Self {
        Self { gate, ..self }
    }

    /// The address that was bound.
    pub fn address(&self) -> SocketAddr {
        self.at
    }

    /// Serves until the group is stopped.
    pub fn serve(self, tasks: &Tasks, name: &'static str, routes: Routes) {
        // Told to stop by the token of servers, and waited for as what it is: calls under way.
        let (accepts, answers) = match self.is_served_last {
            false => (TaskKind::Server, TaskKind::Request),
            true => (TaskKind::Background, TaskKind::Background),
        };
        let token = tasks.token(accepts);
        let watched = Watched::new(&self.metrics, name);
        let served = Arc::new(Served {
            routes: routes.prepare(),
            tls: self.tls.clone(),
            gate: self.gate.clone(),
            refusals: Sampled::default(),
            pool: Pool::new(&self.metrics, name),
            watched: watched.clone(),
            token: token.clone(),
        });
        tracing::info!(address = %self.at, listener = name, tls = self.tls.is_some(), "listening");
        let group = tasks.clone();
        tasks.spawn(accepts, format!("accept {name}"), async move {
            let places = Places::default();
            let full = Sampled::default();
            while let Some((socket, peer)) = self.accept(&token).await {
                let options = self.options_now();
                let place = match places.take(peer.ip(), &options, &watched.open) {
                    Ok(place) => place,
                    Err(limit) => {
                        watched.ended(limit.reason);
                        full.say(|unsaid| {
                            tracing::warn!(%peer, listener = name, unsaid, limit = limit.value, setting = limit.setting,
                                "rejected a connection: connection limit reached");
                        });
                        continue;
                    }
                };
                let served = served.clone();
                group.spawn(answers, "connection", async move {
                    let how = served.connection(socket, peer, options).await;
                    served.watched.ended(how);
                    drop(place);
                });
            }
        });
    }

    fn options_now(&self) -> ServeOptions {
        match &self.settings {
            Some(settings) => self.options.at_present(settings),
            None => self.options,
        }
    }

    /// The next connection; `None` when it is stopped.
    async fn accept(&self, token: &CancellationToken) -> Option<(Socket, SocketAddr)> {
        let failures = Sampled::default();
        loop {
            match token.run_until_cancelled(self.port.accept()).await? {
                Ok(accepted) => return Some(accepted),
                Err(error) => {
                    failures.say(|unsaid| {
                        tracing::warn!(address = %self.at, %error, unsaid, "cannot accept a connection");
                    });
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listener({})", self.at)
    }
}

impl Watched {
    fn new(metrics: &Metrics, listener: &'static str) -> Self {
        let open = metrics.gauges(
            "meridian_connections",
            "Open connections by listener.",
            &["listener"],
        );
        Self {
            open: open.with_label_values(&[listener]),
            ended: metrics.counters(
                "meridian_connections_ended_total",
                "Closed connections, by listener and reason.",
                &["listener", "reason"],
            ),
            listener,
        }
    }

    fn ended(&self, reason: &str) {
        self.ended.with_label_values(&[self.listener, reason]).inc();
    }
}
