//! Calls to web servers outside of the cluster, over HTTP/1.1: a connection each.

use std::{
    convert::Infallible,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use cluster_runtime::network::{SharedNetwork, Socket};
use http::{HeaderValue, Request, Response, Uri, header, uri::Scheme};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use tokio_rustls::TlsConnector;

/// The largest answer that is read: more than a payload may have.
pub(crate) const BYTES_MAX: usize = 4 << 20;

/// There was no answer.
pub type WebError = Box<dyn std::error::Error + Send + Sync>;

/// Whether there was one, but too large to be read.
pub fn is_too_large(error: &WebError) -> bool {
    error.is::<LengthLimitError>()
}

/// Calls web servers. Cheap to clone; clones know the trusted certificates that the first call read.
#[derive(Clone, Debug)]
pub struct WebClient {
    network: SharedNetwork,
    trust: Arc<[PathBuf]>,
    tls: Arc<OnceLock<Arc<rustls::ClientConfig>>>,
}

impl WebClient {
    /// Over this network, to servers whose certificates come from a CA that this machine trusts.
    pub fn new(network: SharedNetwork) -> Self {
        Self {
            network,
            trust: Arc::default(),
            tls: Arc::default(),
        }
    }

    /// To servers whose certificates come from a CA in these files, if there are any.
    #[must_use]
    pub fn trusting(self, files: &[PathBuf]) -> Self {
        Self {
            trust: files.into(),
            tls: Arc::default(),
            ..self
        }
    }

    /// Sends a request to the `http` or `https` address that it names, and reads the whole answer, whatever its status.
    /// Cancelled when the future is dropped.
    pub async fn call(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, WebError> {
        let socket = self.connect(request.uri()).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        let uri = std::mem::take(request.uri_mut());
        let host = uri.authority().map_or("", |authority| authority.as_str());
        let host = HeaderValue::try_from(host.rsplit('@').next().unwrap_or_default())?;
        request.headers_mut().insert(header::HOST, host);
        if let Some(path) = uri.path_and_query() {
            *request.uri_mut() = path.as_str().parse()?;
        }
        let answer = async {
            let (head, body) = sender
                .send_request(request.map(Full::new))
                .await?
                .into_parts();
            let body = Limited::new(body, BYTES_MAX).collect().await?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        // The connection has to be driven, and may end before the answer was read to its end.
        let driven = async {
            let _ = connection.await;
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            biased;
            answer = answer => answer,
            never = driven => match never {},
        }
    }

    async fn connect(&self, uri: &Uri) -> Result<Socket, WebError> {
        let is_secure = uri.scheme() == Some(&Scheme::HTTPS);
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let socket = self.network.connect(&format!("{host}:{port}")).await?;
        if !is_secure {
            return Ok(socket);
        }
        let name = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(name.to_owned())?;
        let connector = TlsConnector::from(self.tls()?);
        Ok(Box::new(connector.connect(name, socket).await?))
    }

    fn tls(&self) -> Result<Arc<rustls::ClientConfig>, WebError> {
        if let Some(known) = self.tls.get() {
            return Ok(known.clone());
        }
        let mut trusted = rustls::RootCertStore::empty();
        if self.trust.is_empty() {
            trusted.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        for file in self.trust.iter() {
            for certificate in CertificateDer::pem_file_iter(file)? {
                trusted.add(certificate?)?;
            }
        }
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(trusted)
            .with_no_client_auth();
        Ok(self.tls.get_or_init(|| Arc::new(config)).clone())
    }
}
