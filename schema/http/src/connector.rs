//! Opens the client's connections over the environment's network, directly or through a proxy.

use std::{
    io,
    path::PathBuf,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
};

use cluster_runtime::network::{SharedNetwork, Socket};
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::{
    client::{
        legacy::connect::{Connected, Connection},
        proxy::matcher::Intercept,
    },
    rt::TokioIo,
};
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use crate::{
    error::WebError,
    proxy::{self, Proxies},
    tls::Tls,
    url::{address, is_secure},
};

#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) network: SharedNetwork,
    pub(crate) proxies: Arc<Proxies>,
    /// The files from which the first secure connection fills `tls`, if it is empty.
    pub(crate) authorities: Arc<[PathBuf]>,
    pub(crate) tls: Arc<OnceLock<Tls>>,
}

/// A socket with the traits that hyper's pool needs.
pub(crate) struct Stream {
    socket: TokioIo<Socket>,
    /// Whether the peer is a proxy that forwards requests, and so needs their whole URL.
    is_forwarded: bool,
}

impl Connector {
    /// Returns the HTTP proxy that forwards requests to this URL. Other proxies get a tunnel.
    pub(crate) fn forwarding_proxy(&self, uri: &Uri) -> Option<&Intercept> {
        let via = self.proxies.for_http(&address(uri));
        via.filter(|via| !is_secure(uri) && !proxy::is_socks(via))
    }

    /// Connects to `host:port`, through a tunnel if the proxy for HTTPS applies.
    pub(crate) async fn open(&self, to: &str) -> io::Result<Socket> {
        match self.proxies.for_https(to) {
            Some(via) => Box::pin(self.tunnel(via, to)).await,
            None => self.network.connect(to).await,
        }
    }

    async fn connect(self, uri: Uri) -> Result<Stream, WebError> {
        let (to, is_forwarded) = (address(&uri), self.forwarding_proxy(&uri).is_some());
        let socket = match (is_secure(&uri), self.proxies.for_http(&to)) {
            (true, _) => self.secure(&uri, self.open(&to).await?).await?,
            (false, None) => self.network.connect(&to).await?,
            (false, Some(via)) if is_forwarded => {
                let socket = self.connect_proxy(via).await;
                socket.map_err(|cause| proxy::error(via, &cause))?
            }
            (false, Some(via)) => self.tunnel(via, &to).await?,
        };
        Ok(Stream {
            socket: TokioIo::new(socket),
            is_forwarded,
        })
    }

    async fn tunnel(&self, via: &Intercept, to: &str) -> io::Result<Socket> {
        let opened = async { proxy::tunnel(via, self.connect_proxy(via).await?, to).await };
        opened.await.map_err(|cause| proxy::error(via, &cause))
    }

    async fn connect_proxy(&self, via: &Intercept) -> Result<Socket, WebError> {
        let socket = self.network.connect(&address(via.uri())).await?;
        match is_secure(via.uri()) {
            true => self.secure(via.uri(), socket).await,
            false => Ok(socket),
        }
    }

    async fn secure(&self, uri: &Uri, socket: Socket) -> Result<Socket, WebError> {
        let tls = match self.tls.get() {
            Some(known) => known,
            None => {
                let read = Tls::trusting(&self.authorities)?;
                self.tls.get_or_init(|| read)
            }
        };
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(tls.server_name.as_deref().unwrap_or(host).to_owned())?;
        let connector = TlsConnector::from(tls.config.clone());
        Ok(Box::new(connector.connect(name, socket).await?))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = Stream;
    type Error = WebError;
    type Future = Pin<Box<dyn Future<Output = Result<Stream, WebError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), WebError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
