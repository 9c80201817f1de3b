//! The parts of a URL: its address, and its user and password.

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderValue, Uri, uri::Scheme};
use percent_encoding::percent_decode_str;

use crate::error::WebError;

/// Returns the URL without its user and password, for logs and errors.
pub fn without_credentials(uri: &Uri) -> String {
    let (scheme, (_, host)) = (uri.scheme_str().unwrap_or("http"), split_authority(uri));
    format!("{scheme}://{host}{}", path_and_query(uri))
}

pub(crate) fn is_secure(uri: &Uri) -> bool {
    uri.scheme() == Some(&Scheme::HTTPS)
}

/// Returns `host:port`, with the scheme's default port if the URL has none.
pub(crate) fn address(uri: &Uri) -> String {
    let default = match uri.scheme_str() {
        Some("https") => 443,
        Some("socks5" | "socks5h") => 1080,
        _ => 80,
    };
    format!(
        "{}:{}",
        uri.host().unwrap_or_default(),
        uri.port_u16().unwrap_or(default)
    )
}

fn path_and_query(uri: &Uri) -> String {
    match uri.query() {
        Some(query) => format!("{}?{query}", uri.path()),
        None => uri.path().to_owned(),
    }
}

/// Splits `user:password@host:port` at the `@`.
pub(crate) fn split_authority(uri: &Uri) -> (Option<&str>, &str) {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    match authority.rsplit_once('@') {
        Some((credentials, host)) => (Some(credentials), host),
        None => (None, authority),
    }
}

pub(crate) fn basic_authorization(credentials: &str) -> Result<HeaderValue, WebError> {
    let mut decoded: Vec<u8> = percent_decode_str(credentials).collect();
    if !credentials.contains(':') {
        decoded.push(b':');
    }
    let mut value = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(decoded)))?;
    value.set_sensitive(true);
    Ok(value)
}
