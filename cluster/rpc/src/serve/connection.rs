//! One connection, from the first byte to the last: handshake, calls, and the reasons for which it is asked to
//! go or closed. What one client can make the process hold is bounded per connection.

use std::{
    convert::Infallible,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use certs::ServerTls;
use cluster_runtime::{CancellationToken, Sampled, network::Socket};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    time::Instant,
};
use tokio_rustls::{LazyConfigAcceptor, rustls::server::Acceptor};
use tonic::{body::Body, service::Routes};
use tower::Service;

use super::{
    Gate, Gated, ServeOptions, ShownCertificates, Stopping, Watched,
    body::{RequestBody, ResponseBody},
    edge::{Edge, within},
    held::{Call, Connection, Half, Pool, Unread},
    multiplexed,
    paced::Paced,
    plain,
};
use crate::{
    deadline,
    gateway::{self, ChainCache},
    keepalive::{HYPER_PING_TIMEOUT, KeepAlive, PingTimes},
    multiplex,
};

/// Enough for the first bytes of a client; whatever reads more goes around it.
const FIRST_BYTES: usize = 64;
/// How long a client without a call has to read its last response when the process stops.
const LEAVE_WITHIN: Duration = Duration::from_secs(3);

/// State that all connections of a listener share.
pub(super) struct Served {
    pub(super) routes: Routes,
    pub(super) tls: Option<ServerTls>,
    pub(super) gate: Option<Arc<dyn Gate>>,
    pub(super) refusals: Sampled,
    pub(super) pool: Arc<Pool>,
    pub(super) watched: Watched,
    pub(super) token: CancellationToken,
}

impl Served {
    /// Serves one connection to its end; why it ended.
    pub(super) async fn connection(
        &self,
        socket: Socket,
        peer: SocketAddr,
        options: ServeOptions,
    ) -> &'static str {
        let Some(tls) = &self.tls else {
            return self.calls(socket, peer, None, &options).await;
        };
        let accepting = async {
            let mut socket = BufReader::with_capacity(FIRST_BYTES, socket);
            plain::turn_away(&mut socket).await?;
            let begun = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
            let config = tls.config_for(begun.client_hello().server_name());
            let (config, issuers) = config
                .ok_or_else(|| io::Error::other("no valid certificate has been loaded yet"))?;
            io::Result::Ok((begun.into_stream(config).await?, issuers))
        };
        match tokio::time::timeout(options.handshake_timeout, accepting).await {
            Ok(Ok((secured, issuers))) => {
                let shown = secured.get_ref().1.peer_certificates();
                let shown = shown.map(|chain| ShownCertificates {
                    chain: chain.into(),
                    issuers,
                    cache: Arc::new(ChainCache::new(
                        tls.clone(),
                        secured.get_ref().1.server_name(),
                    )),
                });
                self.calls(Box::new(secured), peer, shown, &options).await
            }
            Ok(Err(error)) => {
                self.refuse(peer, &error);
                "handshake"
            }
            Err(_) => {
                self.refuse(peer, &"timed out");
                "handshake"
            }
        }
    }

    /// A peer whose certificate has expired comes again and again: one line a second tells of it.
    fn refuse(&self, peer: SocketAddr, reason: &dyn std::fmt::Display) {
        let listener = self.watched.listener;
        self.refusals.say(|unsaid| {
            tracing::warn!(%peer, listener, %reason, unsaid, "TLS handshake failed");
        });
    }

    async fn calls(
        &self,
        socket: Socket,
        peer: SocketAddr,
        shown: Option<ShownCertificates>,
        options: &ServeOptions,
    ) -> &'static str {
        let socket = match begun(socket, options).await {
            Ok(socket) => socket,
            Err(how) => return how,
        };
        let connection = Connection::new(peer, options, &self.pool);
        let socket = kept_alive(Paced::new(socket, &connection), options);
        let (routes, shared) = (self.routes.clone(), connection.clone());
        let (gate, stop) = (self.gate.clone(), self.token.clone());
        let serves_links = options.serves_links;
        let service = service_fn(move |request: http::Request<Incoming>| {
            let call = Call::begin(&shared);
            if gateway::is_for_client(request.headers()) {
                shared.mark_shared();
            }
            let admitted = shared.check_share().and_then(|()| match &gate {
                Some(gate) => gate.admit(request.uri().path()),
                None => Ok(()),
            });
            let timeout = deadline::timeout_in(request.headers());
            let is_answered = Arc::new(AtomicBool::new(false));
            let answer = admitted.map(|()| {
                let half = Half::begin(&shared, &is_answered);
                let mut request = request.map(|body| Body::new(RequestBody::new(body, half)));
                let extensions = request.extensions_mut();
                if let Some(shown) = &shown {
                    extensions.insert(shown.clone());
                }
                extensions.insert(shared.clone());
                if gate.is_some() {
                    extensions.insert(Gated);
                }
                if serves_links && request.uri().path() == multiplex::PATH {
                    return multiplexed::accept(request, routes.clone(), stop.clone());
                }
                if request.headers().contains_key(multiplex::HEADER) {
                    request.extensions_mut().insert(Stopping(stop.clone()));
                }
                Edge::new(routes.clone()).call(request)
            });
            let connection = shared.clone();
            async move {
                let mut response = match answer {
                    Ok(answer) => within(timeout, answer).await?,
                    Err(refused) => refused.into_http(),
                };
                is_answered.store(true, Ordering::Relaxed);
                let unread = response.extensions_mut().remove::<Unread>();
                Ok::<_, Infallible>(
                    response.map(|body| ResponseBody::new(body, &connection, unread, call)),
                )
            }
        });
        let builder = protocol(options);
        let serving = pin!(builder.serve_connection(TokioIo::new(socket), service));
        tokio::select! {
            biased;
            how = self.until_it_ends(serving, &connection, options) => how,
            () = self.idle_while_stopping(&connection) => "stopping",
            how = connection.burden(options) => {
                let listener = self.watched.listener;
                self.refusals.say(|unsaid| {
                    tracing::info!(%peer, listener, reason = how, unsaid, "disconnected a client");
                });
                how
            }
        }
    }

    /// A client whose connection was lost silently never acknowledges the request to leave. Without
    /// a call it has nothing to lose, and must not hold the process until its deadline.
    async fn idle_while_stopping(&self, connection: &Connection) {
        self.token.cancelled().await;
        let mut wait = LEAVE_WITHIN;
        while !wait.is_zero() {
            tokio::time::sleep(wait).await;
            wait = LEAVE_WITHIN.saturating_sub(connection.idle().unwrap_or_default());
        }
    }

    /// Drives a connection, and asks it to go when it is old, idle, or when the process stops.
    async fn until_it_ends<C, E>(
        &self,
        mut serving: Pin<&mut C>,
        connection: &Connection,
        options: &ServeOptions,
    ) -> &'static str
    where
        C: Future<Output = Result<(), E>> + Leave,
        E: std::fmt::Display,
    {
        let far = Duration::from_secs(86_400 * 365);
        let old = connection.begun() + options.age_max.unwrap_or(far);
        let mut why = "left";
        let mut look = options.idle_max.map(|idle| connection.begun() + idle);
        let mut leaves_at: Option<Instant> = None;
        loop {
            let next = leaves_at.unwrap_or_else(|| look.map_or(old, |look| look.min(old)));
            tokio::select! {
                biased;
                ended = serving.as_mut() => {
                    if let Err(error) = ended {
                        tracing::debug!(%error, "a connection broke");
                        return if leaves_at.is_some() { why } else { "broken" };
                    }
                    return why;
                }
                () = self.token.cancelled(), if leaves_at.is_none() => {
                    why = "stopping";
                    // The code that stops the process has a deadline of its own.
                    leaves_at = Some(Instant::now() + far);
                    serving.as_mut().leave();
                }
                () = tokio::time::sleep_until(next) => {
                    if leaves_at.is_some() {
                        return why;
                    }
                    let now = Instant::now();
                    match (options.idle_max, connection.idle()) {
                        _ if now >= old => why = "old",
                        (Some(most), Some(idle)) if idle >= most => why = "idle",
                        (Some(most), Some(idle)) => {
                            look = Some(now + (most - idle));
                            continue;
                        }
                        (Some(most), None) => {
                            look = Some(now + most);
                            continue;
                        }
                        (None, _) => continue,
                    }
                    leaves_at = Some(now + options.age_grace);
                    serving.as_mut().leave();
                }
            }
        }
    }
}

/// Waits for the first bytes; an error says why there are none.
async fn begun(socket: Socket, options: &ServeOptions) -> Result<BufReader<Socket>, &'static str> {
    let mut socket = BufReader::with_capacity(FIRST_BYTES, socket);
    let first = tokio::time::timeout(options.handshake_timeout, socket.fill_buf()).await;
    match first {
        Ok(Ok([_, ..])) => Ok(socket),
        Ok(_) => Err("left"),
        Err(_) => Err("silent"),
    }
}

/// A listener that also speaks HTTP/1 relies on hyper's ping timeout, because its bytes may not be
/// frames.
fn kept_alive(socket: Paced<BufReader<Socket>>, options: &ServeOptions) -> Socket {
    if options.speaks_http1 {
        return Box::new(socket);
    }
    let times = PingTimes {
        every: options.ping_every,
        timeout: options.ping_timeout,
    };
    Box::new(KeepAlive::server(socket, times))
}

/// HTTP/2, and where it is spoken HTTP/1, within the limits.
fn protocol(options: &ServeOptions) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_connection_window_size(options.window_bytes)
        .initial_stream_window_size(options.window_bytes)
        .max_concurrent_streams(options.streams_max)
        // A balancer that has held a connection delivers its cancelled calls together. The default
        // of 20 would close it. Each one costs less than an open call, which has the same limit.
        .max_pending_accept_reset_streams(options.streams_max as usize)
        .max_header_list_size(options.header_bytes_max)
        .keep_alive_interval(Some(options.ping_every))
        .keep_alive_timeout(HYPER_PING_TIMEOUT)
        // Servers of gRPC send none.
        .auto_date_header(options.speaks_http1);
    if !options.speaks_http1 {
        return builder.http2_only();
    }
    builder.http2().keep_alive_timeout(options.ping_timeout);
    // Counts between two requests, too.
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(options.idle_max);
    builder
}

/// A connection that can be asked to go: it takes no new calls, and ends with those under way.
trait Leave {
    fn leave(self: Pin<&mut Self>);
}

impl<I, S, E, B> Leave for auto::Connection<'_, I, S, E>
where
    S: hyper::service::HttpService<Incoming, ResBody = B>,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    I: hyper::rt::Read + hyper::rt::Write + Unpin + 'static,
    B: hyper::body::Body + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    E: hyper::rt::bounds::Http2ServerConnExec<S::Future, B>,
{
    fn leave(self: Pin<&mut Self>) {
        self.graceful_shutdown();
    }
}
