//! Outbound proxies: which one applies to a destination, and how to tunnel through it.
//!
//! The rules are those of Go's default HTTP transport, which Temporal uses. The caller supplies the
//! variables; this module does not read the environment.

use std::{convert::Infallible, future::ready, io, net::IpAddr};

use bytes::Bytes;
use cluster_runtime::network::Socket;
use futures::{FutureExt, TryFutureExt, future::BoxFuture};
use http::{Request, Uri, header};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::{
    client::{
        legacy::connect::proxy::SocksV5,
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use ipnet::IpNet;
use tower::ServiceExt;

use crate::error::WebError;

/// The proxies for outbound calls. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Proxies {
    http: Option<Intercept>,
    https: Option<Intercept>,
    /// The entries of `NO_PROXY`, in lower case. hyper-util's matcher is not used for them because
    /// it supports neither ports nor `*.example.com`.
    exclusions: Vec<String>,
}

impl Proxies {
    /// Reads `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, or else their lower-case forms, and logs
    /// the result. An invalid proxy is logged and not used.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| {
            let names = [name.to_owned(), name.to_lowercase()];
            names
                .iter()
                .filter_map(|name| variable(name))
                .find(|value| !value.is_empty())
        };
        let proxy = |name: &str| {
            let proxy = parse(&read(name)?);
            // The value is not logged, because it can contain a password.
            match &proxy {
                Some(via) => tracing::info!(variable = name, proxy = %via.uri(), "using a proxy"),
                None => tracing::warn!(
                    variable = name,
                    "ignoring an invalid proxy; use an http://, https:// or socks5:// URL"
                ),
            }
            proxy
        };
        let exclusions = read("NO_PROXY").unwrap_or_default().to_lowercase();
        Self {
            http: proxy("HTTP_PROXY"),
            https: proxy("HTTPS_PROXY"),
            exclusions: exclusions
                .split(',')
                .map(|entry| entry.trim().to_owned())
                .collect(),
        }
    }

    /// Returns the proxy for plaintext HTTP to `host:port`.
    pub(crate) fn for_http(&self, to: &str) -> Option<&Intercept> {
        self.http.as_ref().filter(|_| !self.is_direct(to))
    }

    /// Returns the proxy for HTTPS or gRPC to `host:port`.
    pub(crate) fn for_https(&self, to: &str) -> Option<&Intercept> {
        self.https.as_ref().filter(|_| !self.is_direct(to))
    }

    fn is_direct(&self, to: &str) -> bool {
        let to = to.to_lowercase();
        let (host, port) = split_port(&to);
        let ip = host.parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
        let is_excluded = |entry: &String| {
            if let Ok(network) = entry.parse::<IpNet>() {
                return ip.is_some_and(|ip| network.contains(&ip));
            }
            let (pattern, only_port) = split_port(entry);
            let matches = match ip {
                Some(ip) => pattern.parse() == Ok(ip),
                None => matches_domain(pattern, host),
            };
            entry == "*" || (matches && (only_port.is_none() || only_port == port))
        };
        host == "localhost"
            || ip.is_some_and(|ip| ip.is_loopback())
            || self.exclusions.iter().any(is_excluded)
    }
}

fn parse(url: &str) -> Option<Intercept> {
    // The matcher splits at the first `@`, but a password can contain that character.
    let url = url
        .trim()
        .replacen('@', "%40", url.matches('@').count().saturating_sub(1));
    let matcher = Matcher::builder().http(url).build_lossy();
    let proxy = matcher.intercept(&Uri::from_static("http://any"))?;
    let is_http = matches!(proxy.uri().scheme_str(), Some("http" | "https"));
    (is_http || is_socks(&proxy)).then_some(proxy)
}

/// Splits off the port, if there is one, and the brackets of an IPv6 address.
fn split_port(address: &str) -> (&str, Option<&str>) {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        _ => (address, None),
    };
    (host.trim_matches(['[', ']']), port)
}

/// `example.com` matches itself and its subdomains. `.example.com` and `*.example.com` match only
/// the subdomains.
fn matches_domain(pattern: &str, host: &str) -> bool {
    let parent = pattern
        .strip_prefix("*.")
        .or(pattern.strip_prefix('.'))
        .unwrap_or(pattern);
    let is_subdomain = host
        .strip_suffix(parent)
        .is_some_and(|rest| rest.ends_with('.'));
    !parent.is_empty() && (host == pattern || is_subdomain)
}

pub(crate) fn is_socks(proxy: &Intercept) -> bool {
    matches!(proxy.uri().scheme_str(), Some("socks5" | "socks5h"))
}

/// Names the proxy in an error, so that the failure is not blamed on the destination.
pub(crate) fn error(proxy: &Intercept, cause: &WebError) -> io::Error {
    io::Error::other(format!(
        "cannot connect through the proxy {}: {cause}",
        proxy.uri()
    ))
}

/// Asks the proxy at the other end of `socket` for a tunnel to `host:port`.
pub(crate) async fn tunnel(
    proxy: &Intercept,
    socket: Socket,
    to: &str,
) -> Result<Socket, WebError> {
    let socket = TokioIo::new(socket);
    if is_socks(proxy) {
        return socks_tunnel(proxy, socket, to.parse()?).await;
    }
    let mut request = Request::connect(to).header(header::HOST, to);
    if let Some(credentials) = proxy.basic_auth() {
        request = request.header(header::PROXY_AUTHORIZATION, credentials);
    }
    let request = request.body(Empty::<Bytes>::new())?;
    let (mut sender, connection) = http1::handshake(socket).await?;
    let upgrade = async {
        let response = sender.send_request(request).await?;
        if !response.status().is_success() {
            return Err(format!("CONNECT returned HTTP status {}", response.status()).into());
        }
        // The upgrade keeps bytes that the destination sent right behind the proxy's response.
        Ok::<Socket, WebError>(Box::new(TokioIo::new(hyper::upgrade::on(response).await?)))
    };
    drive(connection.with_upgrades().boxed(), upgrade).await
}

fn socks_tunnel(
    proxy: &Intercept,
    socket: TokioIo<Socket>,
    to: Uri,
) -> BoxFuture<'static, Result<Socket, WebError>> {
    let mut socket = Some(socket);
    let connector = tower::service_fn(move |_: Uri| {
        ready(
            socket
                .take()
                .ok_or(io::Error::from(io::ErrorKind::NotConnected)),
        )
    });
    let mut socks = SocksV5::new(proxy.uri().clone(), connector);
    if let Some((user, password)) = proxy.raw_auth() {
        socks = socks.with_auth(user.to_owned(), password.to_owned());
    }
    socks
        .oneshot(to)
        .map_ok(TokioIo::into_inner)
        .err_into()
        .boxed()
}

/// Drives an HTTP connection until the exchange on it ends. The connection may end first.
async fn drive<T>(connection: impl Future, exchange: impl Future<Output = T>) -> T {
    let driven = async {
        // The exchange reports a failure of the connection.
        let _ = connection.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        biased;
        result = exchange => result,
        never = driven => match never {},
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxies(variables: &[(&str, &str)]) -> Proxies {
        Proxies::from_variables(|name| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn no_proxy_follows_the_rules_of_go() {
        for (no_proxy, to, is_direct) in [
            ("", "a.test:80", false),
            ("", "a.test.:80", false),
            ("", "LocalHost:80", true),
            ("", "127.0.0.2:80", true),
            ("", "[::1]:80", true),
            ("*", "192.0.2.1:80", true),
            ("b.test, A.test", "a.test:80", true),
            ("a.test", "x.a.test:80", true),
            ("a.test", "xa.test:80", false),
            (".a.test", "a.test:80", false),
            (".a.test", "x.a.test:80", true),
            ("*.a.test", "a.test:80", false),
            ("*.a.test", "x.a.test:80", true),
            ("a.test:80", "a.test:80", true),
            ("a.test:81", "a.test:80", false),
            ("192.0.2.0/24", "192.0.2.1:80", true),
            ("192.0.2.0/24", "198.51.100.1:80", false),
            ("192.0.2.1:80", "192.0.2.1:80", true),
            ("2.1", "192.0.2.1:80", false),
            ("2001:db8::1", "[2001:db8:0::1]:80", true),
            ("[2001:db8::1]:81", "[2001:db8::1]:80", false),
        ] {
            let proxies = proxies(&[("HTTP_PROXY", "proxy.test:3128"), ("no_proxy", no_proxy)]);
            assert_eq!(
                proxies.for_http(to).is_none(),
                is_direct,
                "{no_proxy} and {to}"
            );
        }
    }

    #[test]
    fn each_scheme_has_its_own_variable_and_upper_case_wins_unless_empty() {
        let chosen = |variables| {
            let proxies = proxies(variables);
            assert!(proxies.for_http("a.test:80").is_none());
            proxies
                .for_https("a.test:443")
                .map(|via| via.uri().to_string())
        };
        let both = chosen(&[
            ("HTTPS_PROXY", "u:p@ss@upper:1"),
            ("https_proxy", "lower:1"),
        ]);
        assert_eq!(both.unwrap(), "http://upper:1/");
        let empty = chosen(&[("HTTPS_PROXY", ""), ("https_proxy", "https://lower")]);
        assert_eq!(empty.unwrap(), "https://lower/");
        assert_eq!(chosen(&[("HTTPS_PROXY", "ftp://other")]), None);
        assert_eq!(chosen(&[("ALL_PROXY", "other:1")]), None);
    }
}
