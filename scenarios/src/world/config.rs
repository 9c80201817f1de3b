//! Writes a server's configuration file, with the keys Temporal uses where the idea is the same.

use std::{net::SocketAddr, path::Path};

use scenarios_launcher::config::{HostConfig, ServicePorts};
use serde_json::{Map, Value, json};

use super::certificates::Files;

/// The configuration of one process.
pub(super) struct Settings<'a> {
    pub(super) cluster: &'a str,
    /// Its place among the clusters, which gives its failover versions.
    pub(super) index: usize,
    pub(super) shards: u32,
    pub(super) store: Value,
    /// If set, `store` holds only visibility.
    pub(super) keyspace: Option<&'a Value>,
    pub(super) tls: Option<&'a Files>,
    pub(super) authorization: Option<Value>,
    pub(super) archival: Option<Value>,
    /// The ports of each service this process runs.
    pub(super) services: &'a [ServicePorts],
    /// A frontend of this cluster.
    pub(super) frontend: SocketAddr,
    pub(super) metrics: SocketAddr,
    pub(super) live_settings: Option<&'a Path>,
}

/// Failover versions of a cluster are those with its own remainder modulo this.
pub(crate) const VERSION_INCREMENT: i64 = 100;

/// The file's text.
pub(super) fn text(settings: &Settings<'_>) -> String {
    let mut text = String::from("# Written by a drill.\n");
    if let Value::Object(map) = document(settings) {
        write_map(&mut text, &map, 0);
    }
    text
}

/// The text of a file with another name for the cluster. Paths stay as they are.
pub(super) fn renamed(text: &str, from: &str, to: &str) -> String {
    let lines = text.lines().map(|line| {
        let is_name = line.contains("ClusterName") || line.trim_matches([' ', '"', ':']) == from;
        match line.rsplit_once(from).filter(|_| is_name) {
            Some((before, after)) => format!("{before}{to}{after}\n"),
            None => format!("{line}\n"),
        }
    });
    lines.collect()
}

fn document(s: &Settings<'_>) -> Value {
    let host = HostConfig {
        cluster: s.cluster,
        master: s.cluster,
        initial_version: s.index + 1,
        shards: s.shards,
        store: &s.store,
        services: s.services,
        frontend: s.frontend,
        metrics: s.metrics,
    };
    let mut document = host.document();
    document["persistence"]["visibilityStore"] = json!("default");
    document["clusterMetadata"]["failoverVersionIncrement"] = json!(VERSION_INCREMENT);
    document["dcRedirectionPolicy"] = json!({ "policy": "all-apis-forwarding" });
    if let Some(files) = s.tls {
        document["global"]["tls"] = tls(files);
    }
    if let Some(authorization) = &s.authorization {
        document["global"]["authorization"] = authorization.clone();
    }
    if let Some(archival) = &s.archival {
        document["archival"] = archival.clone();
    }
    if let Some(keyspace) = s.keyspace {
        document["persistence"]["defaultStore"] = json!("main");
        document["persistence"]["datastores"]["main"] = json!({ "cassandra": keyspace });
    }
    if let Some(path) = s.live_settings {
        document["dynamicConfigClient"] = json!({ "filepath": path, "pollInterval": "1s" });
    }
    document
}

/// One certificate serves all roles of a cluster; every side must show one.
fn tls(files: &Files) -> Value {
    let server = json!({
        "certFile": files.cert,
        "keyFile": files.key,
        "clientCaFiles": [files.authorities],
        "requireClientAuth": true,
    });
    let client = json!({ "serverName": "localhost", "rootCaFiles": [files.authorities] });
    let group = json!({ "server": server, "client": client });
    json!({
        "refreshInterval": "1s",
        "internode": group,
        "frontend": group,
        "remoteClusters": { "127.0.0.1": group },
    })
}

/// Live settings in the form of a dynamic configuration file.
pub(crate) fn live_settings(settings: &std::collections::BTreeMap<String, toml::Value>) -> String {
    settings
        .iter()
        .map(|(key, value)| {
            let value = serde_json::to_string(value).unwrap_or_default();
            format!("{key}:\n  - value: {value}\n")
        })
        .collect()
}

fn write_map(text: &mut String, map: &Map<String, Value>, depth: usize) {
    for (key, value) in map {
        text.push_str(&"  ".repeat(depth));
        text.push_str(&scalar(&Value::String(key.clone())));
        match value {
            Value::Object(inner) if !inner.is_empty() => {
                text.push_str(":\n");
                write_map(text, inner, depth + 1);
            }
            // Lists and scalars in JSON are YAML, too.
            _ => text.push_str(&format!(": {}\n", scalar(value))),
        }
    }
}

fn scalar(value: &Value) -> String {
    match value {
        Value::String(s) if !s.is_empty() && s.chars().all(|c| c.is_ascii_alphabetic()) => {
            s.clone()
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_reads_like_yaml() {
        let address: SocketAddr = "127.0.0.1:7000".parse().expect("address");
        let text = text(&Settings {
            cluster: "east",
            index: 1,
            shards: 4,
            store: json!({ "pluginName": "sqlite", "databaseName": "/x/y.db" }),
            keyspace: None,
            tls: None,
            authorization: None,
            archival: None,
            services: &[ServicePorts {
                service: "frontend".into(),
                grpc: 7000,
                membership: 7001,
            }],
            frontend: address,
            metrics: address,
            live_settings: None,
        });
        assert!(
            text.contains("  clusterInformation:\n    east:\n"),
            "{text}"
        );
        assert!(
            text.contains("      \"initialFailoverVersion\": 2\n")
                || text.contains("      initialFailoverVersion: 2\n")
        );
        assert!(
            text.contains("    rpc:\n      bindOnIP: \"127.0.0.1\"\n      grpcPort: 7000\n"),
            "{text}"
        );
    }
}
