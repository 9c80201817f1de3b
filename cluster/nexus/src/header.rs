//! Headers that several kinds of messages have, and texts in addresses.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, header};
use percent_encoding::{
    AsciiSet, NON_ALPHANUMERIC, PercentEncode, percent_decode_str, utf8_percent_encode,
};

/// How long the caller waits.
pub const REQUEST_TIMEOUT: &str = "request-timeout";
pub(crate) const STATE: &str = "nexus-operation-state";
pub(crate) const OPERATION_TOKEN: &str = "nexus-operation-token";
/// `true` from a caller that reads failures with their causes.
pub(crate) const FAILURE_SUPPORT: &str = "temporal-nexus-failure-support";

/// More than any server takes, and far from the size at which a map of them panics.
const HEADERS_MAX: usize = 8_192;

/// Those that are the connection's to set.
pub(crate) const OF_CONNECTION: [HeaderName; 4] = [
    header::HOST,
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::TRANSFER_ENCODING,
];

/// What stands for itself in an address.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The first value of a header; empty when it has none that is text.
pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    let value = headers.get(name).map(HeaderValue::as_bytes);
    std::str::from_utf8(value.unwrap_or_default()).unwrap_or_default()
}

/// Sets a header, unless it is the connection's or there are too many.
pub(crate) fn set(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), http::Error> {
    let name = HeaderName::try_from(name)?;
    if !OF_CONNECTION.contains(&name) && headers.len() < HEADERS_MAX {
        headers.insert(name, value.try_into()?);
    }
    Ok(())
}

/// Names this server as the caller, unless somebody else is named.
pub(crate) fn introduce(headers: &mut HeaderMap) {
    let own = HeaderValue::from_static(concat!("meridian/", env!("CARGO_PKG_VERSION")));
    headers.entry(header::USER_AGENT).or_insert(own);
}

pub(crate) fn is_json(headers: &HeaderMap) -> bool {
    let kind = text(headers, "content-type").split(';').next();
    kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"))
}

/// A text as a part of an address.
pub(crate) fn escaped(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, PLAIN)
}

/// The segments of a path that begins with a slash; `None` when one is no text.
pub(crate) fn segments(path: &str) -> Option<Vec<String>> {
    let read = |part| Some(percent_decode_str(part).decode_utf8().ok()?.into_owned());
    path.strip_prefix('/')?.split('/').map(read).collect()
}

/// The value of a query's parameter; empty when it has none.
pub(crate) fn parameter(query: &str, name: &str) -> String {
    let found = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name);
    found
        .map(|(_, value)| value.into_owned())
        .unwrap_or_default()
}

/// A length of time as headers have it.
pub fn duration(length: Duration) -> String {
    format!("{}ms", length.as_millis())
}

/// Reads one: a number of `ms`, `s` or `m`.
pub fn read_duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let unit = match unit {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(number.parse::<f64>().ok()? * unit).ok()
}
