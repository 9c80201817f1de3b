//! The keys of a Cassandra datastore.

use serde::Deserialize;

use super::{DatabaseTls, Unused};
use crate::secret::Secret;

/// A Cassandra keyspace.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Cassandra {
    /// Nodes to contact first, separated by commas. Each may have its own `:port`.
    pub hosts: String,
    /// Port of the nodes. Default: 9042.
    pub port: Option<u16>,
    /// Database user.
    pub user: String,
    /// Database password.
    pub password: Secret,
    /// Name of the keyspace.
    pub keyspace: String,
    /// If set, `meridian schema setup` creates a missing keyspace with this many replicas.
    pub replication_factor: Option<u32>,
    /// Datacenter that receives all requests. Required if the cluster has several.
    pub datacenter: String,
    /// Connections to each node per process. Default: 2.
    pub max_conns: Option<u16>,
    /// Deadline for opening a connection. Default: `10s`.
    pub connect_timeout: Option<String>,
    /// Deadline of a request. Default: `10s`.
    pub timeout: Option<String>,
    /// Deadline of a write. Default: `timeout`.
    pub write_timeout: Option<String>,
    /// TLS for connections to the nodes. A node's certificate chain is always verified.
    pub tls: DatabaseTls,
    /// Consistency levels.
    pub consistency: CassandraConsistency,
    /// Whether requests go only to the nodes in `hosts`, which must be the addresses that the nodes
    /// announce.
    pub disable_initial_host_lookup: bool,
    /// Whether to accept nodes with `commitlog_sync: periodic`, which can lose acknowledged writes
    /// if several nodes fail together.
    pub allow_periodic_commit_log: bool,
    /// Any password authenticator is accepted.
    pub allowed_authenticators: Unused,
    /// Not supported: the nodes must be reachable at the addresses that they announce.
    pub address_translator: CassandraAddressTranslator,
}

/// Consistency levels by kind of request.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CassandraConsistency {
    /// The levels of all requests.
    pub default: CassandraLevels,
}

/// Consistency levels.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CassandraLevels {
    /// `LOCAL_QUORUM` or `QUORUM`. Default: `LOCAL_QUORUM`.
    pub consistency: String,
    /// `LOCAL_SERIAL` or `SERIAL`. Default: the one that matches `consistency`.
    pub serial_consistency: String,
}

/// A plugin of Temporal that maps node addresses.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CassandraAddressTranslator {
    /// Must be empty.
    pub translator: String,
    /// Options of the plugin.
    pub options: Unused,
}
