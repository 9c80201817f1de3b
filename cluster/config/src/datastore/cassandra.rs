//! Validates a Cassandra datastore.

use std::{net::Ipv6Addr, num::NonZeroU16, time::Duration};

use schema_sql::Pem;

use crate::{
    ConfigError,
    elasticsearch::check_tls,
    file::{
        DatabaseTls,
        cassandra::{Cassandra, CassandraLevels},
    },
    parse_duration,
    secret::Secret,
};

const DEFAULT_PORT: u16 = 9042;
const DEFAULT_CONNECTIONS: NonZeroU16 = NonZeroU16::new(2).unwrap();
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Cassandra's limit.
const KEYSPACE_BYTES_MAX: usize = 48;

/// One keyspace, and how to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CassandraConfig {
    /// Each as `host:port`; at least one.
    pub hosts: Vec<String>,
    /// Whether requests also go to nodes that are not in `hosts`.
    pub discovers_nodes: bool,
    /// The datacenter that receives all requests.
    pub datacenter: Option<String>,
    /// In lower case, as Cassandra stores an unquoted name.
    pub keyspace: String,
    /// The replicas of a keyspace that Meridian may create.
    pub replication_factor: Option<u32>,
    /// User and password.
    pub credentials: Option<(String, Secret)>,
    /// `None` for plaintext.
    pub tls: Option<CassandraTls>,
    /// Whether a quorum is of the local datacenter's replicas, instead of all.
    pub has_local_quorum: bool,
    /// Connections to each node.
    pub connections: NonZeroU16,
    /// The deadline for opening a connection.
    pub connect_timeout: Duration,
    /// The deadline of a read.
    pub read_timeout: Duration,
    /// The deadline of a write.
    pub write_timeout: Duration,
    /// Whether nodes may acknowledge a write before it is on disk.
    pub allows_periodic_commit_log: bool,
}

/// TLS to the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CassandraTls {
    /// The trusted CAs, instead of the system's.
    pub authorities: Option<Pem>,
    /// The client's certificate and key.
    pub identity: Option<(Pem, Pem)>,
    /// Whether a node's certificate must contain `server_name`, or else the node's IP address.
    pub verifies_host: bool,
    /// The name in the nodes' certificates.
    pub server_name: Option<String>,
}

/// Validates the section at `key`.
pub(super) fn cassandra(key: &str, section: &Cassandra) -> Result<CassandraConfig, ConfigError> {
    let wrong = |name: &str, problem: &str| ConfigError::value(format!("{key}.{name}"), problem);
    let duration = |name: &str, text: &Option<String>, default| match text.as_deref() {
        None | Some("" | "0" | "0s") => Ok(default),
        Some(text) => {
            parse_duration(text).ok_or_else(|| wrong(name, "must be a duration like 10s"))
        }
    };
    let port = section.port.filter(|port| *port != 0);
    let hosts = section.hosts.split(',');
    let hosts = hosts.map(|host| address(host.trim(), port.unwrap_or(DEFAULT_PORT)));
    let hosts = hosts.collect::<Option<_>>();
    let hosts = hosts.ok_or_else(|| wrong("hosts", "must list `host` or `host:port` of a node"))?;
    let keyspace = section.keyspace.to_ascii_lowercase();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if !(1..=KEYSPACE_BYTES_MAX).contains(&keyspace.len()) || !keyspace.chars().all(is_allowed) {
        let problem = format!("must have 1 to {KEYSPACE_BYTES_MAX} letters, digits and `_`");
        return Err(wrong("keyspace", &problem));
    }
    if section.replication_factor == Some(0) {
        return Err(wrong("replicationFactor", "must be at least 1"));
    }
    if section.user.is_empty() && !section.password.expose().is_empty() {
        return Err(wrong("user", "is missing although a password is set"));
    }
    if !section.address_translator.translator.is_empty() {
        let problem = "is not supported; make the nodes announce addresses that Meridian can reach";
        return Err(wrong("addressTranslator.translator", problem));
    }
    let read_timeout = duration("timeout", &section.timeout, DEFAULT_TIMEOUT)?;
    let connections = section.max_conns.and_then(NonZeroU16::new);
    Ok(CassandraConfig {
        hosts,
        discovers_nodes: !section.disable_initial_host_lookup,
        datacenter: non_empty(&section.datacenter),
        keyspace,
        replication_factor: section.replication_factor,
        credentials: non_empty(&section.user).map(|user| (user, section.password.clone())),
        tls: tls(&format!("{key}.tls"), &section.tls)?,
        has_local_quorum: is_local(key, &section.consistency.default)?,
        connections: connections.unwrap_or(DEFAULT_CONNECTIONS),
        connect_timeout: duration("connectTimeout", &section.connect_timeout, DEFAULT_TIMEOUT)?,
        read_timeout,
        write_timeout: duration("writeTimeout", &section.write_timeout, read_timeout)?,
        allows_periodic_commit_log: section.allow_periodic_commit_log,
    })
}

fn address(host: &str, default_port: u16) -> Option<String> {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return Some(format!("[{ip}]:{default_port}"));
    }
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) => (name, port.parse().ok()?),
        None => (host, default_port),
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_:[]".contains(c);
    (!name.is_empty() && name.chars().all(is_allowed)).then(|| format!("{name}:{port}"))
}

/// A read must overlap every acknowledged conditional write, so both levels need the same scope.
fn is_local(key: &str, levels: &CassandraLevels) -> Result<bool, ConfigError> {
    let wrong = |name: &str, problem: &str| {
        let key = format!("{key}.consistency.default.{name}");
        Err(ConfigError::value(key, problem))
    };
    let serial = levels.serial_consistency.to_ascii_uppercase();
    match (levels.consistency.to_ascii_uppercase().as_str(), &*serial) {
        ("" | "LOCAL_QUORUM", "" | "LOCAL_SERIAL") => Ok(true),
        ("QUORUM", "" | "SERIAL") => Ok(false),
        ("" | "LOCAL_QUORUM" | "QUORUM", _) => wrong(
            "serialConsistency",
            "must be LOCAL_SERIAL with LOCAL_QUORUM, or SERIAL with QUORUM",
        ),
        _ => wrong(
            "consistency",
            "must be LOCAL_QUORUM or QUORUM, so that reads see every acknowledged write",
        ),
    }
}

fn tls(key: &str, tls: &DatabaseTls) -> Result<Option<CassandraTls>, ConfigError> {
    check_tls(key, tls)?;
    if !tls.enabled && (tls.authorities().is_some() || tls.identity().is_some()) {
        return Err(ConfigError::value(
            format!("{key}.enabled"),
            "is false although certificates are configured; set it to true",
        ));
    }
    Ok(tls.enabled.then(|| CassandraTls {
        authorities: tls.authorities(),
        identity: tls.identity(),
        verifies_host: tls.enable_host_verification,
        server_name: non_empty(&tls.server_name),
    }))
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::{DatastoreConfig, NodeConfig};

    fn load(selection: &str, keys: &str) -> Result<NodeConfig, String> {
        let sql = "s: { sql: { pluginName: postgres12, connectAddr: db } }";
        let stores = format!("{sql}, c: {{ cassandra: {{ {keys} }} }}");
        let text = format!("persistence: {{ {selection}, datastores: {{ {stores} }} }}");
        crate::parse(&text, "test.yaml".as_ref(), &|_| None).map_err(|error| error.to_string())
    }

    const BOTH: &str = "defaultStore: c, visibilityStore: s";

    #[test]
    fn keys_are_applied() {
        let keys = "hosts: 'a, b:1,::1,[::2]:2', port: 7, keyspace: Orders, timeout: 3s, \
            consistency: { default: { consistency: quorum } }";
        let config = load(BOTH, keys).expect("loads");
        assert!(!config.datastore.is_of_one_process());
        let DatastoreConfig::Cassandra(found) = config.datastore else {
            panic!("not Cassandra");
        };
        assert_eq!(found.hosts, ["a:7", "b:1", "[::1]:7", "[::2]:2"]);
        assert_eq!(found.keyspace, "orders");
        assert_eq!(found.write_timeout.as_secs(), 3);
        assert!(!found.has_local_quorum);
    }

    #[test]
    fn unsafe_or_malformed_keys_are_rejected() {
        for (keys, expected) in [
            ("consistency: { default: { consistency: ONE } }", "QUORUM"),
            (
                "consistency: { default: { serialConsistency: SERIAL } }",
                "LOCAL_SERIAL with",
            ),
            ("password: secret", "user"),
            ("replicationFactor: 0", "at least 1"),
            ("timeout: soon", "duration"),
            ("tls: { caFile: ca.pem }", "set it to true"),
            ("addressTranslator: { translator: fixed }", "not supported"),
        ] {
            let error = load(BOTH, &format!("hosts: a, keyspace: k, {keys}")).expect_err(keys);
            assert!(error.contains(expected), "{error}");
        }
        for (keys, expected) in [
            ("keyspace: k", "hosts"),
            ("keyspace: k, hosts: 'a:b'", "hosts"),
            ("keyspace: k-1, hosts: a", "letters"),
        ] {
            let error = load(BOTH, keys).expect_err(keys);
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn visibility_needs_another_store() {
        for selection in ["defaultStore: c", "defaultStore: c, visibilityStore: c"] {
            let error = load(selection, "hosts: a, keyspace: k").expect_err(selection);
            assert!(error.contains("SQL or Elasticsearch"), "{error}");
        }
    }

    #[test]
    fn a_section_that_is_not_selected_may_hold_anything() {
        let config = load("defaultStore: s", "unknown: 1, port: x").expect("loads");
        assert!(config.notices.concat().contains("datastores.c.cassandra"));
    }
}
