//! Verifies ECDSA signatures on the curve P-521 (FIPS 186-5, section 6.4.2), which ring lacks.
//!
//! Verification uses only public values, so it need not run in constant time. Do not use this
//! arithmetic for signing.

use std::sync::LazyLock;

use num_bigint::{BigInt, Sign};
use ring::digest;
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use x509_parser::{prelude::FromDer, signature_value::EcdsaSigValue};

pub(crate) static SHA256: Ecdsa = Ecdsa(&digest::SHA256, alg_id::ECDSA_SHA256);
pub(crate) static SHA384: Ecdsa = Ecdsa(&digest::SHA384, alg_id::ECDSA_SHA384);
pub(crate) static SHA512: Ecdsa = Ecdsa(&digest::SHA512, alg_id::ECDSA_SHA512);

const COORDINATE_BYTES: usize = 66;

static CURVE: LazyLock<Curve> = LazyLock::new(|| {
    let hex =
        |text: &str| BigInt::parse_bytes(text.as_bytes(), 16).expect("a hexadecimal constant");
    Curve {
        prime: (BigInt::from(1) << 521) - 1,
        b: hex(
            "51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e1\
                56193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00",
        ),
        order: hex(
            "01fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa\
                    51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409",
        ),
        generator: Point {
            x: hex(
                "00c6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dba\
                    a14b5e77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66",
            ),
            y: hex(
                "011839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e662c\
                    97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650",
            ),
            z: 1.into(),
        },
    }
});

/// ECDSA on P-521 with one hash function.
#[derive(Debug)]
pub(crate) struct Ecdsa(&'static digest::Algorithm, AlgorithmIdentifier);

/// The curve y² = x³ - 3x + b.
struct Curve {
    prime: BigInt,
    b: BigInt,
    order: BigInt,
    generator: Point,
}

/// The point (x/z, y/z), or the point at infinity if z is 0. Coordinates may be negative.
struct Point {
    x: BigInt,
    y: BigInt,
    z: BigInt,
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let Ok(([], signature)) = EcdsaSigValue::from_der(signature) else {
            return Err(InvalidSignature);
        };
        let [r, s] = [signature.r, signature.s].map(|n| BigInt::from_signed_bytes_be(n.as_ref()));
        // Every supported hash is shorter than the order, so none is truncated.
        let hash = BigInt::from_bytes_be(Sign::Plus, digest::digest(self.0, message).as_ref());
        let key = CURVE.decode(public_key).ok_or(InvalidSignature)?;
        CURVE.verify(&key, &hash, &r, &s).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }
}

impl Curve {
    /// Decodes an uncompressed point. Returns `None` unless it is on the curve.
    fn decode(&self, bytes: &[u8]) -> Option<Point> {
        let (x, y) = bytes
            .strip_prefix(&[4])?
            .split_at_checked(COORDINATE_BYTES)?;
        if y.len() != COORDINATE_BYTES {
            return None;
        }
        let [x, y] = [x, y].map(|bytes| BigInt::from_bytes_be(Sign::Plus, bytes));
        let remainder: BigInt = (&x * &x * &x - &x * 3 + &self.b - &y * &y) % &self.prime;
        let is_valid = x < self.prime && y < self.prime && remainder == BigInt::ZERO;
        is_valid.then(|| Point { x, y, z: 1.into() })
    }

    fn verify(&self, key: &Point, hash: &BigInt, r: &BigInt, s: &BigInt) -> Option<()> {
        if ![r, s]
            .iter()
            .all(|n| BigInt::ZERO < **n && **n < self.order)
        {
            return None;
        }
        let inverse = s.modinv(&self.order)?;
        let [u, v] = [hash, r].map(|n| n * &inverse % &self.order);
        // Computes u * generator + v * key in one pass over the bits.
        let both = self.add(&self.generator, key);
        let mut sum = Point {
            x: 0.into(),
            y: 1.into(),
            z: 0.into(),
        };
        for bit in (0..self.order.bits()).rev() {
            sum = self.add(&sum, &sum);
            sum = match (u.bit(bit), v.bit(bit)) {
                (true, true) => self.add(&sum, &both),
                (true, false) => self.add(&sum, &self.generator),
                (false, true) => self.add(&sum, key),
                (false, false) => sum,
            };
        }
        // The point at infinity has no inverse of z, and is rejected here.
        let x = sum.x * sum.z.modinv(&self.prime)? % &self.prime;
        let x = (x + &self.prime) % &self.prime;
        (x % &self.order == *r).then_some(())
    }

    /// Adds with the complete formulas of Renes, Costello and Batina (2016), which also hold for
    /// equal points, opposite points and the point at infinity.
    fn add(&self, p: &Point, q: &Point) -> Point {
        let (xx, yy, zz) = (&p.x * &q.x, &p.y * &q.y, &p.z * &q.z);
        let xy = &p.x * &q.y + &q.x * &p.y;
        let yz = &p.y * &q.z + &q.y * &p.z;
        let xz = &p.x * &q.z + &q.x * &p.z;
        let offset: BigInt = (&self.b * &zz - &xz) * 3;
        let (plus, minus) = (&yy + &offset, &yy - &offset);
        let mixed: BigInt = (&self.b * &xz - &xx - &zz * 3) * 3;
        let slope: BigInt = (xx - zz) * 3;
        Point {
            x: (&xy * &minus - &yz * &mixed) % &self.prime,
            y: (&slope * &mixed + &plus * &minus) % &self.prime,
            z: (yz * plus + xy * slope) % &self.prime,
        }
    }
}

#[cfg(test)]
mod tests;
