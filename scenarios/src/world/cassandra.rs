//! A running Cassandra cluster, which starts too slowly for each drill to have its own.

use serde_json::{Value, json};

use super::Skipped;

const VARIABLE: &str = "CASSANDRA_ADDRESS";
const REPLICAS_MAX: usize = 3;

/// The nodes that the environment names. A drill creates keyspaces there and leaves them behind.
pub(super) struct Cassandra {
    hosts: String,
}

impl Cassandra {
    pub(super) fn from_environment() -> Result<Self, Skipped> {
        let skipped = format!("needs Cassandra: set {VARIABLE} to host:port of each node");
        let hosts = std::env::var(VARIABLE).map_err(|_| Skipped(skipped))?;
        Ok(Self { hosts })
    }

    /// The configuration keys of a new keyspace.
    pub(super) fn keyspace(&self) -> Value {
        json!({
            "hosts": self.hosts,
            "keyspace": format!("drill_{}", uuid::Uuid::new_v4().simple()),
            "replicationFactor": self.hosts.split(',').count().min(REPLICAS_MAX),
        })
    }
}
