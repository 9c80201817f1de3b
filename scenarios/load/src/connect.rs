//! Connections to a frontend: a few HTTP/2 channels shared by every call, with keep-alive, no Nagle
//! delay, and optional TLS from files. Channels reconnect by themselves; [`Connections::reload`] reads
//! certificate files again, for tests that replace them.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Context;
use cluster_runtime::SharedNetwork;
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use tonic::{
    Request,
    metadata::{MetadataMap, MetadataValue},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity, Uri},
};

/// The generated client of the public API.
pub type Api = WorkflowServiceClient;

/// Largest message accepted from a frontend; histories of drills stay far below.
const MESSAGE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Where certificates for talking to a frontend come from.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// Authorities to trust, as a PEM file.
    pub ca: Option<PathBuf>,
    /// The client's own certificate, as a PEM file.
    pub cert: Option<PathBuf>,
    /// The key of [`Self::cert`].
    pub key: Option<PathBuf>,
    /// The name expected in the server's certificate; the address's host when absent.
    pub server_name: Option<String>,
}

/// A frontend, or several of one cluster.
#[derive(Clone, Debug)]
pub struct Target {
    /// `host:port` of each frontend; connections are spread over them.
    pub addresses: Vec<String>,
    /// Absent for plaintext.
    pub tls: Option<Tls>,
    /// How many HTTP/2 connections to open in all.
    pub connections: usize,
    /// The network to call over, in plaintext; the machine's when absent.
    pub network: Option<SharedNetwork>,
}

impl Target {
    /// One plaintext frontend.
    pub fn plain(address: impl Into<String>) -> Self {
        Self {
            addresses: vec![address.into()],
            tls: None,
            connections: 1,
            network: None,
        }
    }

    fn endpoint(&self, address: &str) -> anyhow::Result<Endpoint> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
            .with_context(|| format!("invalid address {address}: expected HOST:PORT"))?;
        let endpoint = tuned(endpoint);
        match &self.tls {
            Some(tls) => Ok(endpoint.tls_config(tls.config()?)?),
            None => Ok(endpoint),
        }
    }
}

impl Tls {
    fn config(&self) -> anyhow::Result<ClientTlsConfig> {
        let mut config = ClientTlsConfig::new();
        if let Some(ca) = &self.ca {
            config = config.ca_certificate(Certificate::from_pem(read(ca)?));
        }
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                config = config.identity(Identity::from_pem(read(cert)?, read(key)?));
            }
            (None, None) => {}
            _ => anyhow::bail!(
                "a client certificate requires both a certificate file and a key file"
            ),
        }
        if let Some(name) = &self.server_name {
            config = config.domain_name(name.clone());
        }
        Ok(config)
    }
}

/// Sets the timeouts and windows for load.
fn tuned(endpoint: Endpoint) -> Endpoint {
    endpoint
        .tcp_nodelay(true)
        .connect_timeout(Duration::from_secs(5))
        .http2_keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(10))
        .keep_alive_while_idle(true)
        .initial_connection_window_size(4 * 1024 * 1024)
        .initial_stream_window_size(1024 * 1024)
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// A cheap handle on the open channels; calls take them in turn.
#[derive(Clone)]
pub struct Connections {
    shared: Arc<Shared>,
}

type OpenChannels = Box<dyn Fn() -> anyhow::Result<Vec<Channel>> + Send + Sync>;

struct Shared {
    addresses: String,
    metadata: MetadataMap,
    open: OpenChannels,
    channels: RwLock<Vec<Channel>>,
    next: AtomicUsize,
}

impl Connections {
    /// Prepares channels; they connect on first use and reconnect when broken, so a frontend that is
    /// down is seen as failing calls and not here.
    pub fn open(target: Target) -> anyhow::Result<Self> {
        anyhow::ensure!(!target.addresses.is_empty(), "no frontend address given");
        let addresses = target.addresses.join(", ");
        Self::new(
            addresses,
            MetadataMap::new(),
            Box::new(move || channels(&target)),
        )
    }

    /// Like [`Self::open`], for endpoints whose TLS is already configured. Opens `count`
    /// connections in all, and sends `metadata` with every call of [`Self::api`].
    pub fn open_endpoints(
        endpoints: Vec<Endpoint>,
        count: usize,
        metadata: MetadataMap,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!(!endpoints.is_empty(), "no frontend address given");
        let addresses = endpoints.iter().filter_map(|e| e.uri().authority());
        let addresses = Vec::from_iter(addresses.map(ToString::to_string)).join(", ");
        let open = move || -> anyhow::Result<Vec<Channel>> {
            let all = endpoints.iter().cycle().take(count.max(endpoints.len()));
            Ok(all.map(|e| tuned(e.clone()).connect_lazy()).collect())
        };
        Self::new(addresses, metadata, Box::new(open))
    }

    fn new(addresses: String, metadata: MetadataMap, open: OpenChannels) -> anyhow::Result<Self> {
        Ok(Self {
            shared: Arc::new(Shared {
                channels: RwLock::new(open()?),
                next: AtomicUsize::new(0),
                addresses,
                metadata,
                open,
            }),
        })
    }

    /// A client on the next channel in turn.
    pub fn api(&self) -> Api {
        WorkflowServiceClient::new(self.channel())
            .metadata(self.shared.metadata.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The headers that clients of other services must send.
    pub fn metadata(&self) -> MetadataMap {
        self.shared.metadata.clone()
    }

    /// The next channel in turn, for clients of other services.
    pub fn channel(&self) -> Channel {
        let channels = self.shared.channels.read();
        let turn = self.shared.next.fetch_add(1, Ordering::Relaxed);
        channels[turn % channels.len()].clone()
    }

    /// Replaces all channels by new ones made from the certificate files as they are now.
    pub fn reload(&self) -> anyhow::Result<()> {
        let fresh = (self.shared.open)()?;
        *self.shared.channels.write() = fresh;
        Ok(())
    }

    /// Returns a handle on the same channels that [`Self::redirect`] can change on its own.
    pub fn detached(&self) -> anyhow::Result<Self> {
        let original = self.clone();
        let open = move || Ok(original.shared.channels.read().clone());
        Self::new(self.addresses(), self.metadata(), Box::new(open))
    }

    /// Sends further calls over the channels of `other`.
    pub fn redirect(&self, other: &Self) {
        let channels = other.shared.channels.read().clone();
        *self.shared.channels.write() = channels;
    }

    /// The addresses, for messages.
    pub fn addresses(&self) -> String {
        self.shared.addresses.clone()
    }
}

fn channels(target: &Target) -> anyhow::Result<Vec<Channel>> {
    let count = target.connections.max(target.addresses.len()).max(1);
    (0..count)
        .map(|i| {
            let address = &target.addresses[i % target.addresses.len()];
            let endpoint = target.endpoint(address)?;
            let Some(network) = target.network.clone() else {
                return Ok(endpoint.connect_lazy());
            };
            let address = address.clone();
            // HTTP/2 forgets cancelled calls by the machine's clock, which must have no say in a simulation.
            let endpoint = endpoint.http2_reset_stream_duration(Duration::MAX);
            let connector = tower::service_fn(move |_: Uri| {
                let (network, address) = (network.clone(), address.clone());
                async move { network.connect(&address).await.map(TokioIo::new) }
            });
            Ok(endpoint.connect_with_connector_lazy(connector))
        })
        .collect()
}

/// A request with a deadline that is sent to the server.
pub fn timed<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

/// A request that the receiving cluster must answer itself, even when it is a standby that would
/// otherwise forward it to the active cluster.
pub fn local<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = timed(message, timeout);
    request
        .metadata_mut()
        .insert("xdc-redirection", MetadataValue::from_static("false"));
    request
}
