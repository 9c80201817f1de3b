//! How to reach a keyspace.

use std::{num::NonZeroUsize, time::Duration};

use crate::tls::Tls;

/// The options of a connection. They have no `Debug`, because they hold a password.
#[derive(Clone)]
pub struct Options {
    /// The nodes to contact first, each as `host:port`.
    pub hosts: Vec<String>,
    /// Whether requests also go to the other nodes that those nodes report.
    pub discovers_nodes: bool,
    /// The datacenter that receives all requests. Required if the cluster has several.
    pub datacenter: Option<String>,
    /// Letters, digits and underscores, in lower case.
    pub keyspace: String,
    /// If set, [`crate::Keyspace::upgrade`] creates a missing keyspace with this many replicas.
    pub replication_factor: Option<u32>,
    /// User and password.
    pub credentials: Option<(String, String)>,
    /// `None` for plaintext.
    pub tls: Option<Tls>,
    /// The replicas that must acknowledge a read or write.
    pub quorum: Quorum,
    /// Connections to each node.
    pub connections: NonZeroUsize,
    /// The deadline for opening a connection.
    pub connect_timeout: Duration,
    /// The deadline of a read.
    pub read_timeout: Duration,
    /// The deadline of a write.
    pub write_timeout: Duration,
    /// Whether to accept nodes that acknowledge a write before it is on disk.
    pub allows_periodic_commit_log: bool,
}

/// The replicas of which a majority is needed. Weaker consistency levels would break fencing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// Those in the local datacenter.
    Local,
    /// Those in all datacenters.
    Global,
}

impl Options {
    /// Returns options for tests and tools: one node, no login, and long deadlines.
    pub fn new(host: &str, keyspace: &str) -> Self {
        let timeout = Duration::from_secs(60);
        Self {
            hosts: vec![host.to_owned()],
            discovers_nodes: true,
            datacenter: None,
            keyspace: keyspace.to_owned(),
            replication_factor: Some(1),
            credentials: None,
            tls: None,
            quorum: Quorum::Local,
            connections: NonZeroUsize::MIN,
            connect_timeout: timeout,
            read_timeout: timeout,
            write_timeout: timeout,
            allows_periodic_commit_log: false,
        }
    }
}
