//! Builds the TLS configuration of a connection from certificates in files or variables.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, bail};
use certs::ServerVerifier;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tonic::transport::{ClientTlsConfig, Endpoint, Identity};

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
        let verifier = if self.skip_verification == Some(true) {
            warn("the server's certificate is not verified, because host verification is disabled");
            ServerVerifier::accepting_all()
        } else if let Some(ca) = &self.ca {
            let authorities: Result<_, _> = CertificateDer::pem_slice_iter(&ca.read()?).collect();
            ServerVerifier::new(authorities.context("the CA in --tls-ca-path is not valid PEM")?)
        } else {
            ServerVerifier::new(rustls_native_certs::load_native_certs().certs)
        };
        let endpoint = endpoint.tls_config_with_verifier(config, Arc::new(verifier));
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
