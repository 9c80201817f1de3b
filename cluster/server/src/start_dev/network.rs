//! The ports of a development server. They accept no connection until its namespaces exist,
//! because an SDK runs its first test as soon as any call succeeds.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use cluster_runtime::{
    SharedNetwork,
    network::{Datagrams, Listening, Network, Socket},
};
use futures::future::BoxFuture;
use tokio::sync::watch;

pub(super) struct DevNetwork {
    inner: SharedNetwork,
    is_accepting: watch::Sender<bool>,
    alias: Arc<OnceLock<Alias>>,
}

/// A second port for the listener at `of`.
struct Alias {
    of: SocketAddr,
    port: Box<dyn Listening>,
}

struct DelayedPort {
    port: Box<dyn Listening>,
    is_accepting: watch::Receiver<bool>,
    alias: Arc<OnceLock<Alias>>,
}

impl DevNetwork {
    pub(super) fn new(inner: SharedNetwork) -> Self {
        Self {
            inner,
            is_accepting: watch::Sender::new(false),
            alias: Arc::default(),
        }
    }

    /// Makes the listener at `of` serve `at` too, and returns the bound address. Call it at most
    /// once, and before [`Self::start_accepting`].
    pub(super) async fn add_alias(&self, of: SocketAddr, at: SocketAddr) -> io::Result<SocketAddr> {
        let port = self.inner.listen(at).await?;
        self.alias.get_or_init(|| Alias { of, port }).port.address()
    }

    pub(super) fn start_accepting(&self) {
        self.is_accepting.send_replace(true);
    }
}

impl Network for DevNetwork {
    fn listen(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listening>>> {
        Box::pin(async move {
            let port = DelayedPort {
                port: self.inner.listen(at).await?,
                is_accepting: self.is_accepting.subscribe(),
                alias: self.alias.clone(),
            };
            Ok(Box::new(port) as Box<dyn Listening>)
        })
    }

    fn connect<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Socket>> {
        self.inner.connect(to)
    }

    fn datagrams(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>> {
        self.inner.datagrams(at)
    }
}

impl Listening for DelayedPort {
    fn address(&self) -> io::Result<SocketAddr> {
        self.port.address()
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Socket, SocketAddr)>> {
        Box::pin(async move {
            // Early clients wait in the kernel's backlog.
            let mut is_accepting = self.is_accepting.clone();
            is_accepting
                .wait_for(|yes| *yes)
                .await
                .map_err(io::Error::other)?;
            let address = self.port.address()?;
            let Some(alias) = self.alias.get().filter(|alias| alias.of == address) else {
                return self.port.accept().await;
            };
            tokio::select! {
                biased;
                accepted = alias.port.accept() => accepted,
                accepted = self.port.accept() => accepted,
            }
        })
    }
}
