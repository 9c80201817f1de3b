//! The content of the files, parsed and checked: what leaves this module can be handshaken with.

use std::{path::Path, sync::Arc, time::SystemTime};

use rustls::{
    ClientConfig, InconsistentKeys, RootCertStore, ServerConfig,
    client::{Resumption, WebPkiServerVerifier},
    server::NoServerSessionStorage,
    sign::{CertifiedKey, SingleCertAndKey},
};
use rustls_pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, pem::PemObject,
};
use x509_parser::{certificate::X509Certificate, prelude::FromDer};

use crate::{
    CertError,
    expiry::{Expiry, rfc3339, unix_seconds},
    provider,
    source::{ClientAuth, Identity, Pem, Source},
    verifier::{Trust, Verifier, version_one},
};

const REISSUE: &str = "reissue the certificate";

/// The files' bytes as they were read, to tell whether they have changed.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) trust: Vec<Vec<u8>>,
    pub(crate) revoked: Vec<Vec<u8>>,
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
}

/// Checked material.
pub(crate) struct Material {
    roots: Option<Arc<RootCertStore>>,
    identity: Option<Arc<CertifiedKey>>,
    pub(crate) trust: Trust,
    pub(crate) expiries: Vec<Expiry>,
    /// The CAs that are not trusted because they are outside their validity period.
    pub(crate) ignored: Vec<CertError>,
    /// The revocation lists that probably do not have the intended effect.
    pub(crate) warnings: Vec<String>,
    /// When the next CA expires or becomes valid, in seconds since the Unix epoch.
    pub(crate) changes_at: Option<i64>,
}

/// The validity period of a certificate, in seconds since the Unix epoch.
struct Validity {
    not_before: i64,
    expiry: Expiry,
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
        let mut material = Self::with_authorities(source, content, now)?;
        for (file, pem) in source.revoked.iter().zip(&content.revoked) {
            for list in parse_revoked(file.place(), pem)? {
                let problem = material.trust.problem_of_list(&list);
                let place = file.place().display();
                (material.warnings).extend(problem.map(|problem| format!("{place}: {problem}")));
                material.trust.revoked.push(list);
            }
        }
        if let (Some(files), Some((chain, key))) = (&source.identity, &content.identity) {
            let file = files.certificate.place();
            let chain = parse_certificates(file, chain)?;
            for certificate in &chain {
                material
                    .expiries
                    .push(Validity::of(file, certificate)?.check(now)?);
            }
            material.identity = Some(Arc::new(certified_key(files, chain, key)?));
        }
        Ok(material)
    }

    /// Loads the CAs that are valid now. Bundles often keep retired CAs, so an invalid one is an
    /// error only if no valid one remains.
    fn with_authorities(
        source: &Source,
        content: &Content,
        now: SystemTime,
    ) -> Result<Self, CertError> {
        let (mut roots, mut trust) = (RootCertStore::empty(), Trust::default());
        let (mut expiries, mut ignored, mut changes) = (Vec::new(), Vec::new(), Vec::new());
        for (file, pem) in source.trust.iter().zip(&content.trust) {
            let file = file.place();
            for certificate in parse_certificates(file, pem)? {
                let validity = Validity::of(file, &certificate)?;
                changes.extend([validity.not_before, validity.expiry.not_after + 1]);
                match validity.check(now) {
                    Ok(expiry) => {
                        expiries.push(expiry);
                        add_roots(&mut roots, file, vec![certificate.clone()])?;
                        trust.authorities.push(certificate);
                    }
                    Err(invalid) => ignored.push(invalid),
                }
            }
        }
        if roots.is_empty() && !ignored.is_empty() {
            return Err(ignored.remove(0));
        }
        Ok(Self {
            roots: (!roots.is_empty()).then(|| Arc::new(roots)),
            identity: None,
            trust,
            expiries,
            ignored,
            warnings: Vec::new(),
            changes_at: changes
                .into_iter()
                .filter(|at| *at > unix_seconds(now))
                .min(),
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
                let verifier = self.trust.clone().client_verifier(roots.clone());
                let verifier = verifier.map_err(|e| unusable(file, e.into()))?;
                builder.with_client_cert_verifier(Arc::new(verifier))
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
            .with_crls(self.trust.revoked.iter().cloned())
            .allow_unknown_revocation_status()
            .build()
            .map_err(|e| unusable(e.into()))?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|e| unusable(e.into()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier {
                webpki: verifier,
                trust: self.trust.clone(),
            }));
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

/// Pairs the chain with its key. The error names the part that cannot be used.
fn certified_key(
    files: &Identity,
    chain: Vec<CertificateDer<'static>>,
    key: &[u8],
) -> Result<CertifiedKey, CertError> {
    let (file, key_file) = (files.certificate.place(), files.key.place());
    if chain
        .first()
        .is_some_and(|leaf| version_one(leaf).is_some())
    {
        let remedy = "reissue it as X.509 v3, with a subjectAltName extension";
        return Err(CertError::new(file, "is an X.509 v1 certificate", remedy));
    }
    let key = provider()
        .key_provider
        .load_private_key(parse_key(key_file, key)?);
    let key = key.map_err(|e| {
        let remedy = "use an RSA key of 2048 to 4096 bits, or a P-256, P-384 or Ed25519 key";
        CertError::new(key_file, "contains a damaged or unsupported key", remedy).because(e)
    })?;
    let pair = CertifiedKey::new(chain, key);
    match pair.keys_match() {
        Ok(()) | Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => Ok(pair),
        Err(e @ rustls::Error::InconsistentKeys(_)) => {
            let problem = format!(
                "the key does not match the certificate in {}",
                file.display()
            );
            let remedy = "replace the certificate and the key together";
            Err(CertError::new(key_file, problem, remedy).because(e))
        }
        Err(e) => Err(CertError::new(file, "was rejected by the TLS library", REISSUE).because(e)),
    }
}

impl Validity {
    fn of(file: &Path, certificate: &CertificateDer<'_>) -> Result<Self, CertError> {
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(|e| {
            CertError::new(
                file,
                "contains a certificate that cannot be parsed",
                REISSUE,
            )
            .because(e.to_string())
        })?;
        Ok(Self {
            not_before: parsed.validity().not_before.timestamp(),
            expiry: Expiry {
                file: file.to_owned(),
                subject: parsed.subject().to_string(),
                not_after: parsed.validity().not_after.timestamp(),
            },
        })
    }

    fn check(self, now: SystemTime) -> Result<Expiry, CertError> {
        let Expiry {
            file,
            subject,
            not_after,
        } = &self.expiry;
        let now = unix_seconds(now);
        if now > *not_after {
            let problem = format!("expired at {} ({subject})", rfc3339(*not_after));
            return Err(CertError::new(file, problem, REISSUE));
        }
        if now < self.not_before {
            let problem = format!(
                "is not valid before {} ({subject})",
                rfc3339(self.not_before)
            );
            let remedy = "correct this machine's clock, or wait until the certificate is valid";
            return Err(CertError::new(file, problem, remedy));
        }
        Ok(self.expiry)
    }
}
