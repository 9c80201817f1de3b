//! Identifies the content of a file, so that two machines can compare their copies.

/// Returns the SHA-256 digest in hexadecimal, as `sha256sum` prints it.
pub fn digest(content: &[u8]) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, content);
    let bytes = digest.as_ref().iter().map(|byte| format!("{byte:02x}"));
    bytes.collect()
}
