//! The cryptography for TLS: ring, plus verification of P-521 signatures.

use std::sync::{Arc, LazyLock};

use rustls::{
    SignatureScheme,
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring},
};
use rustls_pki_types::SignatureVerificationAlgorithm;

use crate::p521;

/// Certificates can use any of these. Handshakes use the first.
static P521: [&dyn SignatureVerificationAlgorithm; 3] =
    [&p521::SHA512, &p521::SHA384, &p521::SHA256];

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    let ring = ring::default_provider();
    let known = ring.signature_verification_algorithms;
    // The scheme comes last, so that a peer chooses it only for a P-521 key.
    let scheme = (SignatureScheme::ECDSA_NISTP521_SHA512, &P521[..1]);
    Arc::new(CryptoProvider {
        signature_verification_algorithms: WebPkiSupportedAlgorithms {
            all: [known.all, &P521].concat().leak(),
            mapping: [known.mapping, &[scheme]].concat().leak(),
        },
        ..ring
    })
});

/// Returns the provider for TLS configurations.
pub fn provider() -> Arc<CryptoProvider> {
    PROVIDER.clone()
}
