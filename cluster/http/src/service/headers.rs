//! Selects the HTTP headers that become the metadata of a call.

use http::HeaderName;

pub(super) const CLIENT_NAME: &str = "client-name";
pub(super) const CLIENT_VERSION: &str = "client-version";

/// The headers that are forwarded without configuration, as in Temporal's gateway.
const DEFAULTS: [&str; 6] = [
    "authorization",
    "authorization-extras",
    "x-forwarded-for",
    "grpc-timeout",
    CLIENT_NAME,
    CLIENT_VERSION,
];

/// A header with this prefix is forwarded under the rest of its name.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// These describe the HTTP request itself, so no wildcard matches them.
const TRANSPORT: [&str; 8] = [
    "connection",
    "content-encoding",
    "content-length",
    "host",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
];

/// The configured header names. A name that ends in `*` matches by prefix.
#[derive(Clone, Debug)]
pub(super) struct ForwardedHeaders(Vec<String>);

impl ForwardedHeaders {
    pub(super) fn new(patterns: &[String]) -> Self {
        Self(patterns.iter().map(|p| p.to_ascii_lowercase()).collect())
    }

    /// Returns the metadata key for a header, or `None` if the header is not forwarded.
    pub(super) fn key_for(&self, header: &HeaderName) -> Option<HeaderName> {
        let name = header.as_str();
        // Keys with `grpc-` belong to the transport, which is this server itself.
        if let Some(key) = name.strip_prefix(METADATA_PREFIX) {
            return key.parse().ok().filter(|_| !key.starts_with("grpc-"));
        }
        let is_transport = name.starts_with("grpc-") || TRANSPORT.contains(&name);
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix) && !is_transport,
            None => name == pattern,
        };
        (DEFAULTS.contains(&name) || self.0.iter().any(matches)).then(|| header.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_forwarded(pattern: &str, header: &'static str) -> bool {
        let forwarded = ForwardedHeaders::new(&[pattern.to_owned()]);
        forwarded
            .key_for(&HeaderName::from_static(header))
            .is_some()
    }

    #[test]
    fn a_trailing_wildcard_matches_by_prefix() {
        assert!(is_forwarded("X-*", "x-tenant"));
        assert!(!is_forwarded("X-*", "xtenant"));
        assert!(!is_forwarded("x-tenant", "x-tenant-id"));
        assert!(is_forwarded("*", "cookie"));
        assert!(!is_forwarded("*", "grpc-encoding"));
        assert!(!is_forwarded("*", "content-length"));
    }
}
