//! Verifies servers that other tools set up, such as databases, as libpq and the `temporal` CLI do.
//!
//! Beside what webpki accepts, the server may present a certificate that is itself listed as a CA,
//! or an X.509 v1 certificate that a listed CA signed directly.

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    server::ParsedCertificate,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::{
    provider,
    verifier::{self, Trust, version_one},
};

/// Verifies a server's certificate. The handshake signature is always verified.
#[derive(Debug)]
pub struct ServerVerifier {
    /// `None` accepts every certificate.
    roots: Option<RootCertStore>,
    trust: Trust,
    checks_name: bool,
}

impl ServerVerifier {
    /// Requires a chain to one of `authorities`, and the host name. Invalid CAs are skipped.
    pub fn new(authorities: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        Self {
            roots: Some(roots),
            trust: Trust {
                authorities,
                ..Trust::default()
            },
            checks_name: true,
        }
    }

    /// Accepts every certificate, so the connection is encrypted but not authenticated.
    pub fn accepting_all() -> Self {
        Self {
            roots: None,
            trust: Trust::default(),
            checks_name: false,
        }
    }

    /// Accepts every host name.
    pub fn ignoring_name(mut self) -> Self {
        self.checks_name = false;
        self
    }

    /// Returns the number of valid CAs.
    pub fn authority_count(&self) -> usize {
        self.roots.as_ref().map_or(0, RootCertStore::len)
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots else {
            return Ok(ServerCertVerified::assertion());
        };
        if let Some(parsed) = version_one(certificate) {
            if !self.trust.has_signed(&parsed) {
                (self.trust).listed(certificate, CertificateError::UnknownIssuer.into())?;
            }
            self.trust.check(&parsed, now, |usage| usage.server_auth)?;
            // Version 1 has no alternative names.
            let mut common_names = parsed.subject().iter_common_name();
            let is_named = common_names.any(|own| {
                own.as_str()
                    .is_ok_and(|own| own.eq_ignore_ascii_case(&name.to_str()))
            });
            if self.checks_name && !is_named {
                return Err(CertificateError::NotValidForName.into());
            }
            return Ok(ServerCertVerified::assertion());
        }
        let leaf = ParsedCertificate::try_from(certificate)?;
        let algorithms = provider().signature_verification_algorithms.all;
        if let Err(rejection) =
            verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, algorithms)
        {
            let parsed = self.trust.listed(certificate, rejection)?;
            self.trust.check(&parsed, now, |usage| usage.server_auth)?;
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
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verifier::verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verifier::verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
