//! The current TLS configurations, for code that accepts or opens connections. Read them at every new
//! connection: a configuration is replaced as a whole when files change, its trust included, while
//! connections made with the old one go on.

use std::{collections::BTreeMap, fmt, sync::Arc};

use arc_swap::ArcSwapOption;
use rustls::{ClientConfig, ServerConfig};

use crate::Issuers;

/// The TLS configuration of listeners. Clones see the same changes.
#[derive(Clone, Default)]
pub struct ServerTls {
    own: Arc<ArcSwapOption<(Arc<ServerConfig>, Issuers)>>,
    hosts: Arc<BTreeMap<String, ServerTls>>,
}

/// The TLS configuration of clients. Clones see the same changes.
#[derive(Clone, Default)]
pub struct ClientTls(Arc<ArcSwapOption<ClientConfig>>);

impl ServerTls {
    /// The configuration of the moment; `None` before there was a valid one, and then no connection may
    /// be accepted.
    pub fn config(&self) -> Option<Arc<ServerConfig>> {
        self.config_for(None).map(|(config, _)| config)
    }

    /// The same for a client that asks for this host, with the CAs that the configuration trusts.
    pub fn config_for(&self, host: Option<&str>) -> Option<(Arc<ServerConfig>, Issuers)> {
        let other = host.and_then(|host| self.hosts.get(&host.to_ascii_lowercase()));
        other.unwrap_or(self).own.load().as_deref().cloned()
    }

    /// Has others serve those who ask for these hosts.
    #[must_use]
    pub fn with_hosts(self, hosts: impl IntoIterator<Item = (String, Self)>) -> Self {
        let hosts = hosts
            .into_iter()
            .map(|(host, tls)| (host.to_ascii_lowercase(), tls));
        Self {
            hosts: Arc::new(hosts.collect()),
            ..self
        }
    }

    pub(crate) fn publish(&self, config: ServerConfig, issuers: Issuers) {
        self.own.store(Some(Arc::new((Arc::new(config), issuers))));
    }
}

impl ClientTls {
    /// Whom the client certificate of the moment names; `None` without one.
    pub fn holder(&self) -> Option<crate::Peer> {
        let shown = self.config()?.client_auth_cert_resolver.resolve(&[], &[])?;
        crate::Peer::of(shown.cert.first()?).ok()
    }

    /// The configuration of the moment; `None` before there was a valid one, and then no connection may
    /// be opened.
    pub fn config(&self) -> Option<Arc<ClientConfig>> {
        self.0.load_full()
    }

    pub(crate) fn publish(&self, config: ClientConfig) {
        self.0.store(Some(Arc::new(config)));
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerTls(ready: {})", self.own.load().is_some())
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClientTls(ready: {})", self.0.load().is_some())
    }
}
