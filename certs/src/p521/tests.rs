use super::*;

fn samples() -> Vec<(&'static Ecdsa, Vec<u8>, Vec<u8>)> {
    let bytes = |hex: &str| {
        BigInt::parse_bytes(hex.as_bytes(), 16)
            .unwrap()
            .to_bytes_be()
            .1
    };
    let lines = include_str!("signatures.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let samples = lines.map(|line| {
        let fields: Vec<_> = line.split(' ').collect();
        let algorithm = match fields[0] {
            "256" => &SHA256,
            "384" => &SHA384,
            _ => &SHA512,
        };
        (algorithm, bytes(fields[1]), bytes(fields[2]))
    });
    samples.collect()
}

#[test]
fn signatures_from_openssl_verify_only_for_their_message_and_key() {
    let samples = samples();
    assert_eq!(samples.len(), 6);
    for (index, (algorithm, key, signature)) in samples.iter().enumerate() {
        let other_key = &samples[(index + 1) % samples.len()].1;
        assert!(
            algorithm
                .verify_signature(key, b"message", signature)
                .is_ok(),
            "{index}"
        );
        assert!(
            algorithm
                .verify_signature(key, b"massage", signature)
                .is_err(),
            "{index}"
        );
        assert!(
            algorithm
                .verify_signature(other_key, b"message", signature)
                .is_err(),
            "{index}"
        );
    }
}

#[test]
fn malformed_keys_and_signatures_are_rejected() {
    let (algorithm, key, signature) = samples().pop().unwrap();
    let mut off_curve = key.clone();
    off_curve[100] ^= 1;
    let zero = [&[4][..], &[0; 2 * COORDINATE_BYTES]].concat();
    for wrong in [&off_curve[..], &zero, &key[..132], &[0], &[]] {
        assert!(CURVE.decode(wrong).is_none());
    }
    let trailing = [&signature[..], &[0]].concat();
    for wrong in [
        &trailing[..],
        &signature[..50],
        &[0x30, 6, 2, 1, 0, 2, 1, 0],
        &[],
    ] {
        assert!(algorithm.verify_signature(&key, b"message", wrong).is_err());
    }
}

#[test]
fn values_outside_the_group_are_rejected() {
    let (generator, order) = (&CURVE.generator, &CURVE.order);
    // With the private key 1 and the nonce 1, r is the generator's x and s is hash + r.
    let (hash, r) = (BigInt::from(7), &generator.x);
    let s = &hash + r;
    assert!(CURVE.verify(generator, &hash, r, &s).is_some());
    assert!(CURVE.verify(generator, &hash, r, &(&s + order)).is_none());
    assert!(CURVE.verify(generator, &hash, r, &(&s - order)).is_none());
    assert!(CURVE.verify(generator, &hash, &(r + order), &s).is_none());
    // This hash makes the sum the point at infinity.
    assert!(CURVE.verify(generator, &(order - r), r, &s).is_none());
}
