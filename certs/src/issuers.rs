//! Finds which of a listener's CAs has issued a client's certificate.
//!
//! The handshake proves only that one of them has. The issuer's name in a certificate proves
//! nothing, because any trusted CA can sign an intermediate with another CA's name. So the chain is
//! verified again, with each candidate as the only CA.

use std::sync::Arc;

use rustls::{RootCertStore, server::danger::ClientCertVerifier};
use rustls_pki_types::{CertificateDer, UnixTime};

use crate::verifier::{Trust, parse};

/// The CAs that a listener trusted when it accepted a connection. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Issuers(pub(crate) Arc<Trust>);

impl Issuers {
    /// Returns the subjects of all the CAs.
    pub fn subjects(&self) -> Vec<String> {
        let all = self.0.authorities.iter().filter_map(|der| parse(der));
        all.map(|ca| ca.subject().to_string()).collect()
    }

    /// Returns the subjects of the CAs that `chain` is valid under. The client's own certificate
    /// comes first. A cross-signed chain can have several.
    pub fn of(&self, chain: &[CertificateDer<'_>]) -> Vec<String> {
        let shown = Vec::from_iter(chain.iter().filter_map(|der| parse(der)));
        let issuers = self.0.authorities.iter().filter_map(|der| {
            let ca = parse(der)?;
            let is_named = (shown.iter()).any(|it| it.issuer().as_raw() == ca.subject().as_raw());
            let is_candidate = is_named || chain.first() == Some(der);
            (is_candidate && self.verifies_alone(der, chain)).then(|| ca.subject().to_string())
        });
        issuers.collect()
    }

    fn verifies_alone(&self, ca: &CertificateDer<'static>, chain: &[CertificateDer<'_>]) -> bool {
        let mut roots = RootCertStore::empty();
        let (Some((own, intermediates)), Ok(())) = (chain.split_first(), roots.add(ca.clone()))
        else {
            return false;
        };
        let alone = Trust {
            authorities: vec![ca.clone()],
            revoked: self.0.revoked.clone(),
            remembered: self.0.remembered.clone(),
        };
        alone
            .client_verifier(Arc::new(roots))
            .is_ok_and(|verifier| {
                let verified = verifier.verify_client_cert(own, intermediates, UnixTime::now());
                verified.is_ok()
            })
    }
}
