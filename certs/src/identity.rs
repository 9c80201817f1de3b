//! The content of the files, parsed and checked: what leaves this module can be handshaken with.

use std::{path::Path, sync::Arc, time::SystemTime};

use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::{Resumption, WebPkiServerVerifier},
    crypto::{CryptoProvider, ring},
    server::{NoServerSessionStorage, WebPkiClientVerifier},
    sign::{CertifiedKey, SingleCertAndKey},
};
use rustls_pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, pem::PemObject,
};
use x509_parser::{certificate::X509Certificate, prelude::FromDer};

use crate::{
    CertError,
    expiry::{Expiry, rfc3339, unix_seconds},
    source::{ClientAuth, Pem, Source},
};

const REISSUE: &str = "reissue the certificate";

/// The files' bytes as they were read, to tell whether they have changed.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) trust: Vec<Vec<u8>>,
    pub(crate) revoked: Vec<Vec<u8>>,
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
}

/// Checked material.
pub(crate) struct Material {
    roots: Option<Arc<RootCertStore>>,
    identity: Option<Arc<CertifiedKey>>,
    revoked: Vec<CertificateRevocationListDer<'static>>,
    pub(crate) expiries: Vec<Expiry>,
}

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

impl Content {
    pub(crate) async fn read(source: &Source) -> Result<Self, CertError> {
        let read = async |pem: &Pem| match pem {
            Pem::File(file) => tokio::fs::read(file)
                .await
                .map_err(|e| CertError::read(file, e)),
            Pem::Given { text, .. } => Ok(text.to_vec()),
        };
        let mut content = Self::default();
        for file in &source.trust {
            content.trust.push(read(file).await?);
        }
        for file in &source.revoked {
            content.revoked.push(read(file).await?);
        }
        if let Some(files) = &source.identity {
            content.identity = Some((read(&files.certificate).await?, read(&files.key).await?));
        }
        Ok(content)
    }
}

impl Material {
    /// Checks the content. `now` decides what has expired.
    pub(crate) fn check(
        source: &Source,
        content: &Content,
        now: SystemTime,
    ) -> Result<Self, CertError> {
        let mut expiries = Vec::new();
        let mut roots = RootCertStore::empty();
        for (file, pem) in source.trust.iter().zip(&content.trust) {
            let file = file.place();
            let certificates = parse_certificates(file, pem)?;
            for certificate in &certificates {
                expiries.push(check_validity(file, certificate, now)?);
            }
            add_roots(&mut roots, file, certificates)?;
        }
        let roots = (!roots.is_empty()).then(|| Arc::new(roots));
        let mut revoked = Vec::new();
        for (file, pem) in source.revoked.iter().zip(&content.revoked) {
            revoked.extend(parse_revoked(file.place(), pem)?);
        }
        let mut identity = None;
        if let (Some(files), Some((chain, key))) = (&source.identity, &content.identity) {
            let (file, key_file) = (files.certificate.place(), files.key.place());
            let chain = parse_certificates(file, chain)?;
            for certificate in &chain {
                expiries.push(check_validity(file, certificate, now)?);
            }
            let key = parse_key(key_file, key)?;
            let pair = CertifiedKey::from_der(chain, key, &provider()).map_err(|e| {
                let problem = format!(
                    "the key does not match the certificate in {}",
                    file.display()
                );
                CertError::new(
                    key_file,
                    problem,
                    "replace the certificate and the key together",
                )
                .because(e)
            })?;
            identity = Some(Arc::new(pair));
        }
        Ok(Self {
            roots,
            identity,
            revoked,
            expiries,
        })
    }

    /// The TLS configuration of listeners; `None` without an identity.
    pub(crate) fn server(&self, source: &Source) -> Result<Option<ServerConfig>, CertError> {
        let (Some(identity), Some(files)) = (&self.identity, &source.identity) else {
            return Ok(None);
        };
        let unusable = |file: &Pem, e: Box<dyn std::error::Error + Send + Sync>| {
            CertError::new(file.place(), "was rejected by the TLS library", REISSUE).because(e)
        };
        let builder = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|e| unusable(&files.certificate, e.into()))?;
        let builder = match (source.client_auth, &self.roots, source.trust.first()) {
            (ClientAuth::None, ..) => builder.with_no_client_auth(),
            (ClientAuth::Required, Some(roots), Some(file)) => {
                let verifier =
                    WebPkiClientVerifier::builder_with_provider(roots.clone(), provider())
                        .with_crls(self.revoked.iter().cloned())
                        .allow_unknown_revocation_status()
                        .build()
                        .map_err(|e| unusable(file, e.into()))?;
                builder.with_client_cert_verifier(verifier)
            }
            (ClientAuth::Required, ..) => {
                let problem = "client certificates are required, but no client CA is configured";
                return Err(CertError::new(
                    files.certificate.place(),
                    problem,
                    "configure a file of trusted CAs",
                ));
            }
        };
        let resolver = Arc::new(SingleCertAndKey::from((**identity).clone()));
        let mut config = builder.with_cert_resolver(resolver);
        config.alpn_protocols = source.protocols.alpn();
        // A resumed session would skip the look at the client's certificate, which may have expired or
        // lost its authority since. Connections live long, so resuming saves next to nothing.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Some(config))
    }

    /// The settings a client connects with; `None` without an authority to trust.
    pub(crate) fn client(&self, source: &Source) -> Result<Option<ClientConfig>, CertError> {
        let (Some(roots), Some(file)) = (&self.roots, source.trust.first()) else {
            return Ok(None);
        };
        let unusable = |e: Box<dyn std::error::Error + Send + Sync>| {
            CertError::new(file.place(), "was rejected by the TLS library", REISSUE).because(e)
        };
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider())
            .with_crls(self.revoked.iter().cloned())
            .allow_unknown_revocation_status()
            .build()
            .map_err(|e| unusable(e.into()))?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|e| unusable(e.into()))?
            .with_webpki_verifier(verifier);
        let mut config = match &self.identity {
            Some(identity) => {
                let resolver = SingleCertAndKey::from((**identity).clone());
                builder.with_client_cert_resolver(Arc::new(resolver))
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = source.protocols.alpn();
        config.resumption = Resumption::disabled();
        Ok(Some(config))
    }
}

pub(crate) fn parse_certificates(
    file: &Path,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, CertError> {
    let remedy =
        "the file must contain certificates between BEGIN CERTIFICATE and END CERTIFICATE lines";
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|e| CertError::new(file, "is not PEM", remedy).because(e))?;
    if certificates.is_empty() {
        return Err(CertError::new(file, "contains no certificate", remedy));
    }
    Ok(certificates)
}

pub(crate) fn parse_revoked(
    file: &Path,
    pem: &[u8],
) -> Result<Vec<CertificateRevocationListDer<'static>>, CertError> {
    let remedy =
        "the file must contain revocation lists between BEGIN X509 CRL and END X509 CRL lines";
    let lists: Vec<_> = CertificateRevocationListDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|e| CertError::new(file, "is not PEM", remedy).because(e))?;
    match lists.is_empty() {
        true => Err(CertError::new(file, "contains no revocation list", remedy)),
        false => Ok(lists),
    }
}

pub(crate) fn parse_key(file: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, CertError> {
    let remedy = "the file must contain a private key without a passphrase, between BEGIN and END PRIVATE KEY lines";
    PrivateKeyDer::from_pem_slice(pem)
        .map_err(|e| CertError::new(file, "contains no private key", remedy).because(e))
}

pub(crate) fn add_roots(
    roots: &mut RootCertStore,
    file: &Path,
    certificates: Vec<CertificateDer<'static>>,
) -> Result<(), CertError> {
    for certificate in certificates {
        roots.add(certificate).map_err(|e| {
            CertError::new(
                file,
                "contains a certificate that cannot be used as a CA",
                REISSUE,
            )
            .because(e)
        })?;
    }
    Ok(())
}

fn check_validity(
    file: &Path,
    certificate: &CertificateDer<'_>,
    now: SystemTime,
) -> Result<Expiry, CertError> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|e| {
        CertError::new(
            file,
            "contains a certificate that cannot be parsed",
            REISSUE,
        )
        .because(e.to_string())
    })?;
    let validity = parsed.validity();
    let now = unix_seconds(now);
    if now > validity.not_after.timestamp() {
        return Err(CertError::new(
            file,
            format!("expired at {}", rfc3339(validity.not_after.timestamp())),
            REISSUE,
        ));
    }
    if now < validity.not_before.timestamp() {
        let problem = format!(
            "is not valid before {}",
            rfc3339(validity.not_before.timestamp())
        );
        return Err(CertError::new(
            file,
            problem,
            "correct this machine's clock, or wait until the certificate is valid",
        ));
    }
    Ok(Expiry {
        file: file.to_owned(),
        subject: parsed.subject().to_string(),
        not_after: validity.not_after.timestamp(),
    })
}
