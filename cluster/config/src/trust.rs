//! TLS groups, checked so that none of them can mean plaintext by an omission.

use std::{collections::BTreeMap, net::SocketAddr, path::Path, time::Duration};

use cluster_membership::Role;

use crate::{
    ConfigError, RoleAddress, TlsConfig,
    authorization::external_tls,
    file::{self, TlsClient, TlsGroup, TlsServer},
    node::{Expiration, duration},
    pem,
};

const DAY: Duration = Duration::from_secs(86_400);

/// The entry that stands for all remote clusters.
pub const ANY: &str = "*";

pub(super) fn tls(
    tls: Option<file::Tls>,
    roles: &BTreeMap<Role, RoleAddress>,
    metrics_at: Option<SocketAddr>,
    authorization: Option<&file::Authorization>,
) -> Result<TlsConfig, ConfigError> {
    let tls = tls.unwrap_or_default();
    if let Some(group) = &tls.internode {
        internode(group)?;
    }
    if let Some(group) = &tls.frontend {
        server("global.tls.frontend.server", &group.server)?;
        for (host, other) in &group.host_overrides {
            let key = format!("global.tls.frontend.hostOverrides.{host}");
            server(&key, other)?;
            if other.identity().is_none() {
                return Err(ConfigError::value(
                    format!("{key}.certFile"),
                    "is missing; set it, or remove the entry to use the frontend's certificate",
                ));
            }
        }
        listens("global.tls.frontend", group)?;
    }
    let peer_port = roles.get(&Role::Frontend).and_then(|r| r.peer);
    match (&tls.peer, peer_port) {
        (Some(group), Some(_)) => {
            server("global.tls.peer.server", &group.server)?;
            client("global.tls.peer.client", &group.client)?;
            no_overrides("global.tls.peer", group)?;
            listens("global.tls.peer", group)?;
        }
        (Some(_), None) => {
            return Err(ConfigError::value(
                "services.frontend.rpc.peerPort",
                "is missing; global.tls.peer applies to this port, which other clusters connect to",
            ));
        }
        (None, _) => {}
    }
    let is_authorized =
        authorization.is_some_and(|a| a.authorizer.as_ref().is_some_and(|a| !a.is_empty()));
    if let Some(at) = peer_port
        && !at.ip().is_loopback()
        && !(is_authorized && tls.peer.is_some())
        && !tls
            .peer
            .as_ref()
            .is_some_and(|g| g.server.require_client_auth)
    {
        return Err(ConfigError::value(
            "global.tls.peer.server.requireClientAuth",
            format!(
                "must be true: the peer port {at} is reachable from other machines, so callers must authenticate"
            ),
        ));
    }
    if let Some(server) = &tls.metrics {
        metrics(server, metrics_at)?;
    }
    for (host, group) in &tls.remote_clusters {
        remote(host, group)?;
    }
    for host in &tls.plaintext_remote_clusters {
        if !is_host(host) || host == ANY || tls.remote_clusters.contains_key(host) {
            return Err(ConfigError::value(
                "global.tls.plaintextRemoteClusters",
                format!("`{host}` must be one host, without a port, that is not in remoteClusters"),
            ));
        }
    }
    let remotes = tls.remote_clusters.into_iter();
    Ok(TlsConfig {
        refresh: duration(
            "global.tls.refreshInterval",
            tls.refresh_interval.as_deref(),
        )?,
        expiration: expiration(tls.expiration_checks.unwrap_or_default())?,
        internode: tls.internode,
        frontend: tls.frontend,
        peer: tls.peer,
        metrics: tls.metrics,
        remotes: remotes
            .map(|(host, group)| (crate::bracket_ipv6(host), group))
            .collect(),
        plaintext_remotes: tls
            .plaintext_remote_clusters
            .into_iter()
            .map(crate::bracket_ipv6)
            .collect(),
        authorizer: external_tls(authorization)?,
    })
}

fn expiration(checks: file::ExpirationChecks) -> Result<Expiration, ConfigError> {
    let of = |name: &str, text: Option<String>, otherwise: Duration| {
        let key = format!("global.tls.expirationChecks.{name}");
        Ok(duration(&key, text.as_deref())?.unwrap_or(otherwise))
    };
    Ok(Expiration {
        warning: of("warningWindow", checks.warning_window, DAY * 14)?,
        error: of("errorWindow", checks.error_window, DAY * 2)?,
        every: of("checkInterval", checks.check_interval, DAY)?,
    })
}

fn given(path: &Path) -> bool {
    !path.as_os_str().is_empty()
}

fn pair(key: &str, has_certificate: bool, has_key: bool) -> Result<(), ConfigError> {
    match has_certificate == has_key {
        true => Ok(()),
        false => Err(ConfigError::value(
            key,
            "certFile and keyFile must be set together",
        )),
    }
}

fn server(key: &str, server: &TlsServer) -> Result<(), ConfigError> {
    let (has_cert, has_key) = (given(&server.cert_file), given(&server.key_file));
    pem::check(key, "certData", &server.cert_data, has_cert)?;
    pem::check(key, "keyData", server.key_data.expose(), has_key)?;
    for data in &server.client_ca_data {
        pem::check(
            key,
            "clientCaData",
            data,
            !server.client_ca_files.is_empty(),
        )?;
    }
    let has_cert = has_cert || !server.cert_data.is_empty();
    pair(
        key,
        has_cert,
        has_key || !server.key_data.expose().is_empty(),
    )?;
    let has_authorities = !server.authorities().is_empty();
    if server.require_client_auth && !has_authorities {
        return Err(ConfigError::value(
            format!("{key}.clientCaFiles"),
            "must list the CAs of client certificates when requireClientAuth is set",
        ));
    }
    let asks = server.require_client_auth || has_authorities;
    if asks && !has_cert {
        return Err(ConfigError::value(
            format!("{key}.certFile"),
            "is missing; client certificates require TLS on the server",
        ));
    }
    if has_authorities && !server.require_client_auth {
        return Err(ConfigError::value(
            format!("{key}.requireClientAuth"),
            "must be true when clientCaFiles is set; otherwise no client certificate is requested",
        ));
    }
    Ok(())
}

pub(super) fn client(key: &str, client: &TlsClient) -> Result<(), ConfigError> {
    let (has_cert, has_key) = (given(&client.cert_file), given(&client.key_file));
    pem::check(key, "certData", &client.cert_data, has_cert)?;
    pem::check(key, "keyData", client.key_data.expose(), has_key)?;
    for data in &client.root_ca_data {
        pem::check(key, "rootCaData", data, !client.root_ca_files.is_empty())?;
    }
    let has_cert = has_cert || !client.cert_data.is_empty();
    pair(
        key,
        has_cert,
        has_key || !client.key_data.expose().is_empty(),
    )?;
    if client.disable_host_verification {
        return Err(ConfigError::value(
            format!("{key}.disableHostVerification"),
            "is not supported; set serverName to the name in the certificate",
        ));
    }
    let wants_tls = client.force_tls || has_cert || !client.server_name.is_empty();
    if wants_tls && client.authorities().is_empty() {
        return Err(ConfigError::value(
            format!("{key}.rootCaFiles"),
            "must list the CAs that issued the server's certificate; otherwise the connection would be plaintext",
        ));
    }
    Ok(())
}

/// A group for a listener has a certificate to listen with.
fn listens(key: &str, group: &TlsGroup) -> Result<(), ConfigError> {
    match group.server.identity().is_some() {
        true => Ok(()),
        false => Err(ConfigError::value(
            format!("{key}.server.certFile"),
            "is missing, so the port would be plaintext; set it, or remove the TLS section to use plaintext",
        )),
    }
}

fn metrics(tls: &TlsServer, at: Option<SocketAddr>) -> Result<(), ConfigError> {
    server("global.tls.metrics", tls)?;
    if at.is_none() {
        return Err(ConfigError::value(
            "global.metrics.prometheus.listenAddress",
            "is missing; global.tls.metrics applies to this port",
        ));
    }
    match tls.identity().is_some() {
        true => Ok(()),
        false => Err(ConfigError::value(
            "global.tls.metrics.certFile",
            "is missing, so the port would be plaintext; set it, or remove the TLS section to use plaintext",
        )),
    }
}

fn no_overrides(key: &str, group: &TlsGroup) -> Result<(), ConfigError> {
    match group.host_overrides.is_empty() {
        true => Ok(()),
        false => Err(ConfigError::value(
            format!("{key}.hostOverrides"),
            "is supported only in global.tls.frontend; use one certificate that lists several hosts",
        )),
    }
}

/// Both directions of the same connections: they have TLS or not together.
fn internode(group: &TlsGroup) -> Result<(), ConfigError> {
    server("global.tls.internode.server", &group.server)?;
    client("global.tls.internode.client", &group.client)?;
    no_overrides("global.tls.internode", group)?;
    listens("global.tls.internode", group)?;
    if group.client.authorities().is_empty() {
        return Err(ConfigError::value(
            "global.tls.internode.client.rootCaFiles",
            "must list the CAs of global.tls.internode.server, because the services call each other over TLS",
        ));
    }
    Ok(())
}

fn is_host(text: &str) -> bool {
    let has_port = crate::parse_ip(text).is_none() && text.contains(':');
    !text.is_empty() && !has_port
}

fn remote(host: &str, group: &TlsGroup) -> Result<(), ConfigError> {
    let key = format!("global.tls.remoteClusters.{host}");
    if !is_host(host) {
        return Err(ConfigError::value(
            key,
            "must be the host of the remote cluster's address, without a port, or `*` for all hosts",
        ));
    }
    client(&format!("{key}.client"), &group.client)?;
    server(&format!("{key}.server"), &group.server)?;
    no_overrides(&key, group)?;
    if group.client.authorities().is_empty() {
        return Err(ConfigError::value(
            format!("{key}.client.rootCaFiles"),
            "must list the CAs that issued the remote cluster's certificate; otherwise the connection would be \
             plaintext. Remove the entry to use plaintext",
        ));
    }
    Ok(())
}
