//! TLS for `https` URLs. The server's chain and name are always verified.

use std::{path::PathBuf, sync::Arc};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};

use crate::error::WebError;

/// Certificates and keys in PEM form.
#[derive(Default)]
pub struct TlsOptions {
    /// The trusted CAs, instead of the system's.
    pub authorities: Option<Vec<u8>>,
    /// The client's certificate chain and key.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
    /// The name that the server's certificate must have, instead of the URL's host.
    pub server_name: Option<String>,
}

/// Checked [`TlsOptions`].
#[derive(Clone, Debug)]
pub struct Tls {
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) server_name: Option<String>,
}

impl Tls {
    /// Trusts the CAs in the files, or the system's if there are no files.
    pub(crate) fn trusting(files: &[PathBuf]) -> Result<Self, WebError> {
        let read = |file: &PathBuf| {
            std::fs::read(file).map_err(|error| format!("{}: {error}", file.display()))
        };
        let contents = files.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        Self::new(TlsOptions {
            authorities: (!files.is_empty()).then(|| contents.join(&b'\n')),
            ..TlsOptions::default()
        })
    }

    /// Parses the certificates, or reads the system's CAs.
    pub fn new(options: TlsOptions) -> Result<Self, WebError> {
        let certificates = |pem| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &options.authorities {
            Some(pem) => certificates(pem)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        if options.authorities.is_some() && roots.is_empty() {
            return Err("the configured CAs contain no valid certificate".into());
        }
        let builder = ClientConfig::builder_with_provider(certs::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let config = match &options.identity {
            Some((chain, key)) => builder
                .with_client_auth_cert(certificates(chain)?, PrivateKeyDer::from_pem_slice(key)?)?,
            None => builder.with_no_client_auth(),
        };
        Ok(Self {
            config: Arc::new(config),
            server_name: options.server_name,
        })
    }
}
