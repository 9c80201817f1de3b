//! Removes credentials and blacklisted headers from Nexus requests before a worker sees them.

use cluster_runtime::{Key, Settings};
use proto_messages::temporal::api::nexus::v1::Request;
use tonic::metadata::MetadataMap;

use crate::callback_address::fits;

/// Headers to remove beside the credentials.
pub static BLACKLIST: Key<Vec<String>> = Key::new(
    "frontend.nexusRequestHeadersBlacklist",
    Vec::new(),
    "Headers that are removed from Nexus requests before they reach a worker, in addition to credentials. `*` matches any text.",
);

/// The operator's exceptions to the removal of credentials.
pub static ALLOWED_CREDENTIALS: Key<Vec<String>> = Key::new(
    "frontend.nexusAllowedCredentialHeaders",
    Vec::new(),
    "Credential headers, such as `authorization` or `cookie`, that Nexus requests may carry to workers. A worker can reuse the credentials that it receives.",
);

const CREDENTIALS: [&str; 5] = [
    "authorization",
    "authorization-extras",
    "proxy-authorization",
    "cookie",
    "cookie2",
];

/// The HTTP gateway reads a header with this prefix as the header without it.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// The current rules for the headers of Nexus requests to workers.
#[derive(Debug)]
pub struct HeaderFilter<'a> {
    blacklist: Vec<String>,
    allowed_credentials: Vec<String>,
    token_header: Option<&'a str>,
}

impl<'a> HeaderFilter<'a> {
    /// `token_header` is the header that this cluster reads tokens from, if it authorizes calls.
    pub fn new(settings: &Settings, token_header: Option<&'a str>) -> Self {
        let patterns = |key| {
            let mut patterns: Vec<String> = settings.get(key);
            patterns
                .iter_mut()
                .for_each(|pattern| pattern.make_ascii_lowercase());
            patterns
        };
        Self {
            blacklist: patterns(&BLACKLIST),
            allowed_credentials: patterns(&ALLOWED_CREDENTIALS),
            token_header,
        }
    }

    /// Removes the headers that no worker may see.
    pub fn apply(&self, request: &mut Request) {
        request.header.retain(|name, _| !self.removes(name));
    }

    /// Splits the metadata of a forwarded call into what a worker may see and what it may not.
    pub fn split(&self, metadata: MetadataMap) -> (MetadataMap, MetadataMap) {
        let (mut public, mut secret) = (http::HeaderMap::new(), http::HeaderMap::new());
        for (name, value) in &metadata.into_headers() {
            // These steer the forwarded call itself, so a wide pattern must not withhold them.
            let is_control = name == "grpc-timeout" || name.as_str().starts_with("xdc-redirection");
            match !is_control && self.removes(name.as_str()) {
                true => secret.append(name, value.clone()),
                false => public.append(name, value.clone()),
            };
        }
        (
            MetadataMap::from_headers(public),
            MetadataMap::from_headers(secret),
        )
    }

    fn removes(&self, name: &str) -> bool {
        let full = name.to_ascii_lowercase();
        let name = full.strip_prefix(METADATA_PREFIX).unwrap_or(&full);
        let is_in = |patterns: &[String]| patterns.iter().any(|p| fits(p, name) || fits(p, &full));
        let is_token = self
            .token_header
            .is_some_and(|own| own.eq_ignore_ascii_case(name));
        let is_credential = is_token || CREDENTIALS.contains(&name);
        is_in(&self.blacklist) || is_credential && !is_in(&self.allowed_credentials)
    }
}

#[cfg(test)]
mod tests {
    use cluster_runtime::settings::Value;

    use super::*;

    const NAMES: [&str; 8] = [
        "authorization",
        "cookie",
        "grpc-metadata-authorization",
        "proxy-authorization",
        "tenant",
        "x-internal-id",
        "x-token",
        "xdc-redirection-api",
    ];

    fn settings(blacklist: &str, allowed: &str) -> Settings {
        let list = |pattern: &str| Value::List(vec![Value::from(pattern)]);
        Settings::of([
            (BLACKLIST.name(), list(blacklist)),
            (ALLOWED_CREDENTIALS.name(), list(allowed)),
        ])
    }

    #[test]
    fn the_blacklist_adds_to_the_credentials() {
        let mut request = Request {
            header: NAMES
                .map(|name| (name.to_uppercase(), String::new()))
                .into(),
            ..Default::default()
        };
        HeaderFilter::new(&settings("X-Internal-*", "cookie"), Some("x-token")).apply(&mut request);
        let mut kept: Vec<_> = request.header.into_keys().collect();
        kept.sort();
        assert_eq!(kept, ["COOKIE", "TENANT", "XDC-REDIRECTION-API"]);
    }

    #[test]
    fn forwarded_credentials_are_secret_and_redirection_headers_are_not() {
        let mut metadata = MetadataMap::new();
        for name in NAMES {
            metadata.insert(name, "v".parse().unwrap());
        }
        let (public, secret) = HeaderFilter::new(&settings("x*", ""), None).split(metadata);
        assert!(public.contains_key("tenant") && public.contains_key("xdc-redirection-api"));
        assert_eq!((public.len(), secret.len()), (2, 6));
    }
}
