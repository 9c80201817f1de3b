//! The cryptography for TLS: ring, plus verification of P-521 signatures.

use std::sync::{Arc, LazyLock};

use rustls::{
    SignatureScheme,
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring},
};
use rustls_pki_types::SignatureVerificationAlgorithm;

use crate::p521;

static P521: [&dyn SignatureVerificationAlgorithm; 3] =
    [&p521::SHA512, &p521::SHA384, &p521::SHA256];

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but aws-lc takes long to build"
    )]
    let ring = ring::default_provider();
    let known = ring.signature_verification_algorithms;
    // The scheme comes last, so that a peer chooses it only for a P-521 key.
    let scheme = (SignatureScheme::ECDSA_NISTP521_SHA512, &P521[..1]);
    let mapping = known.mapping.iter().map(|&(scheme, algorithms)| {
        // TLS 1.2 does not tie a scheme to a curve. TLS 1.3 uses only the first algorithm.
        let on_p521 = match scheme {
            SignatureScheme::ECDSA_NISTP384_SHA384 => &P521[1..2],
            SignatureScheme::ECDSA_NISTP256_SHA256 => &P521[2..],
            _ => &[],
        };
        (scheme, &*[algorithms, on_p521].concat().leak())
    });
    Arc::new(CryptoProvider {
        signature_verification_algorithms: WebPkiSupportedAlgorithms {
            all: [known.all, &P521].concat().leak(),
            mapping: mapping.chain([scheme]).collect::<Vec<_>>().leak(),
        },
        ..ring
    })
});

/// Returns the provider for TLS configurations.
pub fn provider() -> Arc<CryptoProvider> {
    PROVIDER.clone()
}
