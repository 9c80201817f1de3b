//! A validated configuration: what a node is built from, whether it came from a file or from `up`.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use cluster_membership::Role;

use crate::{
    ClusterTokenConfig, ConfigError, DatastoreConfig, VisibilityConfig, address,
    authorization::cluster_token, datastore::datastore, file, parse_duration, trust::tls,
};

pub use crate::file::{
    DcRedirectionPolicyName as RedirectionPolicy, TlsClient, TlsGroup, TlsServer,
};

/// A Temporal service that Meridian does not need: its system workers do not call the frontend.
pub(crate) const INTERNAL_FRONTEND: &str = "internal-frontend";

/// Everything a node needs to know.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Who may call what; `None` when nothing is checked.
    pub authorization: Option<cluster_authorization::Options>,
    /// What this cluster shows to others beside a certificate.
    pub cluster_token: Option<ClusterTokenConfig>,
    /// Log filter; `None` for the default.
    pub log_filter: Option<String>,
    /// Whether logs are JSON.
    pub log_json: bool,
    /// The database.
    pub datastore: DatastoreConfig,
    /// That of visibility.
    pub visibility: VisibilityConfig,
    /// The second store of dual visibility.
    pub secondary_visibility: Option<VisibilityConfig>,
    /// The archives of closed runs.
    pub archival: crate::ArchivalConfig,
    /// The cluster.
    pub cluster: ClusterConfig,
    /// Ports of each role, whether or not this node plays it.
    pub roles: BTreeMap<Role, RoleAddress>,
    /// The HTTP API of the frontend; `None` for none.
    pub http: Option<HttpConfig>,
    /// Gossip.
    pub membership: MembershipConfig,
    /// TLS.
    pub tls: TlsConfig,
    /// Where `/metrics` is served; `None` for nowhere.
    pub metrics: Option<SocketAddr>,
    /// The StatsD server, if any.
    pub statsd: Option<crate::StatsdConfig>,
    /// Redirection of calls for namespaces that are active elsewhere.
    pub redirection: RedirectionPolicy,
    /// Live settings; `None` for defaults only.
    pub dynamic: Option<DynamicConfig>,
    /// The memory budget in MiB; `None` for the container's limit.
    pub memory_budget_mib: Option<u32>,
    /// Whether connections to other clusters use the environment's proxy.
    pub proxy_remote_clusters: bool,
    /// Notices of keys without effect; for the log.
    pub notices: Vec<String>,
    /// The file that it was loaded from, if any.
    pub origin: Option<FileDigest>,
}

/// A file, and the content that was read from it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct FileDigest {
    /// The path as it was given.
    pub path: PathBuf,
    /// SHA-256 of the content, in hexadecimal.
    pub digest: String,
}

/// The identity of this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Its name.
    pub name: String,
    /// The cluster where global namespaces are registered.
    pub master: String,
    /// Whether namespaces may live in several clusters.
    pub global_namespaces: bool,
    /// Its residue in failover versions.
    pub initial_failover_version: i64,
    /// Distance between two versions of one cluster.
    pub failover_version_increment: i64,
    /// Its frontend, as other clusters reach it.
    pub rpc_address: String,
    /// Its HTTP address.
    pub http_address: String,
    /// Shards.
    pub shards: i32,
}

/// Where a role listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleAddress {
    /// gRPC.
    pub grpc: SocketAddr,
    /// Gossip.
    pub membership: SocketAddr,
    /// The frontend's second gRPC port, for other clusters.
    pub peer: Option<SocketAddr>,
}

/// The HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// Where it listens.
    pub at: SocketAddr,
    /// Headers that it passes on beside the usual ones.
    pub headers: Vec<String>,
}

/// Gossip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipConfig {
    /// The configured address at which other processes reach this node.
    pub broadcast: Option<IpAddr>,
    /// How long a node waits for the others at start.
    pub join_within: Duration,
    /// The whole cluster is this one process: no gossip.
    pub alone: bool,
}

/// TLS, by who talks to whom. Absent groups are plaintext.
#[derive(Clone, Debug, Default)]
pub struct TlsConfig {
    /// How often files are looked at.
    pub refresh: Option<Duration>,
    /// When the log tells of certificates that end.
    pub expiration: Expiration,
    /// Between the services of this cluster.
    pub internode: Option<TlsGroup>,
    /// The public port.
    pub frontend: Option<TlsGroup>,
    /// The frontend's second port, for other clusters.
    pub peer: Option<TlsGroup>,
    /// The port of metrics and health.
    pub metrics: Option<TlsServer>,
    /// Towards other clusters' frontends, by host, or `*`.
    pub remotes: BTreeMap<String, TlsGroup>,
    /// The hosts of other clusters that are called without TLS, despite `remotes`.
    pub plaintext_remotes: Vec<String>,
    /// Towards the external authorizer.
    pub authorizer: Option<TlsGroup>,
}

/// When the log tells of certificates that end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expiration {
    /// So long before, as a warning.
    pub warning: Duration,
    /// So long before, as an error.
    pub error: Duration,
    /// How often.
    pub every: Duration,
}

/// Live settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicConfig {
    /// The file.
    pub path: PathBuf,
    /// How often it is looked at.
    pub interval: Duration,
}

impl RoleAddress {
    /// Temporal's ports for a role.
    pub fn default_ports(role: Role) -> (u16, u16) {
        match role {
            Role::Frontend => (7233, 6933),
            Role::History => (7234, 6934),
            Role::Matching => (7235, 6935),
            Role::Worker => (7239, 6939),
        }
    }
}

impl MembershipConfig {
    /// The address that other processes dial to reach a listener bound to `bound`.
    pub fn announced(&self, bound: SocketAddr) -> SocketAddr {
        let own = match bound.ip().is_unspecified() {
            true => Ipv4Addr::LOCALHOST.into(),
            false => bound.ip(),
        };
        SocketAddr::new(self.broadcast.unwrap_or(own), bound.port())
    }

    /// Warns if only processes on this machine can reach a service that listens on all addresses.
    fn notice(&self, roles: &BTreeMap<Role, RoleAddress>) -> Option<String> {
        let listens_on_all = roles.values().any(|at| at.grpc.ip().is_unspecified());
        (listens_on_all && self.broadcast.is_none() && !self.alone).then(|| {
            "global.membership.broadcastAddress is not set, so services that listen on all \
             addresses announce 127.0.0.1; set it if the cluster runs on several machines"
                .to_owned()
        })
    }
}

impl FileDigest {
    /// Pairs a path with the digest of its content.
    pub fn new(path: PathBuf, digest: String) -> Self {
        Self { path, digest }
    }
}

impl NodeConfig {
    /// All SQL databases.
    pub fn datastores(&self) -> impl Iterator<Item = &DatastoreConfig> {
        let visibility = self.visibility_stores().filter_map(|store| match store {
            VisibilityConfig::Sql(datastore) => Some(datastore),
            VisibilityConfig::Default | VisibilityConfig::Elasticsearch(_) => None,
        });
        std::iter::once(&self.datastore).chain(visibility)
    }

    /// The primary visibility store, then the secondary.
    pub fn visibility_stores(&self) -> impl Iterator<Item = &VisibilityConfig> {
        std::iter::once(&self.visibility).chain(&self.secondary_visibility)
    }

    /// Validates what the file says and fills in defaults.
    pub(super) fn from_file(
        mut file: file::ConfigFile,
        unused: Vec<String>,
    ) -> Result<Self, ConfigError> {
        let mut notices = file.notices(unused);
        notices.extend(file.global.tls.iter_mut().flat_map(|t| t.remove_unused()));
        let broadcast = address::broadcast(&file.global.membership)?;
        let roles = roles(&file.services, broadcast)?;
        let shards = file.persistence.num_history_shards.unwrap_or(4);
        if !(1..=16_384).contains(&shards) {
            return Err(ConfigError::value(
                "persistence.numHistoryShards",
                format!("`{shards}` is not between 1 and 16384"),
            ));
        }
        let cluster = cluster(&file.cluster_metadata, shards, &roles)?;
        let default = file
            .persistence
            .default_store
            .as_deref()
            .unwrap_or("default");
        let datastore = datastore(&file.persistence, "persistence.defaultStore", default)?;
        let (visibility, secondary_visibility) =
            crate::visibility::stores(&file.persistence, &datastore, &mut notices)?;
        let alone = datastore.is_of_one_process() || visibility.is_of_one_process();
        let membership = membership(&file.global.membership, broadcast, alone)?;
        notices.extend(membership.notice(&roles));
        let authorization = file.global.authorization.as_ref();
        let is_secured = file.global.tls.as_ref().is_some_and(|tls| {
            !tls.remote_clusters.is_empty() && tls.plaintext_remote_clusters.is_empty()
        });
        let metrics = address::metrics(file.global.metrics.as_ref(), broadcast)?;
        Ok(Self {
            cluster_token: cluster_token(authorization, is_secured)?,
            http: http(&file.services, &roles),
            authorization: crate::authorization::authorization(authorization)?,
            notices,
            origin: None,
            memory_budget_mib: file.global.memory_budget_mib.filter(|mib| *mib > 0),
            proxy_remote_clusters: file.global.proxy_remote_clusters,
            log_filter: log_filter(file.log.level.as_deref())?,
            log_json: json_logs(file.log.format.as_deref())?,
            membership,
            datastore,
            visibility,
            secondary_visibility,
            archival: Default::default(),
            cluster,
            tls: tls(file.global.tls, &roles, metrics, authorization)?,
            metrics,
            statsd: None,
            redirection: file.dc_redirection_policy.policy,
            dynamic: dynamic(file.dynamic_config_client)?,
            roles,
        })
    }
}

/// Temporal's levels have names that a filter does not know.
fn log_filter(level: Option<&str>) -> Result<Option<String>, ConfigError> {
    let folded = level.map(|level| level.trim().to_ascii_lowercase());
    // Module names in a filter are case-sensitive.
    let is_filter = level.is_some_and(|level| level.contains(['=', ',']));
    Ok(match if is_filter { level } else { folded.as_deref() } {
        None | Some("") => None,
        Some(number @ ("0" | "1" | "2" | "3" | "4" | "5")) => Some(number.into()),
        Some("fatal" | "panic" | "dpanic") => Some("error".into()),
        Some("warning") => Some("warn".into()),
        // A single word that is no level would be taken for the name of a module.
        Some(word)
            if !word.contains(['=', ','])
                && !["off", "error", "warn", "info", "debug", "trace"].contains(&word) =>
        {
            return Err(ConfigError::value(
                "log.level",
                format!("`{word}` is not a log level; use debug, info, warn, error or off"),
            ));
        }
        Some(filter) => Some(filter.into()),
    })
}

fn json_logs(format: Option<&str>) -> Result<bool, ConfigError> {
    match format {
        None | Some("console" | "text" | "pretty") => Ok(false),
        Some("json") => Ok(true),
        Some(other) => Err(ConfigError::value(
            "log.format",
            format!("`{other}` is neither `json` nor `console`"),
        )),
    }
}

fn roles(
    services: &BTreeMap<String, file::Service>,
    broadcast: Option<IpAddr>,
) -> Result<BTreeMap<Role, RoleAddress>, ConfigError> {
    for name in services.keys().filter(|name| *name != INTERNAL_FRONTEND) {
        name.parse::<Role>()
            .map_err(|e| ConfigError::value(format!("services.{name}"), e.to_string()))?;
    }
    let mut roles = BTreeMap::new();
    for role in Role::ALL {
        let rpc = services
            .get(role.as_str())
            .map(|s| s.rpc.clone())
            .unwrap_or_default();
        let (grpc, gossip) = RoleAddress::default_ports(role);
        let key = format!("services.{role}.rpc.bindOnIP");
        let ip: IpAddr = match &rpc.bind_on_ip {
            Some(text) if rpc.bind_on_local_host && text != "127.0.0.1" => {
                return Err(ConfigError::value(
                    key,
                    "cannot be combined with bindOnLocalHost; remove one",
                ));
            }
            Some(text) => address::listen_ip(address::ip_at(&key, text)?, broadcast),
            None => Ipv4Addr::LOCALHOST.into(),
        };
        let is_http = rpc.http_port.is_some_and(|port| port != 0);
        for (key, is_set) in [("peerPort", rpc.peer_port.is_some()), ("httpPort", is_http)] {
            if is_set && role != Role::Frontend {
                return Err(ConfigError::value(
                    format!("services.{role}.rpc.{key}"),
                    "is valid only for the frontend service",
                ));
            }
        }
        let address = RoleAddress {
            grpc: SocketAddr::new(ip, rpc.grpc_port.unwrap_or(grpc)),
            membership: SocketAddr::new(ip, rpc.membership_port.unwrap_or(gossip)),
            peer: rpc.peer_port.map(|port| SocketAddr::new(ip, port)),
        };
        roles.insert(role, address);
    }
    Ok(roles)
}

/// The HTTP API, beside the frontend's gRPC port.
fn http(
    services: &BTreeMap<String, file::Service>,
    roles: &BTreeMap<Role, RoleAddress>,
) -> Option<HttpConfig> {
    let rpc = &services.get(Role::Frontend.as_str())?.rpc;
    let port = rpc.http_port.filter(|port| *port != 0)?;
    let ip = roles.get(&Role::Frontend)?.grpc.ip();
    Some(HttpConfig {
        at: SocketAddr::new(ip, port),
        headers: rpc.http_additional_forwarded_headers.clone(),
    })
}

fn cluster(
    metadata: &file::ClusterMetadata,
    shards: i32,
    roles: &BTreeMap<Role, RoleAddress>,
) -> Result<ClusterConfig, ConfigError> {
    let name = metadata
        .current_cluster_name
        .clone()
        .unwrap_or_else(|| "active".into());
    let increment = metadata.failover_version_increment.unwrap_or(10);
    let own = metadata.cluster_information.get(&name);
    if own.is_none() && !metadata.cluster_information.is_empty() {
        return Err(ConfigError::value(
            "clusterMetadata.clusterInformation",
            format!(
                "has no entry for the current cluster `{name}`; add one with its initialFailoverVersion and rpcAddress"
            ),
        ));
    }
    if own.is_some_and(|o| o.enabled == Some(false)) {
        return Err(ConfigError::value(
            format!("clusterMetadata.clusterInformation.{name}.enabled"),
            "must be true for the current cluster",
        ));
    }
    let initial = own.map_or(1, |o| o.initial_failover_version);
    if !(1..i64::from(i32::MAX)).contains(&increment) || initial < 1 || initial >= increment {
        return Err(ConfigError::value(
            format!("clusterMetadata.clusterInformation.{name}.initialFailoverVersion"),
            format!(
                "{initial} must be at least 1 and less than failoverVersionIncrement ({increment})"
            ),
        ));
    }
    let frontend = roles
        .get(&Role::Frontend)
        .map(|a| a.grpc.to_string())
        .unwrap_or_default();
    Ok(ClusterConfig {
        master: metadata
            .master_cluster_name
            .clone()
            .unwrap_or_else(|| name.clone()),
        global_namespaces: metadata.enable_global_namespace,
        initial_failover_version: initial,
        failover_version_increment: increment,
        rpc_address: own
            .map(|o| o.rpc_address.clone())
            .filter(|a| !a.is_empty())
            .unwrap_or(frontend),
        http_address: own.and_then(|o| o.http_address.clone()).unwrap_or_default(),
        shards,
        name,
    })
}

fn membership(
    membership: &file::Membership,
    broadcast: Option<IpAddr>,
    alone: bool,
) -> Result<MembershipConfig, ConfigError> {
    let join_within = positive_duration(
        "global.membership.maxJoinDuration",
        membership.max_join_duration.as_deref(),
    )?;
    Ok(MembershipConfig {
        broadcast,
        join_within: join_within.unwrap_or(Duration::from_secs(30)),
        alone,
    })
}

fn dynamic(
    client: Option<file::DynamicConfigClient>,
) -> Result<Option<DynamicConfig>, ConfigError> {
    let Some(client) = client else {
        return Ok(None);
    };
    let interval = positive_duration(
        "dynamicConfigClient.pollInterval",
        client.poll_interval.as_deref(),
    )?;
    if client.filepath.as_os_str().is_empty() {
        return Err(ConfigError::value(
            "dynamicConfigClient.filepath",
            "must name the dynamic configuration file",
        ));
    }
    Ok(Some(DynamicConfig {
        path: client.filepath,
        interval: interval.unwrap_or(Duration::from_secs(10)),
    }))
}

/// Like [`duration`], but 0 counts as absent, so that the default applies.
pub(super) fn positive_duration(
    key: &str,
    text: Option<&str>,
) -> Result<Option<Duration>, ConfigError> {
    Ok(duration(key, text)?.filter(|duration| !duration.is_zero()))
}

pub(super) fn duration(key: &str, text: Option<&str>) -> Result<Option<Duration>, ConfigError> {
    text.map(|t| {
        parse_duration(t).ok_or_else(|| {
            ConfigError::value(key, format!("`{t}` is not a duration like 10s or 1m30s"))
        })
    })
    .transpose()
}
