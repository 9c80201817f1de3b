//! The file's shape. Keys and nesting are Temporal's. A key that neither has is refused. A key of Temporal's
//! that has no meaning here is listed as [`Unused`], so that its files load; `ConfigFile::notices` names it.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, de::IgnoredAny};

use crate::secret::Secret;

pub mod archival;
mod authorization;
pub mod cassandra;
pub mod elasticsearch;
mod statsd;
mod tls;

pub use archival::{Archival, NamespaceDefaults};
pub use authorization::{Authorization, ExternalAuthorizer, TokenIssuer};
pub use cassandra::Cassandra;
pub use elasticsearch::Elasticsearch;
pub use statsd::Statsd;
pub use tls::{ExpirationChecks, Tls, TlsClient, TlsGroup, TlsServer};

/// A key of Temporal's without a meaning here: whatever it holds is not looked at.
pub type Unused = Option<IgnoredAny>;

/// The whole file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ConfigFile {
    /// Logging.
    pub log: Log,
    /// Databases.
    pub persistence: Persistence,
    /// Settings that all services share.
    pub global: Global,
    /// Ports of each service. NAME is `frontend`, `history`, `matching` or `worker`.
    /// Temporal's `internal-frontend` is ignored.
    pub services: BTreeMap<String, Service>,
    /// The identity of this cluster.
    pub cluster_metadata: ClusterMetadata,
    /// Forwarding of calls for namespaces that are active in another cluster.
    pub dc_redirection_policy: DcRedirectionPolicy,
    /// The file of live settings.
    pub dynamic_config_client: Option<DynamicConfigClient>,
    /// Archives of closed workflows.
    pub archival: Archival,
    /// Defaults for new namespaces.
    pub namespace_defaults: NamespaceDefaults,
    /// How system workers reach the frontend.
    pub public_client: Unused,
    /// OpenTelemetry exporters.
    pub otel: Unused,
    /// Numbers of custom search attributes in SQL visibility.
    pub visibility: Unused,
}

/// Logging.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Log {
    /// `debug`, `info`, `warn`, `error` or `off` in any letter case, or a filter such as
    /// `info,cluster_shard=debug`. The variable `RUST_LOG` overrides it. Default: `info`.
    pub level: Option<String>,
    /// `console` or `json`. Logs always go to standard error.
    pub format: Option<String>,
    /// Logs always go to standard error.
    pub stdout: Unused,
    /// Logs always go to standard error.
    pub output_file: Unused,
    /// Development mode of Temporal's logger.
    pub development: Unused,
}

/// Stores.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Persistence {
    /// Number of history shards, from 1 to 16384. It cannot change after the first start.
    pub num_history_shards: Option<i32>,
    /// Name of the main datastore. Default: `default`.
    pub default_store: Option<String>,
    /// Name of a separate datastore for visibility. An empty one is filled from the stored runs. If
    /// unset, visibility uses the main datastore.
    pub visibility_store: Option<String>,
    /// Name of a second datastore for visibility. `system.secondaryVisibilityWritingMode` enables it.
    pub secondary_visibility_store: Option<String>,
    /// A datastore for queries.
    pub advanced_visibility_store: Unused,
    /// The datastore of the namespace replication queue.
    pub namespace_replication_queue_store: Unused,
    /// Datastores by name.
    pub datastores: BTreeMap<String, Datastore>,
}

/// One datastore.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Datastore {
    /// A SQL database.
    pub sql: Option<Sql>,
    /// A Cassandra keyspace, for the main datastore only.
    pub cassandra: Option<Cassandra>,
    /// An Elasticsearch or OpenSearch index, for visibility only.
    pub elasticsearch: Option<Elasticsearch>,
    /// A datastore of a plugin.
    pub custom_datastore: Unused,
    /// Faults for tests.
    pub fault_injection: Unused,
}

/// A SQL database.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Sql {
    /// `sqlite`, `mysql8` (also for MariaDB), `postgres12` or `postgres12_pgx`.
    pub plugin_name: String,
    /// Database name. For SQLite, the path of the file.
    pub database_name: String,
    /// `host:port`, or with `connectProtocol: unix` a socket (for PostgreSQL, its directory).
    /// Separate several hosts with commas; Meridian uses the one that accepts writes.
    pub connect_addr: String,
    /// `tcp` or `unix`. Default: `tcp`.
    pub connect_protocol: Option<String>,
    /// Driver options. PostgreSQL: `sslmode`, `sslrootcert`, `sslcert`, `sslkey`,
    /// `target_session_attrs`, `application_name` and session settings. MySQL: `tls`,
    /// `allowCleartextPasswords` and session variables. SQLite: `mode: memory`.
    pub connect_attributes: BTreeMap<String, Scalar>,
    /// Database user.
    pub user: String,
    /// Database password.
    pub password: Secret,
    /// File that contains the password, instead of `password`. It is read for new connections.
    pub password_file: PathBuf,
    /// Command that prints the password, instead of `password`. It runs when the configuration is
    /// loaded, and for new connections.
    pub password_command: Option<PasswordCommand>,
    /// Maximum number of connections to the server per process. If it is unset or 0, a history host
    /// with many cores takes more than the default.
    pub max_conns: Option<u32>,
    /// TLS for database connections.
    pub tls: Option<DatabaseTls>,
    /// Connections are kept.
    pub max_idle_conns: Unused,
    /// Age after which a connection to the server is replaced, such as `1h`. If unset or 0,
    /// connections are kept.
    pub max_conn_lifetime: Option<Scalar>,
    /// Partitions of a scan.
    pub task_scan_partitions: Unused,
    /// An authentication plugin.
    pub auth_plugin: Unused,
    /// Written by Temporal's Helm chart; Temporal ignores it too.
    pub driver_name: Unused,
    /// Written by Temporal's Helm chart; Temporal ignores it too.
    pub secret_name: Unused,
}

/// A program that prints a password.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PasswordCommand {
    /// Program to run.
    pub command: String,
    /// Arguments of the program.
    pub args: Vec<String>,
    /// Timeout of the program. Default: `30s`.
    pub timeout: Option<String>,
}

/// TLS towards a database.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DatabaseTls {
    /// Whether connections are encrypted.
    pub enabled: bool,
    /// PEM file of the CAs that verify the database's certificate, instead of the public CAs.
    pub ca_file: PathBuf,
    /// PEM file of the client certificate.
    pub cert_file: PathBuf,
    /// PEM file of the client certificate's private key.
    pub key_file: PathBuf,
    /// Name expected in the database's certificate. For SQL, it must equal the host in `connectAddr`.
    pub server_name: String,
    /// Whether the database's certificate must match the host name.
    pub enable_host_verification: bool,
    /// Base64-encoded PEM, instead of `caFile`.
    pub ca_data: String,
    /// Base64-encoded PEM, instead of `certFile`.
    pub cert_data: String,
    /// Base64-encoded PEM, instead of `keyFile`.
    pub key_data: Secret,
}

/// A value that Temporal's samples write as text, number or boolean.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged)]
pub enum Scalar {
    /// `true`, `false`.
    Bool(bool),
    /// A number.
    Int(i64),
    /// Anything else.
    Text(String),
}

impl std::fmt::Display for Scalar {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            Self::Text(value) => value.fmt(f),
        }
    }
}

/// Settings that all services share.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Global {
    /// Gossip between the processes of this cluster.
    pub membership: Membership,
    /// TLS for each kind of connection. A connection without a TLS group is plaintext.
    pub tls: Option<Tls>,
    /// Metrics and health checks.
    pub metrics: Option<Metrics>,
    /// Authentication and authorization of callers. Without it, any client that can connect can
    /// make any call.
    pub authorization: Option<Authorization>,
    /// Memory in MiB from which the process sizes its caches and buffers. If unset or 0, the
    /// container's memory limit applies.
    #[serde(rename = "memoryBudgetMiB")]
    pub memory_budget_mib: Option<u32>,
    /// Whether connections to other clusters use the proxy in `HTTPS_PROXY`. Default: `false`.
    pub proxy_remote_clusters: bool,
    /// A profiler's port.
    pub pprof: Unused,
    /// Stands in a sample of Temporal's; `clusterMetadata` has the key that counts.
    pub enable_global_namespace: Unused,
    /// Stands in a sample of Temporal's.
    pub enable_remote_admin: Unused,
}

/// Gossip.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Membership {
    /// How long a starting process waits to join the other processes. 0 means the default.
    pub max_join_duration: Option<String>,
    /// IP address at which the other processes reach this process. If unset, each service
    /// announces its `bindOnIP`, or 127.0.0.1 if that is 0.0.0.0.
    pub broadcast_address: Option<String>,
    /// Written by Temporal's Helm chart; Temporal ignores it too.
    pub name: Unused,
}

/// Metrics.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Metrics {
    /// The Prometheus endpoint.
    pub prometheus: Option<Prometheus>,
    /// A StatsD endpoint.
    pub statsd: Option<Statsd>,
    /// The M3 reporter of older Temporal releases.
    pub m3: Unused,
    /// Tags of every metric.
    pub tags: Unused,
    /// Tags that are left out.
    pub exclude_tags: Unused,
    /// A prefix of every name.
    pub prefix: Unused,
    /// Buckets of histograms.
    pub per_unit_histogram_boundaries: Unused,
    /// Omits units from metric names.
    pub without_unit_suffix: Unused,
    /// Omits `_total` from counter names.
    pub without_counter_suffix: Unused,
    /// The unit of timers.
    pub record_timer_in_seconds: Unused,
    /// Size of the cache of tags.
    pub tags_cache_max_size: Unused,
}

/// The Prometheus endpoint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Prometheus {
    /// Address that serves `/metrics`, `/health/live` and `/health/ready`, such as `127.0.0.1:9090`,
    /// `localhost:9090` or `:9090`.
    pub listen_address: String,
    /// Timers are histograms.
    pub timer_type: Unused,
    /// The library that Temporal uses.
    pub framework: Unused,
    /// The path is `/metrics`.
    pub handler_path: Unused,
    /// The network is TCP.
    pub listen_network: Unused,
    /// Rate of log lines of the library that Temporal uses.
    #[serde(rename = "loggerRPS")]
    pub logger_rps: Unused,
    /// How names are made fit.
    pub sanitize_options: Unused,
    /// Buckets of histograms.
    pub default_histogram_boundaries: Unused,
    /// Buckets of histograms, in an older form.
    pub default_histogram_buckets: Unused,
    /// Quantiles of summaries.
    pub default_summary_objectives: Unused,
    /// How errors of the metrics library are reported.
    pub on_error: Unused,
}

/// One service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Service {
    /// Listen address and ports.
    pub rpc: Rpc,
}

/// A service's ports.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Rpc {
    /// gRPC port.
    pub grpc_port: Option<u16>,
    /// Gossip port.
    pub membership_port: Option<u16>,
    /// Frontend only: a second gRPC port for other clusters, with its own TLS (`global.tls.peer`).
    pub peer_port: Option<u16>,
    /// Whether to listen on 127.0.0.1. It excludes any other `bindOnIP`.
    pub bind_on_local_host: bool,
    /// IP address to listen on. With an IPv6 `broadcastAddress`, 0.0.0.0 means `::`.
    #[serde(rename = "bindOnIP")]
    pub bind_on_ip: Option<String>,
    /// Frontend only: port of the HTTP API. If unset or 0, the HTTP API is off.
    pub http_port: Option<u16>,
    /// Headers that the HTTP API forwards in addition to `authorization`, `authorization-extras`,
    /// `x-forwarded-for` and the client's name and version. A name that ends in `*` matches by prefix.
    pub http_additional_forwarded_headers: Vec<String>,
    /// Keep-alive of connections; it is fixed here.
    pub keep_alive_server_config: Unused,
    /// How clients connect.
    pub client_connection_config: Unused,
}

/// The identity of this cluster.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClusterMetadata {
    /// Whether namespaces can be replicated to other clusters.
    pub enable_global_namespace: bool,
    /// Step between the failover versions of one cluster. It must be the same in all clusters.
    pub failover_version_increment: Option<i64>,
    /// Cluster in which global namespaces are registered. If unset, this cluster.
    pub master_cluster_name: Option<String>,
    /// Name of this cluster.
    pub current_cluster_name: Option<String>,
    /// Clusters by name. Only this cluster's entry is used; add the others with `meridian cluster
    /// upsert`.
    pub cluster_information: BTreeMap<String, ClusterInformation>,
    /// Labels of this cluster.
    pub tags: Unused,
}

/// One cluster.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClusterInformation {
    /// Must not be false for this cluster.
    pub enabled: Option<bool>,
    /// This cluster's first failover version: at least 1, below `failoverVersionIncrement`, and
    /// unique among the clusters. It is 1 if `clusterInformation` is empty.
    pub initial_failover_version: i64,
    /// The name of its frontend service.
    pub rpc_name: Unused,
    /// Its UUID, which is made at the first start and kept in the database.
    #[serde(alias = "clusterID")]
    pub cluster_id: Unused,
    /// Free text by key.
    pub tags: Unused,
    /// Address at which other clusters reach this cluster's frontend. If unset, the frontend's
    /// listen address.
    pub rpc_address: String,
    /// Address of this cluster's HTTP API.
    pub http_address: Option<String>,
}

/// Redirection of calls for namespaces that are active elsewhere.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DcRedirectionPolicy {
    /// Which calls a standby cluster forwards to the active cluster.
    pub policy: DcRedirectionPolicyName,
    /// Where an older policy sent all calls.
    #[serde(rename = "toDC")]
    pub to_dc: Unused,
}

/// Names of the policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DcRedirectionPolicyName {
    /// Forward no calls; reject them.
    Noop,
    /// Forward calls that act on one workflow.
    SelectedApisForwarding,
    /// Forward all calls.
    #[default]
    AllApisForwarding,
}

/// Live settings.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DynamicConfigClient {
    /// Path of the file of live settings.
    pub filepath: PathBuf,
    /// How often the file is checked for changes. 0 means the default.
    pub poll_interval: Option<String>,
}
