//! An HTTP/1.1 client that reads whole responses, up to a size limit.

use std::{
    error::Error,
    io,
    path::PathBuf,
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_runtime::network::{SharedNetwork, Socket};
use http::{HeaderValue, Request, Response, StatusCode, Version, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body;
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioTimer},
};
use object_store::client as cloud;
use tokio::time::timeout;

use crate::{
    connector::Connector,
    error::WebError,
    proxy::Proxies,
    tls::Tls,
    url::{basic_authorization, is_secure, split_authority, without_credentials},
};

/// The largest response of a web server. It exceeds the largest payload.
pub const RESPONSE_BYTES_MAX: usize = 4 << 20;

const STORE_RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Below the idle timeout of common load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// For each server.
const IDLE_CONNECTIONS_MAX: usize = 128;

/// If a store takes this long to respond, later calls use new connections.
const RECONNECT_AFTER: Duration = Duration::from_secs(2);

/// The slowest link on which a [`Transfer`] succeeds, in bytes per second.
const TRANSFER_RATE_MIN: u64 = 32 << 10;

/// Among the extensions of a request to a store: the deadline grows with the size of each body.
#[derive(Clone, Copy, Debug)]
pub struct Transfer {
    /// A successful response with a larger body fails; see [`crate::is_too_large`].
    pub response_bytes_max: usize,
}

type Pool = legacy::Client<Connector, Full<Bytes>>;

/// Calls HTTP servers. Clones share their connections and trusted CAs.
#[derive(Clone, Debug)]
pub struct WebClient(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    pool: ArcSwap<Pool>,
    options: Options,
}

#[derive(Clone, Debug)]
struct Options {
    connector: Connector,
    idle_connections_max: usize,
    response_bytes_max: usize,
    timeout: Option<Duration>,
}

impl WebClient {
    /// Creates a client that trusts the system's CAs, uses no proxy, and opens a connection for
    /// each call. The caller sets each call's deadline.
    pub fn new(network: SharedNetwork) -> Self {
        Self::build(Options {
            connector: Connector {
                network,
                proxies: Arc::default(),
                authorities: Arc::default(),
                tls: Arc::default(),
            },
            idle_connections_max: 0,
            response_bytes_max: RESPONSE_BYTES_MAX,
            timeout: None,
        })
    }

    /// Reuses connections. A simulation must not, because the pool closes them in a random order.
    #[must_use]
    pub fn pooled(self) -> Self {
        self.change(|options| options.idle_connections_max = IDLE_CONNECTIONS_MAX)
    }

    /// Reuses connections, accepts large responses, and ends each call after `timeout`.
    #[must_use]
    pub fn for_store(self, timeout: Duration) -> Self {
        self.pooled().change(|options| {
            options.response_bytes_max = STORE_RESPONSE_BYTES_MAX;
            options.timeout = Some(timeout);
        })
    }

    /// Connects through these proxies.
    #[must_use]
    pub fn with_proxies(self, proxies: Proxies) -> Self {
        self.change(|options| options.connector.proxies = Arc::new(proxies))
    }

    /// Secures `https` URLs with these settings.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        self.change(|options| options.connector.tls = Arc::new(OnceLock::from(tls)))
    }

    /// Trusts the CAs in these files, if there are any. The first secure call reads them.
    #[must_use]
    pub fn trusting(self, files: &[PathBuf]) -> Self {
        self.change(|options| {
            options.connector.authorities = files.into();
            options.connector.tls = Arc::default();
        })
    }

    /// Returns the network, for connections that never use a proxy.
    pub fn network(&self) -> &SharedNetwork {
        &self.0.options.connector.network
    }

    /// Connects to `host:port`, through a tunnel if the proxy for HTTPS applies.
    pub async fn open(&self, to: &str) -> io::Result<Socket> {
        self.0.options.connector.open(to).await
    }

    /// Sends the request to its `http` or `https` URL and reads the whole response, whatever its
    /// status. Dropping the future cancels the call.
    ///
    /// A user and password in the URL are sent as Basic authorization, unless the request already
    /// has an `authorization` header.
    pub async fn call(&self, request: Request<Bytes>) -> Result<Response<Bytes>, WebError> {
        let (pool, options) = (self.0.pool.load_full(), &self.0.options);
        let transfer = request.extensions().get::<Transfer>().copied();
        let transferred_bytes = AtomicU64::new(request.body().len() as u64);
        let exchange = async {
            let response = pool.request(self.prepare(request)?).await;
            let (head, body) = response.map_err(|error| root_cause(&error))?.into_parts();
            if head.status == StatusCode::PRECONDITION_FAILED {
                // MinIO then closes the connection without saying so, and the next call would fail.
                self.0.pool.store(Arc::new(options.empty_pool()));
            }
            let bytes_max = (transfer.filter(|_| head.status.is_success()))
                .map_or(options.response_bytes_max, |it| it.response_bytes_max);
            let expected_bytes = body.size_hint().lower().min(bytes_max as u64);
            transferred_bytes.fetch_add(expected_bytes, Ordering::Relaxed);
            let body = Limited::new(body, bytes_max);
            Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
        };
        let mut exchange = pin!(exchange);
        let Some(limit) = options.timeout else {
            return exchange.await;
        };
        if let Ok(result) = timeout(limit.min(RECONNECT_AFTER), &mut exchange).await {
            return result;
        }
        // A NAT or a proxy may have forgotten all connections, and each would then fail a call.
        // This call continues, because the store may only be slow.
        let replacement = Arc::new(options.empty_pool());
        self.0.pool.compare_and_swap(&pool, replacement);
        if let Ok(result) = timeout(limit.saturating_sub(RECONNECT_AFTER), &mut exchange).await {
            return result;
        }
        let bytes = transfer.map_or(0, |_| transferred_bytes.load(Ordering::Relaxed));
        let extension = Duration::from_secs(bytes / TRANSFER_RATE_MIN);
        let result = timeout(extension, exchange).await;
        result.unwrap_or_else(|_| Err(format!("no response within {:?}", limit + extension).into()))
    }

    fn prepare(&self, request: Request<Bytes>) -> Result<Request<Full<Bytes>>, WebError> {
        let (mut head, body) = request.into_parts();
        let (credentials, host) = split_authority(&head.uri);
        let headers = &mut head.headers;
        headers.insert(header::HOST, HeaderValue::try_from(host)?);
        if let Some(credentials) = credentials {
            headers
                .entry(header::AUTHORIZATION)
                .or_insert(basic_authorization(credentials)?);
        }
        if let Some(via) = self.0.options.connector.forwarding_proxy(&head.uri) {
            let credentials = via.basic_auth().cloned();
            headers.extend(credentials.map(|value| (header::PROXY_AUTHORIZATION, value)));
        }
        (head.uri, head.version) = (without_credentials(&head.uri).parse()?, Version::HTTP_11);
        Ok(Request::from_parts(head, Full::new(body)))
    }

    /// The new client has connections of its own.
    fn change(self, change: impl FnOnce(&mut Options)) -> Self {
        let mut options = self.0.options.clone();
        change(&mut options);
        Self::build(options)
    }

    fn build(options: Options) -> Self {
        let pool = ArcSwap::from_pointee(options.empty_pool());
        Self(Arc::new(Inner { pool, options }))
    }
}

impl Options {
    fn empty_pool(&self) -> Pool {
        legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(self.idle_connections_max)
            .build(self.connector.clone())
    }
}

/// Lets the credential providers of `object_store` use this client.
impl cloud::HttpConnector for WebClient {
    fn connect(&self, _: &cloud::ClientOptions) -> object_store::Result<cloud::HttpClient> {
        Ok(cloud::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl cloud::HttpService for WebClient {
    async fn call(
        &self,
        request: cloud::HttpRequest,
    ) -> Result<cloud::HttpResponse, cloud::HttpError> {
        let (head, body) = request.into_parts();
        let client = match is_secure(&head.uri) {
            true => self.clone(),
            // A metadata server returns the credentials of its caller, which must not be a proxy.
            false => self.clone().with_proxies(Proxies::default()),
        };
        let request = Request::from_parts(head, body.collect().await?.to_bytes());
        match WebClient::call(&client, request).await {
            Ok(response) => Ok(response.map(Into::into)),
            Err(error) => Err(cloud::HttpError::new(
                cloud::HttpErrorKind::Unknown,
                io::Error::other(error),
            )),
        }
    }
}

/// hyper's outer errors name only the phase, such as "client error (Connect)".
fn root_cause(mut error: &(dyn Error + 'static)) -> WebError {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string().into()
}
