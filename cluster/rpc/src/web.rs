//! Calls to web servers outside of the cluster, over HTTP/1.1: a connection each.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use cluster_runtime::network::{SharedNetwork, Socket};
use http::{HeaderValue, Request, Response, Uri, header, uri::Scheme};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::{client::proxy::matcher::Intercept, rt::TokioIo};
use percent_encoding::percent_decode_str;
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use tokio_rustls::TlsConnector;

use crate::proxy::{self, Proxies};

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
    proxies: Arc<Proxies>,
    trust: Arc<[PathBuf]>,
    tls: Arc<OnceLock<Arc<rustls::ClientConfig>>>,
}

impl WebClient {
    /// Over this network, to servers whose certificates come from a CA that this machine trusts.
    pub fn new(network: SharedNetwork) -> Self {
        Self {
            network,
            proxies: Arc::default(),
            trust: Arc::default(),
            tls: Arc::default(),
        }
    }

    /// Connects through these proxies.
    #[must_use]
    pub fn with_proxies(self, proxies: Proxies) -> Self {
        let proxies = Arc::new(proxies);
        Self { proxies, ..self }
    }

    /// Returns the network, for connections that never use a proxy.
    pub fn network(&self) -> &SharedNetwork {
        &self.network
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
    ///
    /// A user and password in the address are sent as Basic authorization, unless the request
    /// already has an `authorization` header.
    pub async fn call(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, WebError> {
        let uri = std::mem::take(request.uri_mut());
        let (credentials, host) = split_authority(&uri);
        let headers = request.headers_mut();
        headers.insert(header::HOST, HeaderValue::try_from(host)?);
        if let Some(credentials) = credentials {
            headers
                .entry(header::AUTHORIZATION)
                .or_insert(basic_authorization(credentials)?);
        }
        let to = address(&uri);
        let mut target = path_and_query(&uri);
        let socket = match (is_secure(&uri), self.proxies.for_http(&to)) {
            (true, _) => self.secure(&uri, self.open(&to).await?).await?,
            (false, None) => self.network.connect(&to).await?,
            (false, Some(via)) if proxy::is_socks(via) => self.tunnel(via, &to).await?,
            // An HTTP proxy forwards a plaintext request itself, and needs the whole URL.
            (false, Some(via)) => {
                let credentials = via.basic_auth().cloned();
                headers.extend(credentials.map(|value| (header::PROXY_AUTHORIZATION, value)));
                target = without_credentials(&uri);
                self.connect_proxy(via)
                    .await
                    .map_err(|cause| proxy::error(via, &cause))?
            }
        };
        *request.uri_mut() = target.parse()?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        let answer = async {
            let (head, body) = sender
                .send_request(request.map(Full::new))
                .await?
                .into_parts();
            let body = Limited::new(body, BYTES_MAX).collect().await?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        proxy::drive(connection, answer).await
    }

    /// Connects to `host:port`, through a tunnel if the proxy for HTTPS applies.
    pub(crate) async fn open(&self, to: &str) -> io::Result<Socket> {
        match self.proxies.for_https(to) {
            Some(via) => Box::pin(self.tunnel(via, to)).await,
            None => self.network.connect(to).await,
        }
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
        let name = uri.host().unwrap_or_default().trim_matches(['[', ']']);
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
        let config = rustls::ClientConfig::builder_with_provider(certs::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(trusted)
            .with_no_client_auth();
        Ok(self.tls.get_or_init(|| Arc::new(config)).clone())
    }
}

/// Returns the URL without its user and password, for logs and errors.
pub fn without_credentials(uri: &Uri) -> String {
    let (scheme, (_, host)) = (uri.scheme_str().unwrap_or("http"), split_authority(uri));
    format!("{scheme}://{host}{}", path_and_query(uri))
}

fn is_secure(uri: &Uri) -> bool {
    uri.scheme() == Some(&Scheme::HTTPS)
}

/// Returns `host:port`, with the scheme's default port if the URL has none.
fn address(uri: &Uri) -> String {
    let default = match uri.scheme_str() {
        Some("https") => 443,
        Some("socks5" | "socks5h") => 1080,
        _ => 80,
    };
    format!(
        "{}:{}",
        uri.host().unwrap_or_default(),
        uri.port_u16().unwrap_or(default)
    )
}

fn path_and_query(uri: &Uri) -> String {
    match uri.query() {
        Some(query) => format!("{}?{query}", uri.path()),
        None => uri.path().to_owned(),
    }
}

/// Splits `user:password@host:port` at the `@`.
fn split_authority(uri: &Uri) -> (Option<&str>, &str) {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    match authority.rsplit_once('@') {
        Some((credentials, host)) => (Some(credentials), host),
        None => (None, authority),
    }
}

fn basic_authorization(credentials: &str) -> Result<HeaderValue, WebError> {
    let mut decoded: Vec<u8> = percent_decode_str(credentials).collect();
    if !credentials.contains(':') {
        decoded.push(b':');
    }
    let mut value = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(decoded)))?;
    value.set_sensitive(true);
    Ok(value)
}
