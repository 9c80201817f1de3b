//! Verifies peers with webpki, and accepts two more kinds of certificate that Temporal accepts:
//!
//! * a certificate that is itself listed as a CA, such as one from `openssl req -x509`;
//! * an X.509 v1 client certificate that a listed CA signed directly.
//!
//! Validity, key usage, revocation and the handshake signature are checked for both kinds.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    server::{
        ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use rustls_pki_types::{
    CertificateDer, CertificateRevocationListDer, ServerName, SignatureVerificationAlgorithm,
    UnixTime,
};
use x509_parser::{
    certificate::X509Certificate,
    extensions::ExtendedKeyUsage,
    prelude::FromDer,
    revocation_list::CertificateRevocationList,
    x509::{SubjectPublicKeyInfo, X509Version},
};

use crate::{RevocationList, provider};

/// The configured CAs and revocation lists.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trust {
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) revoked: Vec<CertificateRevocationListDer<'static>>,
    /// Lists that were loaded before, and that one in `revoked` would undo. They are checked here,
    /// because webpki applies only one list of each CA.
    pub(crate) remembered: Vec<RevocationList>,
}

/// A webpki verifier, and the trust that it was built from.
#[derive(Debug)]
pub(crate) struct Verifier<V: ?Sized> {
    pub(crate) webpki: Arc<V>,
    pub(crate) trust: Trust,
}

#[derive(Debug, thiserror::Error)]
#[error("an X.509 v1 certificate must be signed directly by a listed CA without name constraints")]
struct VersionOneNeedsListedIssuer;

impl Trust {
    /// Says why a further list would not revoke what its user expects. That is no error, because it
    /// may be an intermediate's, which only clients present.
    pub(crate) fn problem_of_list(
        &self,
        list: &CertificateRevocationListDer<'_>,
    ) -> Option<String> {
        let (_, list) = CertificateRevocationList::from_der(list).ok()?;
        let issuer = list.issuer();
        let mut earlier =
            (self.revoked.iter()).filter_map(|der| CertificateRevocationList::from_der(der).ok());
        let mut authorities = self.authorities.iter().filter_map(|ca| parse(ca));
        if earlier.any(|(_, earlier)| earlier.issuer() == issuer) {
            Some(format!(
                "is a second list of {issuer}, and only the first one applies"
            ))
        } else if !authorities.any(|ca| ca.subject() == issuer) {
            Some(format!(
                "is a list of {issuer}, which is not a trusted CA; it revokes nothing unless that is an intermediate"
            ))
        } else {
            None
        }
    }

    /// Builds the verifier of client certificates. `roots` has the same CAs.
    pub(crate) fn client_verifier(
        self,
        roots: Arc<RootCertStore>,
    ) -> Result<Verifier<dyn ClientCertVerifier>, VerifierBuilderError> {
        let webpki = WebPkiClientVerifier::builder_with_provider(roots, provider())
            .with_crls(self.revoked.iter().cloned())
            .allow_unknown_revocation_status()
            .build()?;
        Ok(Verifier {
            webpki,
            trust: self,
        })
    }

    /// Returns the parsed certificate if it is listed as a CA and `rejection` is not a revocation.
    pub(crate) fn listed<'a>(
        &self,
        certificate: &'a CertificateDer<'_>,
        rejection: Error,
    ) -> Result<X509Certificate<'a>, Error> {
        let is_listed = self.authorities.iter().any(|ca| ca[..] == certificate[..]);
        let is_revoked = rejection == CertificateError::Revoked.into();
        let parsed = parse(certificate).filter(|_| is_listed && !is_revoked);
        parsed.ok_or(rejection)
    }

    pub(crate) fn has_signed(&self, certificate: &X509Certificate<'_>) -> bool {
        let algorithms = provider().signature_verification_algorithms.all;
        let mut authorities = self.authorities.iter().filter_map(|ca| parse(ca));
        authorities.any(|ca| {
            ca.subject().as_raw() == certificate.issuer().as_raw()
                && matches!(ca.name_constraints(), Ok(None))
                && is_signed(
                    algorithms,
                    ca.public_key(),
                    certificate.tbs_certificate.as_ref(),
                    &certificate.signature_value.data,
                )
        })
    }

    fn check_remembered(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), CertificateError> {
        for list in &self.remembered {
            let chain = std::iter::once(certificate).chain(intermediates);
            if chain
                .filter_map(|der| parse(der))
                .any(|it| list.revokes(&it))
            {
                return Err(CertificateError::Revoked);
            }
        }
        Ok(())
    }

    /// Checks the validity period, the extended key usage and the revocation lists.
    pub(crate) fn check(
        &self,
        certificate: &X509Certificate<'_>,
        now: UnixTime,
        allows: fn(&ExtendedKeyUsage<'_>) -> bool,
    ) -> Result<(), CertificateError> {
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now < certificate.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if now > certificate.validity().not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        let usage = certificate.extended_key_usage();
        let usage = usage.map_err(|_| CertificateError::BadEncoding)?;
        if usage.is_some_and(|usage| !usage.value.any && !allows(usage.value)) {
            return Err(CertificateError::InvalidPurpose);
        }
        for list in &self.revoked {
            let (_, list) = CertificateRevocationList::from_der(list)
                .map_err(|_| CertificateError::UnknownRevocationStatus)?;
            let mut serials = list.iter_revoked_certificates().map(|entry| entry.serial());
            if list.issuer().as_raw() == certificate.issuer().as_raw()
                && serials.any(|serial| *serial == certificate.serial)
            {
                return Err(CertificateError::Revoked);
            }
        }
        Ok(())
    }
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.check_remembered(certificate, intermediates)?;
        let rejection = match self
            .webpki
            .verify_client_cert(certificate, intermediates, now)
        {
            Ok(verified) => return Ok(verified),
            Err(rejection) => rejection,
        };
        let parsed = match version_one(certificate) {
            Some(parsed) if self.trust.has_signed(&parsed) => parsed,
            Some(_) => {
                let cause = OtherError(Arc::new(VersionOneNeedsListedIssuer));
                self.trust
                    .listed(certificate, CertificateError::Other(cause).into())?
            }
            None => self.trust.listed(certificate, rejection)?,
        };
        self.trust.check(&parsed, now, |usage| usage.client_auth)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

impl ServerCertVerifier for Verifier<WebPkiServerVerifier> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust.check_remembered(certificate, intermediates)?;
        let verified = self
            .webpki
            .verify_server_cert(certificate, intermediates, name, ocsp, now);
        verified.or_else(|rejection| {
            let parsed = self.trust.listed(certificate, rejection)?;
            self.trust.check(&parsed, now, |usage| usage.server_auth)?;
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
            Ok(ServerCertVerified::assertion())
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Verifies the signature of a TLS 1.2 handshake, also for an X.509 v1 certificate.
pub(crate) fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let known = provider().signature_verification_algorithms;
    let Some(parsed) = version_one(certificate) else {
        return rustls::crypto::verify_tls12_signature(message, certificate, signed, &known);
    };
    let is_valid = known.mapping.iter().any(|(scheme, algorithms)| {
        *scheme == signed.scheme
            && is_signed(algorithms, parsed.public_key(), message, signed.signature())
    });
    match is_valid {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Verifies the signature of a TLS 1.3 handshake, also for an X.509 v1 certificate.
pub(crate) fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let known = provider().signature_verification_algorithms;
    let Some(parsed) = version_one(certificate) else {
        return rustls::crypto::verify_tls13_signature(message, certificate, signed, &known);
    };
    let key = parsed.public_key().raw.into();
    rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &known)
}

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Some(certificate),
        _ => None,
    }
}

/// Returns the parsed certificate if it is X.509 v1, which has no extensions.
pub(crate) fn version_one(der: &[u8]) -> Option<X509Certificate<'_>> {
    parse(der)
        .filter(|parsed| parsed.version() == X509Version::V1 && parsed.extensions().is_empty())
}

/// Returns whether one of the algorithms for this type of key verifies the signature.
fn is_signed(
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    key: &SubjectPublicKeyInfo<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let bits = &key.subject_public_key.data;
    let header = &key.raw[..key.raw.len().saturating_sub(bits.len())];
    algorithms.iter().any(|algorithm| {
        let key_type = algorithm.public_key_alg_id();
        header
            .windows(key_type.len())
            .any(|window| window == &key_type[..])
            && algorithm.verify_signature(bits, message, signature).is_ok()
    })
}
