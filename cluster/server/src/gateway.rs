//! `meridian gateway`: its flags, certificates and signals.

mod addresses;
mod memory;

use std::{
    cell::RefCell, net::SocketAddr, path::PathBuf, process::ExitCode, sync::Arc, time::Duration,
};

use anyhow::Context;
use certs::{ClientAuth, Identity, Pem, Protocols, Source, Store};
use clap::Args;
use cluster_gateway::{Gateway, Options, Port};
use cluster_rpc::{ClusterToken, Security};
use cluster_runtime::{
    Env, Metrics, TaskKind, Tasks,
    helm_values::DIGEST_VARIABLE,
    telemetry::{LogFormat, init_logs},
};
use futures::future::LocalBoxFuture;
use prometheus::IntGauge;
use tonic::metadata::AsciiMetadataKey;

use self::memory::MemoryFlag;
use crate::commands::StopSignal;

const WAIT_MAX: Duration = Duration::from_secs(1_800);

/// A gateway on this machine.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct GatewayArgs {
    /// gRPC address of a cluster's frontend. Repeat it for each cluster, or separate the addresses
    /// with commas. A name with several addresses counts as several frontends.
    #[arg(
        long,
        value_name = "HOST:PORT",
        required_unless_present = "cluster_file",
        value_delimiter = ','
    )]
    pub cluster: Vec<String>,
    /// A file with further addresses, one on each line. It is reloaded when it changes.
    #[arg(long, value_name = "FILE")]
    pub cluster_file: Option<PathBuf>,
    /// Address for gRPC clients and workers.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7240", value_parser = addresses::listener)]
    pub listen: SocketAddr,
    /// Address for the HTTP API.
    #[arg(long, value_name = "IP:PORT", value_parser = addresses::listener)]
    pub http_listen: Option<SocketAddr>,
    /// A Host header that the HTTP API accepts; `*` matches any text. By default it accepts every
    /// host, except that a loopback address accepts only loopback names.
    #[arg(
        long,
        value_name = "PATTERN",
        requires = "http_listen",
        value_delimiter = ','
    )]
    pub http_allowed_host: Vec<String>,
    /// Address for /metrics, /health/live and /health/ready, without TLS.
    #[arg(long, value_name = "IP:PORT", value_parser = addresses::listener)]
    pub metrics_listen: Option<SocketAddr>,
    /// Unique name of this gateway in `meridian status`. Defaults to its host name and port.
    #[arg(long)]
    pub name: Option<String>,
    /// The certificate that the gateway shows to clients, in PEM. Without it, they connect in
    /// plaintext. All certificate files are reloaded when they change.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Require client certificates from this CA, and pass them on to the clusters.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub client_ca: Option<PathBuf>,
    /// The CA of the clusters' certificates. Without it, the gateway connects in plaintext.
    #[arg(long, value_name = "FILE")]
    pub cluster_ca: Option<PathBuf>,
    /// Revocation list of that CA.
    #[arg(long, value_name = "FILE", requires = "cluster_ca")]
    pub cluster_crl: Option<PathBuf>,
    /// The name in the clusters' certificates, if it is not the host in --cluster.
    #[arg(long, value_name = "NAME", requires = "cluster_ca")]
    pub cluster_server_name: Option<String>,
    /// The certificate that the gateway shows to the clusters.
    #[arg(long, value_name = "FILE", requires_all = ["cluster_key", "cluster_ca"])]
    pub cluster_cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, value_name = "FILE", requires = "cluster_cert")]
    pub cluster_key: Option<PathBuf>,
    /// A token with the permission temporal-system:gateway, for clusters that ask for no certificate.
    /// It is used only to read the routes.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// The header from which the clusters read tokens.
    #[arg(long, value_name = "NAME", default_value = "authorization")]
    pub token_header: String,
    /// How long a call may wait for an active cluster, unless its own deadline is earlier.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = wait)]
    pub max_hold: Duration,
    // It precedes the flag, because reading a flag removes its source.
    #[command(flatten)]
    memory_flag: MemoryFlag,
    /// Memory for connections, requests and responses. Beyond their share of it, calls fail with
    /// RESOURCE_EXHAUSTED, which SDKs retry. In a container, the default is half of its limit.
    #[arg(long, value_name = "MIB", default_value_t = 512, value_parser = clap::value_parser!(u32).range(8..))]
    pub max_call_memory_mib: u32,
    /// How long open calls may continue after SIGTERM.
    #[arg(long, value_name = "DURATION", default_value = "25s", value_parser = wait)]
    pub drain_timeout: Duration,
    /// Log filter, such as `info` or `debug`.
    #[arg(long, env = "RUST_LOG", default_value = "info")]
    pub log: String,
}

/// Opens certificate files, reloads them, and exports their expiry.
struct Certificates<'a> {
    tasks: &'a Tasks,
    metrics: &'a Metrics,
    opened: RefCell<Vec<Store>>,
}

/// Serves until SIGINT or SIGTERM, and then drains.
pub fn gateway(args: GatewayArgs, env: Env) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    Box::pin(async move {
        init_logs(LogFormat::Pretty, &args.log).context("cannot set up logging")?;
        let tasks = Tasks::new("gateway");
        let metrics = Metrics::new();
        let options = args
            .options(&Certificates {
                tasks: &tasks,
                metrics: &metrics,
                opened: RefCell::default(),
            })
            .await?;
        let mut stop_signal = StopSignal::catch()?;
        Gateway::start(options, &env, &metrics, &tasks).await?;
        tokio::select! {
            biased;
            () = stop_signal.came() => {}
            failure = tasks.failed() => anyhow::bail!("the gateway has failed: {failure}"),
        }
        tracing::info!("draining");
        let is_drained = tasks.shutdown(args.drain_timeout).await;
        anyhow::ensure!(
            is_drained,
            "calls were still open after --drain-timeout, and have failed"
        );
        Ok(ExitCode::SUCCESS)
    })
}

impl GatewayArgs {
    async fn options(&self, certificates: &Certificates<'_>) -> anyhow::Result<Options> {
        let name = self
            .name
            .clone()
            .unwrap_or_else(|| default_name(self.listen));
        let list = addresses::ClusterList {
            flags: self.cluster.clone(),
            file: self.cluster_file.clone(),
            has_tls: self.cluster_ca.is_some(),
        };
        let mut options = Options {
            grpc: self
                .port(self.listen, Protocols::Grpc, certificates)
                .await?,
            http_headers: vec![self.token_header.clone()],
            metrics: self.metrics_listen,
            hold_max: self.max_hold,
            call_bytes_max: self.memory_flag.bytes(self.max_call_memory_mib),
            clusters: list.follow(certificates.tasks).await?,
            http_hosts: self.http_allowed_host.clone(),
            values_digest: std::env::var(DIGEST_VARIABLE).ok(),
            ..Options::new(name, self.listen, Vec::new())
        };
        if let Some(address) = self.http_listen {
            options.http = Some(self.port(address, Protocols::Web, certificates).await?);
        }
        if self.cluster_ca.is_some() {
            let source = Source {
                trust: files(&self.cluster_ca),
                revoked: files(&self.cluster_crl),
                identity: identity(&self.cluster_cert, &self.cluster_key),
                ..Source::default()
            };
            options.security = Security::Tls {
                tls: certificates.open("clusters", source).await?.client(),
                server_name: self.cluster_server_name.clone(),
            };
        }
        let header: AsciiMetadataKey = self
            .token_header
            .parse()
            .context("--token-header is not the name of a header")?;
        if let Some(file) = &self.token_file {
            options.token = ClusterToken::from_file(file.clone(), header, true);
            anyhow::ensure!(
                options.token.headers().is_ok(),
                "cannot read a token from {}",
                file.display()
            );
        }
        options.certificates = certificates.opened.take();
        Ok(options)
    }

    async fn port(
        &self,
        address: SocketAddr,
        protocols: Protocols,
        certificates: &Certificates<'_>,
    ) -> anyhow::Result<Port> {
        if self.tls_cert.is_none() {
            return Ok(Port::plain(address));
        }
        let source = Source {
            trust: files(&self.client_ca),
            identity: identity(&self.tls_cert, &self.tls_key),
            client_auth: if self.client_ca.is_some() {
                ClientAuth::Required
            } else {
                ClientAuth::None
            },
            protocols,
            ..Source::default()
        };
        Ok(Port {
            address,
            tls: Some(certificates.open("clients", source).await?.server()),
        })
    }
}

impl Certificates<'_> {
    async fn open(&self, side: &str, source: Source) -> anyhow::Result<Arc<Store>> {
        let store = Store::open(source)
            .await
            .with_context(|| format!("cannot load the TLS files for {side}"))?;
        self.opened.borrow_mut().push(store.clone());
        let store = Arc::new(store);
        let seconds_left = self.metrics.gauges(
            "meridian_gateway_certificate_seconds_left",
            "Seconds until the first certificate expires that a gateway uses for clients or for clusters.",
            &["side"],
        ).with_label_values(&[side]);
        let watched = store.clone();
        self.tasks
            .spawn(TaskKind::Background, "certificates", async move {
                tokio::join!(
                    watched.watch(Store::LOOK_EVERY),
                    export_expiry(&watched, seconds_left)
                );
            });
        Ok(store)
    }
}

async fn export_expiry(store: &Store, gauge: IntGauge) {
    while let Some(seconds) = store.seconds_left() {
        gauge.set(seconds);
        tokio::time::sleep(Store::LOOK_EVERY).await;
    }
}

fn default_name(listen: SocketAddr) -> String {
    let host =
        std::fs::read_to_string("/proc/sys/kernel/hostname").or_else(|_| std::env::var("HOSTNAME"));
    host.map_or_else(
        |_| listen.to_string(),
        |host| format!("{}:{}", host.trim(), listen.port()),
    )
}

fn files(path: &Option<PathBuf>) -> Vec<Pem> {
    path.iter().cloned().map(Pem::from).collect()
}

fn identity(certificate: &Option<PathBuf>, key: &Option<PathBuf>) -> Option<Identity> {
    Some(Identity {
        certificate: certificate.clone()?.into(),
        key: key.clone()?.into(),
    })
}

fn wait(text: &str) -> Result<Duration, String> {
    let duration = proto_ids::duration_argument(text)?;
    if (Duration::from_secs(1)..=WAIT_MAX).contains(&duration) {
        return Ok(duration);
    }
    Err("expected a duration from 1s to 30m".to_owned())
}
