//! Which requests are looked at. A browser sends what any web page wants to any address that it reaches, this machine's
//! own included, where no firewall and often no authorization stands in the way: the headers it adds tell such requests apart.

use std::net::IpAddr;

use cluster_runtime::{Key, Settings};
use http::{HeaderMap, Request, header, uri::Authority};

pub(crate) static ALLOWED: Key<Vec<String>> = Key::new(
    "frontend.httpAllowedHosts",
    Vec::new(),
    "Host headers that the HTTP API accepts; `*` matches any text. An empty list accepts every host, except that a loopback listener accepts only loopback names.",
);

/// The hosts under which the API may be called.
#[derive(Clone, Debug)]
pub(crate) struct Hosts {
    pub(crate) settings: Settings,
    /// Whether just programs of this machine reach the port.
    pub(crate) is_local: bool,
}

impl Hosts {
    /// What a request is told that is not taken.
    pub(crate) fn refusal<B>(&self, request: &Request<B>) -> Option<&'static str> {
        let text = |name| header_text(request.headers(), name);
        let host = match request.uri().authority() {
            Some(authority) => authority.as_str(),
            None => text(header::HOST.as_str()).unwrap_or_default(),
        };
        if !self.allow(host) {
            return Some("Host not allowed");
        }
        // Scripts name no origin, and a page of another site cannot name the host that a proxy was asked for.
        let origin = text(header::ORIGIN.as_str())?;
        let origin = origin.split_once("://").map_or("", |(_, host)| host);
        let is_same = |host: &str| !host.is_empty() && host.eq_ignore_ascii_case(origin);
        let is_own = is_same(host) || text("x-forwarded-host").is_some_and(is_same);
        (!is_own).then_some("Origin not allowed: a web page may call only the host that served it")
    }

    fn allow(&self, host: &str) -> bool {
        let allowed = self.settings.get(&ALLOWED);
        if !allowed.is_empty() {
            return allowed.iter().any(|pattern| fits(pattern, host));
        }
        // A name can be made to lead here by whoever owns it; an address cannot, nor a name that never leaves the machine.
        !self.is_local || host.is_empty() || is_local(host)
    }
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or(""))
}

fn is_local(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else {
        return false;
    };
    let name = authority.host().to_ascii_lowercase();
    let address = name.trim_start_matches('[').trim_end_matches(']');
    address.parse::<IpAddr>().is_ok() || name == "localhost" || name.ends_with(".localhost")
}

/// Whether the whole text is that of the pattern, with any text for each `*`.
fn fits(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let Some(mut left) = text.strip_prefix(first) else {
        return false;
    };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    for part in middle.split('*') {
        match left.find(part) {
            Some(at) => left = &left[at + part.len()..],
            None => return false,
        }
    }
    left.ends_with(last)
}

#[cfg(test)]
mod tests {
    use cluster_runtime::settings::Value;

    use super::*;

    fn refusal(hosts: &Hosts, headers: &[(&str, &str)]) -> Option<&'static str> {
        let mut request = Request::new(());
        for (name, value) in headers {
            let name: http::HeaderName = name.parse().unwrap();
            request.headers_mut().insert(name, value.parse().unwrap());
        }
        hosts.refusal(&request)
    }

    #[test]
    fn a_page_of_another_site_is_refused() {
        let hosts = Hosts {
            settings: Settings::new(),
            is_local: false,
        };
        let host = ("host", "temporal.example:7243");
        assert_eq!(refusal(&hosts, &[host]), None);
        assert_eq!(
            refusal(&hosts, &[host, ("origin", "http://temporal.example:7243")]),
            None
        );
        let proxied = ("x-forwarded-host", "ui.example");
        assert_eq!(
            refusal(&hosts, &[host, ("origin", "https://ui.example"), proxied]),
            None
        );
        for origin in ["https://ui.example", "http://temporal.example", "null", ""] {
            assert!(
                refusal(&hosts, &[host, ("origin", origin)]).is_some(),
                "{origin}"
            );
        }
    }

    #[test]
    fn on_loopback_only_names_that_cannot_be_pointed_here_count() {
        let hosts = Hosts {
            settings: Settings::new(),
            is_local: true,
        };
        for host in [
            "localhost:7243",
            "127.0.0.1:7243",
            "[::1]:7243",
            "ui.localhost",
            "10.0.0.7",
        ] {
            assert_eq!(refusal(&hosts, &[("host", host)]), None, "{host}");
        }
        for host in ["evil.example:7243", "localhost.evil.example", "a b"] {
            assert_eq!(
                refusal(&hosts, &[("host", host)]),
                Some("Host not allowed"),
                "{host}"
            );
        }
    }

    #[test]
    fn the_setting_goes_before() {
        let list = ["*.example", "a*b*c:7243"].map(|text| Value::Text(text.to_owned()));
        let hosts = Hosts {
            settings: Settings::of([("frontend.httpAllowedHosts", Value::List(list.into()))]),
            is_local: true,
        };
        for (host, is_allowed) in [
            ("x.example", true),
            ("x.example:1", false),
            ("localhost", false),
            ("abc:7243", true),
            ("a1b2bc:7243", true),
            ("acb:7243", false),
        ] {
            assert_eq!(hosts.allow(host), is_allowed, "{host}");
        }
    }
}
