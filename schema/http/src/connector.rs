//! Opens the client's connections over the environment's network.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use cluster_runtime::network::{SharedNetwork, Socket};
use http::{Uri, uri::Scheme};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::{
    client::legacy::connect::{Connected, Connection},
    rt::TokioIo,
};
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use crate::tls::Tls;

#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) network: SharedNetwork,
    pub(crate) tls: Tls,
}

/// A socket with the traits that hyper's pool needs.
pub(crate) struct Stream(TokioIo<Socket>);

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Stream> {
        let is_secure = uri.scheme() == Some(&Scheme::HTTPS);
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let mut socket = self.network.connect(&format!("{host}:{port}")).await?;
        if is_secure {
            let name = self
                .tls
                .server_name
                .unwrap_or_else(|| host.trim_matches(['[', ']']).to_owned());
            let name = ServerName::try_from(name).map_err(io::Error::other)?;
            socket = Box::new(
                TlsConnector::from(self.tls.config)
                    .connect(name, socket)
                    .await?,
            );
        }
        Ok(Stream(TokioIo::new(socket)))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = Stream;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
