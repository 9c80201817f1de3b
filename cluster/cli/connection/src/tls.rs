//! Builds the TLS configuration of a connection from certificates in files or variables.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, bail};
use rustls::{
    DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

use crate::warn;

/// Limits the handshakes of reconnections, too.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// The TLS options that are set. It has no `Debug`, because it may contain a private key.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct TlsOptions {
    pub ca: Option<Pem>,
    pub cert: Option<Pem>,
    pub key: Option<Pem>,
    pub server_name: Option<String>,
    pub skip_verification: Option<bool>,
}

/// A certificate or key.
#[derive(PartialEq, Eq)]
pub(crate) enum Pem {
    File(String),
    Data(String),
}

/// Accepts any server certificate, as `disable_host_verification` does in the `temporal` CLI.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl TlsOptions {
    /// Enables TLS on the endpoint. A configured CA replaces the system's CAs.
    pub(crate) fn apply(&self, endpoint: Endpoint) -> anyhow::Result<Endpoint> {
        let mut config = ClientTlsConfig::new().timeout(HANDSHAKE_TIMEOUT);
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                config = config.identity(Identity::from_pem(cert.read()?, key.read()?));
            }
            (None, None) => {}
            _ => bail!(
                "--tls-cert-path and --tls-key-path must be given together, as flags, as variables \
                 or in the profile"
            ),
        }
        if let Some(name) = &self.server_name {
            config = config.domain_name(name);
        }
        let endpoint = if self.skip_verification == Some(true) {
            warn("the server's certificate is not verified, because host verification is disabled");
            let algorithms = crypto::ring::default_provider().signature_verification_algorithms;
            endpoint.tls_config_with_verifier(config, Arc::new(AnyCertificate(algorithms)))
        } else if let Some(ca) = &self.ca {
            endpoint.tls_config(config.ca_certificate(Certificate::from_pem(ca.read()?)))
        } else {
            let mut system = RootCertStore::empty();
            system.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            endpoint.tls_config(config.trust_anchors(system.roots))
        };
        endpoint.context(
            "invalid TLS options; check --tls-ca-path, --tls-cert-path, --tls-key-path and \
             --tls-server-name, their variables and the profile",
        )
    }
}

impl Pem {
    /// Returns whichever of two options is set. Each is a name and a value.
    pub(crate) fn choose(
        (path_name, path): (&str, Option<String>),
        (data_name, data): (&str, Option<String>),
    ) -> anyhow::Result<Option<Self>> {
        if path.is_some() && data.is_some() {
            bail!("{path_name} and {data_name} are both set; remove one of them");
        }
        Ok(path.map(Self::File).or(data.map(Self::Data)))
    }

    fn read(&self) -> anyhow::Result<Vec<u8>> {
        match self {
            Self::File(path) => std::fs::read(path).with_context(|| format!("cannot read {path}")),
            Self::Data(data) => Ok(data.clone().into_bytes()),
        }
    }
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
