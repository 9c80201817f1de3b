//! TLS that trusts only the configured CAs.
//!
//! sqlx adds configured CAs to the public ones, and accepts neither a TLS configuration nor an open
//! stream. This module therefore does the handshake itself and relays the session to sqlx over a
//! Unix socket. The socket accepts one connection, and only from this process.

use std::{
    hash::{BuildHasher, RandomState},
    io,
    path::PathBuf,
    sync::Arc,
};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpStream, UnixListener, UnixStream},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::options::Pem;

/// The size of the relay's buffer in each direction.
const BUFFER_BYTES: usize = 64 * 1024;

/// The TLS settings of a datastore that has its own CAs. Files are read for each connection.
pub(crate) struct PrivateRoots {
    pub(crate) roots: Pem,
    pub(crate) identity: Option<(Pem, Pem)>,
    pub(crate) checks_name: bool,
}

/// Verifies the chain, and the host name in mode `verify-full`.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    /// The configured certificates. The server may present one of them as its own.
    listed: Vec<CertificateDer<'static>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The listening end of a relay.
pub(crate) struct Listener {
    socket: UnixListener,
    pub(crate) directory: PathBuf,
}

impl PrivateRoots {
    /// Performs the handshake on a stream whose server expects it.
    pub(crate) async fn handshake(
        &self,
        host: &str,
        tcp: TcpStream,
    ) -> sqlx::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(tls_error)?;
        let connector = TlsConnector::from(Arc::new(self.config().await?));
        Ok(connector.connect(name, tcp).await?)
    }

    async fn trusted(&self) -> sqlx::Result<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.roots).await?);
        match roots.is_empty() {
            true => Err(tls_error("the configured CAs contain no valid certificate")),
            false => Ok(roots),
        }
    }

    async fn verifier(&self, algorithms: WebPkiSupportedAlgorithms) -> sqlx::Result<Verifier> {
        Ok(Verifier {
            roots: self.trusted().await?,
            listed: certificates(&self.roots).await?,
            checks_name: self.checks_name,
            algorithms,
        })
    }

    async fn config(&self) -> sqlx::Result<ClientConfig> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let verifier = self.verifier(algorithms).await?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(tls_error)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some((chain, key)) = &self.identity else {
            return Ok(config.with_no_client_auth());
        };
        let key = PrivateKeyDer::from_pem_slice(&read(key).await?)
            .map_err(|_| tls_error("the client key is not a private key in PEM form"))?;
        let chain = certificates(chain).await?;
        config.with_client_auth_cert(chain, key).map_err(tls_error)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_listed = self.listed.iter().any(|listed| listed[..] == leaf[..]);
        let (leaf, algorithms) = (ParsedCertificate::try_from(leaf)?, self.algorithms.all);
        let verified = verify_server_cert_signed_by_trust_anchor(
            &leaf,
            &self.roots,
            intermediates,
            now,
            algorithms,
        );
        match verified {
            // `openssl req -x509` marks a self-signed certificate as a CA. libpq accepts it as the
            // server's own. webpki rejects it with this error, after checking its validity period.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_))) if is_listed => {}
            verified => verified?,
        }
        if self.checks_name {
            verify_server_name(&leaf, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl Listener {
    /// Linux has abstract sockets, which need no writable file system.
    const IS_ABSTRACT: bool = cfg!(target_os = "linux");

    pub(crate) fn bind(file: &str) -> io::Result<Self> {
        let name = format!("meridian-{:016x}", RandomState::new().hash_one(file));
        let directory = if Self::IS_ABSTRACT {
            PathBuf::from(format!("\0{name}"))
        } else {
            let directory = std::env::temp_dir().join(name);
            std::fs::create_dir(&directory)?;
            directory
        };
        let socket = UnixListener::bind(directory.join(file))?;
        Ok(Self { socket, directory })
    }

    /// Runs the driver's `login`, and serves its connection with `relay` in a task.
    pub(crate) async fn serve<C, F>(
        &self,
        login: impl Future<Output = sqlx::Result<C>>,
        relay: impl FnOnce(UnixStream) -> F,
    ) -> sqlx::Result<C>
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let start_relay = async { self.accept().await.map(|local| tokio::spawn(relay(local))) };
        let (conn, relay) = tokio::join!(login, start_relay);
        let relay = relay?;
        match conn {
            // The driver sees only a closed socket. The relay has the cause, such as a TLS alert.
            Err(sqlx::Error::Io(closed)) => match relay.await {
                Ok(Err(cause)) => Err(cause.into()),
                _ => Err(closed.into()),
            },
            conn => conn,
        }
    }

    /// Another process must not get the session, which the client certificate has authenticated.
    async fn accept(&self) -> io::Result<UnixStream> {
        loop {
            let (stream, _) = self.socket.accept().await?;
            if stream.peer_cred()?.pid() == Some(std::process::id().cast_signed()) {
                return Ok(stream);
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if !Self::IS_ABSTRACT {
            // Ignore the error: only an unused socket file is left.
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }
}

/// Copies in both directions, and closes both streams as soon as one ends.
pub(crate) async fn relay(mut local: UnixStream, remote: TlsStream<TcpStream>) -> io::Result<()> {
    let (from_driver, to_driver) = local.split();
    let (from_server, to_server) = tokio::io::split(remote);
    tokio::select! {
        ended = forward(from_driver, to_server) => ended,
        ended = forward(from_server, to_driver) => ended,
    }
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    while let length @ 1.. = from.read(&mut buffer).await? {
        to.write_all(&buffer[..length]).await?;
        to.flush().await?;
    }
    Ok(())
}

async fn read(pem: &Pem) -> sqlx::Result<Vec<u8>> {
    match pem {
        Pem::Text(text) => Ok(text.to_vec()),
        Pem::File(file) => tokio::fs::read(file)
            .await
            .map_err(|error| tls_error(format!("cannot read {}: {error}", file.display()))),
    }
}

async fn certificates(pem: &Pem) -> sqlx::Result<Vec<CertificateDer<'static>>> {
    let text = read(pem).await?;
    let all: Result<_, _> = CertificateDer::pem_slice_iter(&text).collect();
    all.map_err(tls_error)
}

pub(crate) fn tls_error(cause: impl Into<sqlx::error::BoxDynError>) -> sqlx::Error {
    sqlx::Error::Tls(cause.into())
}

#[cfg(test)]
mod tests {
    use certs::issue::{Leaf, issue};

    use super::*;

    #[tokio::test]
    async fn a_configured_ca_replaces_the_public_roots() {
        let folder = tempfile::tempdir().expect("folder");
        let issued = issue(&folder.path().join("certs"), &Leaf::new("database")).expect("issue");
        let roots = PrivateRoots {
            roots: issued.ca.into(),
            identity: None,
            checks_name: false,
        };
        assert_eq!(roots.trusted().await.expect("read").len(), 1);
    }

    #[tokio::test]
    async fn a_self_signed_server_certificate_is_accepted_only_if_listed_and_valid() {
        let folder = tempfile::tempdir().expect("folder");
        let self_signed = |name: &str| {
            let issued = issue(&folder.path().join(name), &Leaf::new("database"));
            Pem::File(issued.expect("issue").ca)
        };
        let (listed, other) = (self_signed("listed"), self_signed("other"));
        let now = UnixTime::now();
        let expired = UnixTime::since_unix_epoch(std::time::Duration::from_secs(
            now.as_secs() + 20 * 365 * 86_400,
        ));
        let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms;
        let name = ServerName::try_from("db.test").expect("name");
        for (case, presented, checks_name, at, expected) in [
            ("listed", &listed, false, now, true),
            ("not listed", &other, false, now, false),
            ("expired", &listed, false, expired, false),
            ("wrong name", &listed, true, now, false),
        ] {
            let roots = PrivateRoots {
                roots: listed.clone(),
                identity: None,
                checks_name,
            };
            let verifier = roots.verifier(algorithms).await.expect("read");
            let chain = certificates(presented).await.expect("read");
            let verified = verifier.verify_server_cert(&chain[0], &[], &name, &[], at);
            assert_eq!(verified.is_ok(), expected, "{case}: {verified:?}");
        }
    }
}
