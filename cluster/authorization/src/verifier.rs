//! Signatures of tokens, checked by ring: it is below TLS anyway, and the checks that come with the token library bring a second
//! library of their own.

use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind,
    crypto::{CryptoProvider, JwtVerifier, KeyUtils},
    errors::{Error, ErrorKind},
    signature::Error as SignatureError,
};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RSA_PSS_2048_8192_SHA256,
    RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaParameters, RsaPublicKeyComponents,
    UnparsedPublicKey, VerificationAlgorithm,
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(unsupported()),
    verifier_factory: |algorithm, key| match Verifier::new(*algorithm, key) {
        Some(verifier) => Ok(Box::new(verifier)),
        None => Err(unsupported()),
    },
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes the token library check signatures this way, in the whole process.
pub(crate) fn install() {
    // It is installed already when another node runs in this process.
    let _ = PROVIDER.install_default();
}

fn unsupported() -> Error {
    ErrorKind::InvalidAlgorithm.into()
}

/// Some providers encode RSA numbers with a sign octet, which ring rejects.
fn without_leading_zeros(number: &[u8]) -> Vec<u8> {
    number
        .iter()
        .copied()
        .skip_while(|octet| *octet == 0)
        .collect()
}

struct Verifier {
    algorithm: Algorithm,
    key: Key,
}

enum Key {
    Rsa(&'static RsaParameters, RsaPublicKeyComponents<Vec<u8>>),
    Curve(UnparsedPublicKey<Vec<u8>>),
}

impl Verifier {
    /// `None` for keys and algorithms that do not go together, and for those with a shared secret.
    fn new(algorithm: Algorithm, key: &DecodingKey) -> Option<Self> {
        if algorithm.family() != key.family() || key.family() == AlgorithmFamily::Hmac {
            return None;
        }
        let curve = |by: &'static dyn VerificationAlgorithm| {
            let point = key.try_get_as_bytes().ok()?;
            Some(Key::Curve(UnparsedPublicKey::new(by, point.to_vec())))
        };
        let rsa = |by: &'static RsaParameters| match key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                let components = RsaPublicKeyComponents {
                    n: without_leading_zeros(n),
                    e: without_leading_zeros(e),
                };
                Some(Key::Rsa(by, components))
            }
            DecodingKeyKind::SecretOrDer(_) => None,
        };
        let key = match algorithm {
            Algorithm::RS256 => rsa(&RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => curve(&ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => curve(&ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => curve(&ED25519),
            _ => None,
        };
        Some(Self {
            algorithm,
            key: key?,
        })
    }
}

impl jsonwebtoken::signature::Verifier<Vec<u8>> for Verifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), SignatureError> {
        let verified = match &self.key {
            Key::Rsa(by, key) => key.verify(by, message, signature),
            Key::Curve(key) => key.verify(message, signature),
        };
        verified.map_err(|_| SignatureError::new())
    }
}

impl JwtVerifier for Verifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}
