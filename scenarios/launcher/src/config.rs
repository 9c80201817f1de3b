//! The configuration keys that every launched host has. Callers add their own to the document.

use std::net::SocketAddr;

use serde_json::{Map, Value, json};

/// All services of a cluster.
pub const SERVICES: [&str; 4] = ["frontend", "history", "matching", "worker"];

/// The configuration of one host.
pub struct HostConfig<'a> {
    /// The cluster's name.
    pub cluster: &'a str,
    /// The name of the master cluster.
    pub master: &'a str,
    /// The cluster's initial failover version.
    pub initial_version: usize,
    /// The number of history shards.
    pub shards: u32,
    /// The `sql` section of the datastore `default`.
    pub store: &'a Value,
    /// The services of this host.
    pub services: &'a [ServicePorts],
    /// A frontend of the cluster.
    pub frontend: SocketAddr,
    /// Where this host serves metrics and health checks.
    pub metrics: SocketAddr,
}

/// The loopback ports of one service.
#[derive(Clone, Debug)]
pub struct ServicePorts {
    /// One of [`SERVICES`].
    pub service: String,
    /// The port for calls.
    pub grpc: u16,
    /// The port for gossip.
    pub membership: u16,
}

impl HostConfig<'_> {
    /// Returns the content of the configuration file. The server reads it as JSON or YAML.
    pub fn document(&self) -> Value {
        let mut services = Map::new();
        for ports in self.services {
            let rpc = json!({
                "grpcPort": ports.grpc,
                "membershipPort": ports.membership,
                "bindOnIP": "127.0.0.1",
            });
            services.insert(ports.service.clone(), json!({ "rpc": rpc }));
        }
        json!({
            "persistence": {
                "numHistoryShards": self.shards,
                "defaultStore": "default",
                "datastores": { "default": { "sql": self.store } },
            },
            "global": {
                "membership": { "broadcastAddress": "127.0.0.1" },
                "metrics": { "prometheus": { "listenAddress": self.metrics.to_string() } },
            },
            "services": services,
            "clusterMetadata": {
                "enableGlobalNamespace": true,
                "masterClusterName": self.master,
                "currentClusterName": self.cluster,
                "clusterInformation": { self.cluster: {
                    "enabled": true,
                    "initialFailoverVersion": self.initial_version,
                    "rpcAddress": self.frontend.to_string(),
                }},
            },
        })
    }
}

/// Merges objects key by key. A null removes its key, and any other value replaces the old one.
pub(crate) fn merge(document: &mut Value, overrides: &Value) {
    let (Value::Object(keys), Value::Object(changes)) = (&mut *document, overrides) else {
        *document = overrides.clone();
        return;
    };
    for (key, value) in changes {
        if value.is_null() {
            keys.remove(key);
        } else {
            merge(keys.entry(key).or_insert(Value::Null), value);
        }
    }
}
