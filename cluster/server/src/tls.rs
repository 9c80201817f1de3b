//! Certificates from configuration: one watched store per direction. A file replaced on disk counts from
//! the next handshake on.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use certs::{ClientAuth, ClientTls, Identity, Pem, Protocols, ServerTls, Source, Store};
use cluster_rpc::{ChannelOptions, Channels, Security, web::WebClient};
use cluster_runtime::{
    Env, Settings,
    task::{TaskKind, Tasks},
    telemetry::Metrics,
};

use namespaces::Clusters;
use parking_lot::Mutex;
use prometheus::IntGaugeVec;
use proto_failover::meridian::failover::v1::CertificateFacts;
use proto_ids::{Timestamp, maps::HashMap};
use proto_messages::time;
use tokio::time::Instant;

use crate::config::{ANY, Expiration, FileDigest, TlsConfig, TlsGroup, TlsServer};

/// The TLS of each listener and each client; `None` is plaintext.
pub(crate) struct Certificates {
    /// Listeners of history, matching and worker.
    pub(crate) internode: Option<ServerTls>,
    /// The public port.
    pub(crate) frontend: Option<ServerTls>,
    /// The HTTP API: the certificates of the public port, for clients that may know HTTP/1 only.
    pub(crate) http: Option<ServerTls>,
    /// The port for other clusters, where there is one.
    pub(crate) peer: Option<ServerTls>,
    /// The port of metrics and health.
    pub(crate) metrics: Option<ServerTls>,
    /// All of them.
    pub(crate) in_use: InUse,
    /// Dialling within the cluster.
    pub(crate) within: Security,
    /// Dialling the external authorizer.
    pub(crate) authorizer: Security,
    /// Dialling other clusters, by host.
    pub(crate) remotes: BTreeMap<String, Security>,
}

/// The certificates that this process uses. Clones are the same.
#[derive(Clone)]
pub(crate) struct InUse {
    stores: Arc<Mutex<Vec<Store>>>,
    warning: Duration,
}

impl InUse {
    /// A line for each that has ended or ends soon.
    pub(crate) fn ending(&self) -> Vec<String> {
        let stores = self.stores.lock();
        let ending = stores.iter().flat_map(|store| store.ending(self.warning));
        // The same file serves several ports.
        ending
            .map(|e| e.told())
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// Returns each certificate's subject and expiry.
    pub(crate) fn expiries(&self) -> Vec<CertificateFacts> {
        let mut all = Vec::new();
        for store in self.stores.lock().iter() {
            all.extend(store.expiries().iter().map(|expiry| CertificateFacts {
                name: expiry.subject.clone(),
                expiry_time: Some(time::to_proto(Timestamp::from_nanos(
                    expiry.not_after.saturating_mul(1_000_000_000),
                ))),
            }));
        }
        all
    }

    pub(crate) fn stores(&self) -> Vec<Store> {
        self.stores.lock().clone()
    }

    /// Returns the files in use. One that serves several ports appears several times.
    pub(crate) fn files(&self) -> Vec<FileDigest> {
        let stores = self.stores.lock();
        let files = stores.iter().flat_map(Store::digests);
        files
            .map(|(path, digest)| FileDigest::new(path, digest))
            .collect()
    }

    /// Sets the gauge of each file to the time until the file's first certificate expires.
    fn export(&self, left: &IntGaugeVec, now: std::time::SystemTime) {
        let mut earliest = BTreeMap::new();
        for store in self.stores.lock().iter() {
            for expiry in store.expiries().iter() {
                let seconds = earliest
                    .entry(expiry.file.display().to_string())
                    .or_insert(i64::MAX);
                *seconds = expiry.seconds_left(now).min(*seconds);
            }
        }
        for (file, seconds) in earliest {
            left.with_label_values(&[&file]).set(seconds);
        }
    }
}

impl Certificates {
    /// Loads everything; a file that cannot be used is an error that names it.
    pub(crate) async fn load(
        tls: &TlsConfig,
        tasks: &Tasks,
        metrics: &Metrics,
    ) -> anyhow::Result<Self> {
        let watch = Watch {
            every: tls.refresh.unwrap_or(Store::LOOK_EVERY),
            expiration: tls.expiration,
            in_use: InUse {
                stores: Arc::default(),
                warning: tls.expiration.warning,
            },
            tasks,
            metrics,
        };
        let scraped = match &tls.metrics {
            Some(server) => {
                watch
                    .serve_as("global.tls.metrics", server, Protocols::Web)
                    .await?
            }
            None => None,
        };
        let mut remotes = BTreeMap::new();
        for (address, group) in &tls.remotes {
            let security = watch.dial(group).await;
            let security =
                security.with_context(|| format!("global.tls.remoteClusters.{address}"))?;
            remotes.insert(address.clone(), security);
        }
        // Without entries, every call is plaintext already.
        if !remotes.is_empty() {
            remotes.extend(
                tls.plaintext_remotes
                    .iter()
                    .map(|host| (host.clone(), Security::Plain)),
            );
        }
        let within = match &tls.internode {
            Some(group) => watch
                .dial(group)
                .await
                .context("global.tls.internode.client")?,
            None => Security::Plain,
        };
        let authorizer = match &tls.authorizer {
            Some(group) => watch
                .dial(group)
                .await
                .context("global.authorization.external.tls")?,
            None => Security::Plain,
        };
        Ok(Self {
            authorizer,
            internode: watch
                .serve("global.tls.internode.server", tls.internode.as_ref())
                .await?,
            frontend: watch
                .frontend(tls.frontend.as_ref(), Protocols::Grpc)
                .await?,
            http: watch
                .frontend(tls.frontend.as_ref(), Protocols::Web)
                .await?,
            peer: watch
                .serve("global.tls.peer.server", tls.peer.as_ref())
                .await?,
            within,
            remotes,
            metrics: scraped,
            in_use: watch.in_use,
        })
    }

    /// Whether every connected cluster has a way to be called: an address that `remoteClusters` does not
    /// name would be a connection that never works.
    pub(crate) fn check_remotes(&self, clusters: &Clusters) -> anyhow::Result<()> {
        for remote in clusters.remotes() {
            let (host, _) = remote.address.rsplit_once(':').unwrap_or_default();
            let host_named = self.remotes.contains_key(host) || self.remotes.contains_key(ANY);
            if self.remotes.is_empty() {
                let is_near = host == "localhost"
                    || cluster_config::parse_ip(host).is_some_and(|ip| ip.is_loopback());
                if !is_near {
                    tracing::warn!(remote_cluster = %remote.name, address = remote.address,
                        "calls to the remote cluster use plaintext; add it to global.tls.remoteClusters to use TLS");
                }
                continue;
            }
            anyhow::ensure!(
                host_named,
                "global.tls.remoteClusters lists {}, but the connected cluster {} is at {}; add an entry for \
                 `{host}`, or `*` for all hosts",
                self.remotes.keys().cloned().collect::<Vec<_>>().join(", "),
                remote.name,
                remote.address
            );
        }
        Ok(())
    }

    /// The name of the cluster, if the certificate that its services show one another has it among its DNS names.
    pub(crate) fn own_name(&self, cluster: &str) -> Option<Arc<str>> {
        let Security::Tls { tls, .. } = &self.within else {
            return None;
        };
        let own = cluster_rpc::guard::AuthenticatedPeer::from(tls.holder()?);
        own.speaks_for(cluster).then(|| cluster.into())
    }

    /// Channels to other clusters, each as its host's trust demands.
    pub(crate) fn remote_channels(
        &self,
        env: &Env,
        settings: &Settings,
        web: WebClient,
    ) -> Channels {
        let mut hosts: HashMap<String, Security> = self.remotes.clone().into_iter().collect();
        let otherwise = match hosts.remove(ANY) {
            Some(any) => any,
            None if hosts.is_empty() => Security::Plain,
            // Some clusters are called with TLS: that another is called in plaintext has to be said.
            None => Security::Refused(
                "the host is not in global.tls.remoteClusters; add it, or `*` for all hosts".into(),
            ),
        };
        let otherwise = Box::new(otherwise);
        let hosts = Arc::new(hosts);
        Channels::through(
            web,
            Security::ByHost { hosts, otherwise },
            ChannelOptions {
                is_simulated: env.is_simulated,
                watched_ping_every: replication_peer::remotes::ping_interval(settings),
                ..ChannelOptions::between_clusters()
            },
        )
    }
}

struct Watch<'a> {
    every: Duration,
    expiration: Expiration,
    in_use: InUse,
    tasks: &'a Tasks,
    metrics: &'a Metrics,
}

impl Watch<'_> {
    async fn open(&self, source: Source) -> anyhow::Result<Store> {
        let store = Store::open(source).await?;
        self.in_use.stores.lock().push(store.clone());
        let left = self.metrics.gauges(
            "meridian_certificate_seconds_left",
            "Seconds until the first certificate of a file in use expires.",
            &["file"],
        );
        let (watched, every, expiration) = (store.clone(), self.every, self.expiration);
        let in_use = self.in_use.clone();
        // What is wrong with a replacement is logged by the store, once.
        let (kind, name) = (TaskKind::Background, "certificates");
        self.tasks.spawn_restarting(kind, name, move || {
            let (watched, in_use, left) = (watched.clone(), in_use.clone(), left.clone());
            async move {
                tokio::join!(
                    watched.watch(every),
                    tell_expiries(&watched, &in_use, &left, every, expiration)
                )
                .1
            }
        });
        Ok(store)
    }

    async fn serve(
        &self,
        key: &str,
        group: Option<&TlsGroup>,
    ) -> anyhow::Result<Option<ServerTls>> {
        match group {
            Some(group) => self.serve_as(key, &group.server, Protocols::Grpc).await,
            None => Ok(None),
        }
    }

    /// The public port, with the certificates of other hosts that it is called by.
    async fn frontend(
        &self,
        group: Option<&TlsGroup>,
        protocols: Protocols,
    ) -> anyhow::Result<Option<ServerTls>> {
        let Some(group) = group else { return Ok(None) };
        let own = self.serve_as("global.tls.frontend.server", &group.server, protocols);
        let Some(own) = own.await? else {
            return Ok(None);
        };
        let mut hosts = Vec::new();
        for (host, server) in &group.host_overrides {
            let key = format!("global.tls.frontend.hostOverrides.{host}");
            let other = self.serve_as(&key, server, protocols).await?;
            hosts.extend(other.map(|other| (host.clone(), other)));
        }
        Ok(Some(own.with_hosts(hosts)))
    }

    async fn serve_as(
        &self,
        key: &str,
        server: &TlsServer,
        protocols: Protocols,
    ) -> anyhow::Result<Option<ServerTls>> {
        let source = Source {
            protocols,
            ..listening(server)
        };
        if source.identity.is_none() {
            return Ok(None);
        }
        let store = self.open(source).await.with_context(|| key.to_owned())?;
        Ok(Some(store.server()))
    }

    async fn dial(&self, group: &TlsGroup) -> anyhow::Result<Security> {
        let tls: ClientTls = self.open(dialling(group)).await?.client();
        Ok(Security::Tls {
            tls,
            server_name: Some(group.client.server_name.clone()).filter(|n| !n.is_empty()),
        })
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "certificates, which simulated processes do not have, end by the machine's clock"
)]
async fn tell_expiries(
    watched: &Store,
    in_use: &InUse,
    left: &IntGaugeVec,
    every: Duration,
    expiration: Expiration,
) {
    let within = |window: Duration, seconds| u64::try_from(seconds).unwrap_or(0) < window.as_secs();
    // The gauge keeps counting down when reloading is disabled.
    let every = if every.is_zero() {
        Store::LOOK_EVERY
    } else {
        every
    };
    let mut said: Option<Instant> = None;
    loop {
        let now = std::time::SystemTime::now();
        in_use.export(left, now);
        let is_due =
            !expiration.every.is_zero() && said.is_none_or(|at| at.elapsed() >= expiration.every);
        for expiry in watched.expiries().iter() {
            let (file, ends) = (expiry.file.display().to_string(), expiry.not_after_text());
            let seconds = expiry.seconds_left(now);
            if is_due && within(expiration.error, seconds) {
                tracing::error!(
                    file,
                    subject = expiry.subject,
                    ends,
                    "certificate has expired or is about to expire; replace the file"
                );
                said = Some(Instant::now());
            } else if is_due && within(expiration.warning, seconds) {
                tracing::warn!(
                    file,
                    subject = expiry.subject,
                    ends,
                    "certificate expires soon"
                );
                said = Some(Instant::now());
            }
        }
        tokio::time::sleep(every).await;
    }
}

/// Looks at every file that the configuration names, without watching any.
pub(crate) async fn check(tls: &TlsConfig) -> anyhow::Result<()> {
    let listeners = [
        ("global.tls.internode.server", &tls.internode),
        ("global.tls.frontend.server", &tls.frontend),
        ("global.tls.peer.server", &tls.peer),
    ];
    for (key, group) in listeners {
        if let Some(group) = group {
            let opened = Store::open(listening(&group.server)).await;
            opened.with_context(|| key.to_owned())?;
            for (host, server) in &group.host_overrides {
                let opened = Store::open(listening(server)).await;
                opened.with_context(|| format!("global.tls.frontend.hostOverrides.{host}"))?;
            }
        }
    }
    if let Some(server) = &tls.metrics {
        let opened = Store::open(listening(server)).await;
        opened.context("global.tls.metrics")?;
    }
    let mut diallers: Vec<_> = tls
        .remotes
        .iter()
        .map(|(host, group)| (format!("global.tls.remoteClusters.{host}"), group))
        .collect();
    if let Some(group) = &tls.internode {
        diallers.push(("global.tls.internode.client".to_owned(), group));
    }
    if let Some(group) = &tls.authorizer {
        diallers.push(("global.authorization.external.tls".to_owned(), group));
    }
    for (key, group) in diallers {
        Store::open(dialling(group)).await.context(key)?;
    }
    Ok(())
}

pub(crate) fn listening(server: &TlsServer) -> Source {
    Source {
        trust: server.authorities(),
        revoked: server.crl_files.iter().cloned().map(Pem::File).collect(),
        identity: server.identity().map(identity),
        client_auth: match server.require_client_auth {
            true => ClientAuth::Required,
            false => ClientAuth::None,
        },
        ..Default::default()
    }
}

/// Shows the client's own certificate, or the server's, which serves for both in most deployments.
pub(crate) fn dialling(group: &TlsGroup) -> Source {
    let client = &group.client;
    Source {
        trust: client.authorities(),
        revoked: client.crl_files.iter().cloned().map(Pem::File).collect(),
        identity: client
            .identity()
            .or_else(|| group.server.identity())
            .map(identity),
        ..Default::default()
    }
}

fn identity((certificate, key): (Pem, Pem)) -> Identity {
    Identity { certificate, key }
}
