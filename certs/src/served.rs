//! Reads from a handshake which certificates a server uses. That needs no API, so it also works
//! with etcd.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use rustls::{ClientConfig, SignatureScheme, client::ResolvesClientCert, sign::CertifiedKey};
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use x509_parser::{prelude::FromDer, x509::X509Name};

/// What a server has shown in a handshake.
#[derive(Clone, Debug)]
pub struct Served {
    /// Its own certificate.
    pub certificate: CertificateDer<'static>,
    /// The subjects of the CAs whose client certificates it requests.
    pub client_issuers: Vec<String>,
}

/// Records the CAs in the server's request for a client certificate.
#[derive(Debug)]
struct IssuerRecorder {
    inner: Arc<dyn ResolvesClientCert>,
    issuers: OnceLock<Vec<String>>,
}

impl Served {
    /// Performs a handshake with `host` as the given client. The caller limits the time.
    pub async fn read(
        stream: impl AsyncRead + AsyncWrite + Unpin,
        host: &str,
        client: &ClientConfig,
    ) -> io::Result<Self> {
        let recorder = Arc::new(IssuerRecorder {
            inner: client.client_auth_cert_resolver.clone(),
            issuers: OnceLock::new(),
        });
        let mut config = client.clone();
        config.client_auth_cert_resolver = recorder.clone();
        // A resumed session shows no certificates.
        config.resumption = rustls::client::Resumption::disabled();
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?;
        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first).cloned();
        Ok(Self {
            certificate: certificate
                .ok_or_else(|| io::Error::other("the server has no certificate"))?,
            client_issuers: recorder.issuers.get().cloned().unwrap_or_default(),
        })
    }
}

impl ResolvesClientCert for IssuerRecorder {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.issuers.get_or_init(|| {
            let names = issuers
                .iter()
                .filter_map(|der| X509Name::from_der(der).ok());
            names.map(|(_, name)| name.to_string()).collect()
        });
        self.inner.resolve(issuers, schemes)
    }

    fn has_certs(&self) -> bool {
        self.inner.has_certs()
    }
}
