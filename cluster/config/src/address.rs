//! IP addresses in the configuration. An IPv6 address is valid with and without brackets, because
//! templates put one variable both on its own and before a port.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::{ConfigError, file};

/// Parses an IP address. An IPv6 address may be in brackets.
pub fn parse_ip(text: &str) -> Option<IpAddr> {
    match text.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse().ok().map(IpAddr::V6),
        None => text.parse().ok(),
    }
}

/// Returns the host as it is written before a port: in brackets if it is an IPv6 address.
pub fn bracket_ipv6(host: String) -> String {
    match host.parse::<Ipv6Addr>() {
        Ok(_) => format!("[{host}]"),
        Err(_) => host,
    }
}

pub(crate) fn ip_at(key: &str, text: &str) -> Result<IpAddr, ConfigError> {
    parse_ip(text).ok_or_else(|| ConfigError::value(key, format!("`{text}` is not an IP address")))
}

pub(crate) fn broadcast(membership: &file::Membership) -> Result<Option<IpAddr>, ConfigError> {
    let text = membership.broadcast_address.as_deref();
    text.map(|text| ip_at("global.membership.broadcastAddress", text))
        .transpose()
}

/// The address to bind. 0.0.0.0 includes IPv6 if the process announces an IPv6 address, at which it
/// would otherwise be unreachable.
pub(crate) fn listen_ip(configured: IpAddr, broadcast: Option<IpAddr>) -> IpAddr {
    match broadcast {
        Some(IpAddr::V6(_)) if configured.is_unspecified() => Ipv6Addr::UNSPECIFIED.into(),
        _ => configured,
    }
}

pub(crate) fn metrics(
    metrics: Option<&file::Metrics>,
    broadcast: Option<IpAddr>,
) -> Result<Option<SocketAddr>, ConfigError> {
    let prometheus = metrics.and_then(|m| m.prometheus.as_ref());
    let text = prometheus.map(|p| &p.listen_address);
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let mut address = parse_listen_address(text).ok_or_else(|| {
        ConfigError::value(
            "global.metrics.prometheus.listenAddress",
            format!("`{text}` is not an address like 127.0.0.1:9090 or [::1]:9090"),
        )
    })?;
    address.set_ip(listen_ip(address.ip(), broadcast));
    Ok(Some(address))
}

fn parse_listen_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host {
        "" => Ipv4Addr::UNSPECIFIED.to_string(),
        "localhost" => Ipv4Addr::LOCALHOST.to_string(),
        _ => bracket_ipv6(host.to_owned()),
    };
    format!("{host}:{port}").parse().ok()
}
