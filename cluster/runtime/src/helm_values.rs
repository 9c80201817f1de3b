//! The names under which pods report the digest of their Helm values to `meridian pair`.

/// The chart's value, and the path under which a server or a gateway reports it among its files.
pub const DIGEST_KEY: &str = "valuesDigest";
/// The chart passes it to the witness, and to the gateways of a release without servers.
pub const DIGEST_VARIABLE: &str = "MERIDIAN_VALUES_DIGEST";
/// The witness adds it to every response.
pub const DIGEST_HEADER: &str = "meridian-values-digest";
