//! The addresses that the configuration allows for completion callbacks.

use cluster_runtime::{
    Key, Settings,
    settings::{Setting, Value},
};
use http::Uri;

/// The allow-list. Frontends check it when a callback is attached, and history before each call.
pub static ALLOWED: Key<Vec<CallbackAddress>> = Key::new(
    "callback.allowedAddresses",
    Vec::new(),
    "Allowed targets of completion callbacks, checked when a callback is attached and before each call. Each entry has a `Pattern` for host and port (`*` matches any text) and `AllowInsecure` to permit plain HTTP.",
).per_namespace();

/// Addresses that callbacks may lead to.
#[derive(Clone, Debug, PartialEq)]
pub struct CallbackAddress {
    /// Host and port; `*` stands for any text.
    pattern: String,
    /// Whether `http` will do.
    allow_insecure: bool,
}

impl Setting for CallbackAddress {
    const KIND: &'static str = "an address with its Pattern";

    fn read(value: &Value) -> Option<Self> {
        let Value::Map(entries) = value else {
            return None;
        };
        let get = |name: &str| {
            let mut entries = entries.iter();
            let found = entries.find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value)
        };
        Some(Self {
            pattern: String::read(get("Pattern")?)?,
            allow_insecure: match get("AllowInsecure") {
                Some(value) => bool::read(value)?,
                None => false,
            },
        })
    }
}

/// Checks that a callback of this namespace may call `url`. The error is the reason why not.
pub fn check(url: &str, settings: &Settings, namespace: &str) -> Result<(), String> {
    if url == cluster_nexus::SYSTEM_CALLBACK {
        return Ok(());
    }
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let is_secure = scheme.eq_ignore_ascii_case("https");
    if !is_secure && !scheme.eq_ignore_ascii_case("http") {
        return Err(format!("invalid url: unknown scheme: {url}"));
    }
    if rest.is_empty() || rest.starts_with(['/', '?', '#']) {
        return Err("invalid url: missing host".to_owned());
    }
    let uri = url.parse::<Uri>();
    let uri = uri.map_err(|error| format!("invalid callback url: {error}"))?;
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let host = authority.rsplit('@').next().unwrap_or_default();
    let allowed = settings.get_for_namespace(&ALLOWED, namespace);
    match allowed.iter().find(|address| fits(&address.pattern, host)) {
        Some(address) if is_secure || address.allow_insecure => Ok(()),
        Some(_) => Err(format!(
            "invalid url: callback address does not allow insecure connections: {url}"
        )),
        None => Err(format!(
            "invalid url: url does not match any configured callback address: {url}"
        )),
    }
}

/// Whether the text is of the pattern, in which `*` stands for any text.
pub(crate) fn fits(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let Some(mut text) = text.strip_prefix(first) else {
        return false;
    };
    let mut parts: Vec<_> = rest.split('*').collect();
    let last = parts.pop().unwrap_or_default();
    for part in parts {
        let Some(at) = text.find(part) else {
            return false;
        };
        text = &text[at + part.len()..];
    }
    text.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, text, is_fitting) in [
            ("*", "", true),
            ("a", "a", true),
            ("a", "ab", false),
            ("a*", "a", true),
            ("a*b*c", "axbxc", true),
            ("a*b*c", "axc", false),
            ("*aa", "a", false),
            ("a*a", "a", false),
        ] {
            assert_eq!(fits(pattern, text), is_fitting, "{pattern} {text}");
        }
    }
}
