//! Gives rustls the verification of ECDSA signatures on the curve P-521, which ring does not have.

use p521::ecdsa::{Signature, VerifyingKey, signature::hazmat::PrehashVerifier};
use ring::digest;
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

pub(crate) static SHA256: Ecdsa = Ecdsa(&digest::SHA256, alg_id::ECDSA_SHA256);
pub(crate) static SHA384: Ecdsa = Ecdsa(&digest::SHA384, alg_id::ECDSA_SHA384);
pub(crate) static SHA512: Ecdsa = Ecdsa(&digest::SHA512, alg_id::ECDSA_SHA512);

/// ECDSA on P-521 with one hash function.
#[derive(Debug)]
pub(crate) struct Ecdsa(&'static digest::Algorithm, AlgorithmIdentifier);

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| InvalidSignature)?;
        let hash = digest::digest(self.0, message);
        let verified = key.verify_prehash(hash.as_ref(), &signature);
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }
}

#[cfg(test)]
mod tests;
