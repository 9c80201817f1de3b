//! Compares the revocation lists of a CA, so that an older list cannot undo a revocation.

use std::collections::BTreeSet;

use x509_parser::{
    certificate::X509Certificate,
    num_bigint::BigUint,
    oid_registry::{OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT},
    prelude::FromDer,
    revocation_list::CertificateRevocationList,
};

/// A parsed revocation list. Its signature is not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevocationList {
    der: Vec<u8>,
    scope: Scope,
    number: Option<BigUint>,
    issued_at: i64,
    serials: BTreeSet<Vec<u8>>,
}

/// The certificates that a list is about.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Scope {
    issuer: Vec<u8>,
    /// Two CAs can have one name, and a CA that splits its revocations has several lists.
    extensions: Vec<Vec<u8>>,
}

impl RevocationList {
    /// Returns `None` if the bytes are no revocation list.
    pub fn from_der(der: &[u8]) -> Option<Self> {
        let (_, list) = CertificateRevocationList::from_der(der).ok()?;
        let scoping = list.extensions().iter().filter(|extension| {
            extension.oid == OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER
                || extension.oid == OID_X509_EXT_ISSUER_DISTRIBUTION_POINT
        });
        let revoked = list.iter_revoked_certificates();
        Some(Self {
            der: der.to_vec(),
            scope: Scope {
                issuer: list.issuer().as_raw().to_vec(),
                extensions: scoping.map(|extension| extension.value.to_vec()).collect(),
            },
            number: list.crl_number().cloned(),
            issued_at: list.last_update().timestamp(),
            serials: revoked.map(|entry| entry.raw_serial().to_vec()).collect(),
        })
    }

    /// Returns the list's encoding.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Whether the list revokes no certificate.
    pub fn is_empty(&self) -> bool {
        self.serials.is_empty()
    }

    /// Whether this is a later list of the same CA than `other`. It may omit expired certificates.
    pub fn follows(&self, other: &Self) -> bool {
        let is_later = match (&self.number, &other.number) {
            (Some(own), Some(other)) => other < own,
            _ => other.issued_at < self.issued_at,
        };
        self.scope == other.scope && is_later
    }

    /// Whether this list is missing a revocation of `other` without following it. It is then older,
    /// or from another copy of the CA's folder that has reached the same number.
    pub(crate) fn undoes(&self, other: &Self) -> bool {
        self.scope == other.scope && !self.follows(other) && !other.serials.is_subset(&self.serials)
    }

    pub(crate) fn revokes(&self, certificate: &X509Certificate<'_>) -> bool {
        self.scope.issuer == certificate.issuer().as_raw()
            && self.serials.contains(certificate.raw_serial())
    }
}
