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

use certs::ServerVerifier;
use cluster_runtime::network::{Duplex, Socket};
use rustls::{
    ClientConfig, InconsistentKeys,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{UnixListener, UnixStream},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::options::Pem;

/// The size of the relay's buffer in each direction.
const BUFFER_BYTES: usize = 64 * 1024;

/// The TLS settings of a datastore whose handshake sqlx cannot do. Files are read for each connection.
pub(crate) struct PrivateRoots {
    /// `None` accepts every certificate.
    pub(crate) roots: Option<Pem>,
    pub(crate) identity: Option<(Pem, Pem)>,
    pub(crate) checks_name: bool,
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
        tcp: Socket,
    ) -> sqlx::Result<TlsStream<Socket>> {
        let name = ServerName::try_from(host.to_owned()).map_err(tls_error)?;
        let connector = TlsConnector::from(Arc::new(self.config().await?));
        Ok(connector.connect(name, tcp).await?)
    }

    async fn verifier(&self) -> sqlx::Result<ServerVerifier> {
        let verifier = ServerVerifier::new(match &self.roots {
            None => return Ok(ServerVerifier::accepting_all()),
            Some(roots) if roots.is_system() => {
                let loaded = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs);
                loaded.await.map_err(tls_error)?.certs
            }
            Some(roots) => certificates(roots).await?,
        });
        if verifier.authority_count() == 0 {
            return Err(tls_error("the configured CAs contain no valid certificate"));
        }
        // Anybody can get a certificate from a public CA, so only the name identifies the server.
        match self.checks_name || self.uses_system_roots() {
            true => Ok(verifier),
            false => Ok(verifier.ignoring_name()),
        }
    }

    pub(crate) fn uses_system_roots(&self) -> bool {
        self.roots.as_ref().is_some_and(Pem::is_system)
    }

    async fn config(&self) -> sqlx::Result<ClientConfig> {
        let config = ClientConfig::builder_with_provider(certs::provider())
            .with_safe_default_protocol_versions()
            .map_err(tls_error)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.verifier().await?));
        let Some((chain, key)) = &self.identity else {
            return Ok(config.with_no_client_auth());
        };
        let key = PrivateKeyDer::from_pem_slice(&read(key).await?)
            .map_err(|_| tls_error("the client key is not a private key in PEM form"))?;
        let key = certs::provider().key_provider.load_private_key(key);
        let identity = CertifiedKey::new(certificates(chain).await?, key.map_err(tls_error)?);
        // Other errors come from certificates that rustls cannot parse, such as X.509 v1.
        if let Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) =
            identity.keys_match()
        {
            return Err(tls_error(
                "the client key does not match the client certificate",
            ));
        }
        Ok(config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))))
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
pub(crate) async fn relay(mut local: UnixStream, remote: impl Duplex) -> io::Result<()> {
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
    use rustls::{client::danger::ServerCertVerifier, pki_types::UnixTime};

    use super::*;

    #[tokio::test]
    async fn a_configured_ca_replaces_the_public_roots() {
        let folder = tempfile::tempdir().expect("folder");
        let issued = issue(&folder.path().join("certs"), &Leaf::new("database")).expect("issue");
        let roots = PrivateRoots {
            roots: Some(issued.ca.into()),
            identity: None,
            checks_name: false,
        };
        assert_eq!(roots.verifier().await.expect("read").authority_count(), 1);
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
        let name = ServerName::try_from("db.test").expect("name");
        for (case, presented, checks_name, at, expected) in [
            ("listed", &listed, false, now, true),
            ("not listed", &other, false, now, false),
            ("expired", &listed, false, expired, false),
            ("wrong name", &listed, true, now, false),
        ] {
            let roots = PrivateRoots {
                roots: Some(listed.clone()),
                identity: None,
                checks_name,
            };
            let verifier = roots.verifier().await.expect("read");
            let chain = certificates(presented).await.expect("read");
            let verified = verifier.verify_server_cert(&chain[0], &[], &name, &[], at);
            assert_eq!(verified.is_ok(), expected, "{case}: {verified:?}");
        }
    }
}
