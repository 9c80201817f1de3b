use super::*;

fn samples() -> Vec<(&'static Ecdsa, Vec<u8>, Vec<u8>)> {
    let bytes = |hex: &str| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(byte).collect::<Vec<u8>>()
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
    let zero = [&[4][..], &[0; 132]].concat();
    for wrong in [&off_curve[..], &zero, &key[..132], &[0], &[]] {
        assert!(
            algorithm
                .verify_signature(wrong, b"message", &signature)
                .is_err()
        );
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
