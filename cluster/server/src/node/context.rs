//! The context of a node that all its roles share: the store, namespaces and clusters, certificates, membership.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc};

use anyhow::Context;
use cluster_audit::{Action, Actor, AuditLog};
use cluster_authorization::{Authorization, AuthorizationDeps};
use cluster_jobs::{Election, Jobs};
use cluster_membership::{Join, KeySource, Keys, Member, Membership, Role, Roster, StoreContacts};
use cluster_rpc::{
    Channels, ClusterToken,
    guard::{AuthenticatedPeer, OtherClusters},
    web::WebClient,
};
use cluster_runtime::{Env, Metrics, Overload, Settings, Tasks};
use namespaces::{
    Clusters, Manager, ManagerOptions, Registry,
    clusters::{restored::Restored, rollback::RollbackGuard},
    rules::OwnCluster,
};
use replication_peer::remotes::Remotes;
use replication_witness::Witness;
use schema_store::{
    Store,
    observed::{Observer, observed},
};

use crate::{
    config::NodeConfig,
    datastore,
    node::{
        NodeStore, format_level, ground::Ground, memory::MemoryBudget, observing, serve::Listeners,
    },
    revocations,
    tls::Certificates,
};

pub(super) struct NodeContext {
    pub(super) store: Store,
    pub(super) archives: cluster_archive::LiveArchives,
    pub(super) store_name: &'static str,
    pub(super) visibility_name: &'static str,
    pub(super) settings: Settings,
    pub(super) metrics: Metrics,
    pub(super) overload: Overload,
    pub(super) env: Env,
    pub(super) registry: Registry,
    pub(super) clusters: Clusters,
    pub(super) manager: Manager,
    pub(super) witness: Witness,
    /// The member rows; `None` for a cluster of one process.
    pub(super) contacts: Option<Arc<StoreContacts>>,
    /// Who changed what.
    pub(super) audit: AuditLog,
    pub(super) certificates: Certificates,
    /// Who may call what; `None` when nothing is checked.
    pub(super) authorization: Option<Authorization>,
    pub(super) memory: MemoryBudget,
    /// Calls web servers, through the environment's proxies.
    pub(super) web: WebClient,
    /// Channels to other clusters.
    pub(super) remote_channels: Channels,
    /// What this cluster shows to others beside a certificate.
    pub(super) cluster_token: ClusterToken,
}

impl NodeContext {
    pub(super) async fn build(
        env: Env,
        store: NodeStore,
        config: &NodeConfig,
        roles: &BTreeSet<Role>,
        ground: Ground,
        default_witness: Option<SocketAddr>,
        tasks: &Tasks,
    ) -> anyhow::Result<Self> {
        let Ground {
            settings,
            metrics,
            certificates,
            memory,
            web,
            ..
        } = ground;
        let (mut store, configured, [store_name, visibility_name]) = match store {
            NodeStore::Configured => {
                let opened = ConfiguredStore::open(config, roles, &metrics, tasks).await?;
                (opened.observed(), Some(opened), datastore::names(config))
            }
            NodeStore::Given(store) => (store, None, ["memory"; 2]),
        };
        if roles.contains(&Role::Worker) && (config.metrics.is_some() || env.is_simulated) {
            observing::dead_letters(store.queue.clone(), &metrics, tasks);
        }
        let supported = env.release.format_level;
        let own = OwnCluster {
            format_level: Some(format_level::target(supported, &settings)),
            ..own_cluster(config)
        };
        let restored = namespaces::clusters::restored::settle_if_copy(&own, &store, &env.random)
            .await
            .context("cannot initialize the restored database")?;
        if let Some(restored) = restored {
            tell_restored(&own, &restored);
        }
        let directory = store.cluster.clone();
        let clusters = Clusters::start(&own, directory, settings.clone(), &env.random, tasks)
            .await
            .context("cannot load the cluster metadata")?;
        clusters.check_format_level(supported)?;
        certificates.check_remotes(&clusters)?;
        revocations::remember(certificates.in_use.stores(), store.record.clone(), tasks).await?;
        if let Some(mut opened) = configured {
            // The stored shard count overrides the configured one.
            let shards = clusters.current().shard_count;
            let (main, stats) = (&opened.store, &opened.stats);
            opened.store.visibility =
                datastore::visibility::open(config, main, shards, stats, &settings, &metrics)
                    .await?;
            store = opened.observed();
        }
        let registry = Registry::start(&store, settings.clone(), tasks)
            .await
            .context("cannot load the namespaces")?;
        let options = ManagerOptions {
            master_cluster: config.cluster.master.as_str().into(),
        };
        let audit = AuditLog::new(
            store.audit.clone(),
            &config.cluster.name,
            env.clock.clone(),
            settings.clone(),
        );
        audit.start(tasks);
        let manager = Manager::new(
            options,
            store.namespace.clone(),
            registry.clone(),
            clusters.clone(),
            audit.clone(),
            env.clone(),
        );
        manager
            .ensure_system()
            .await
            .context("cannot create the system namespace")?;
        if roles.contains(&Role::Frontend) {
            audit_authorization(config.authorization.as_ref(), "a frontend starts", &audit);
        }
        let authorization = match &config.authorization {
            Some(options) if roles.contains(&Role::Frontend) => {
                let known = clusters.clone();
                let is_cluster = move |peer: &AuthenticatedPeer| {
                    let others = known.remotes();
                    others.iter().any(|c| peer.speaks_for(c.name.as_str()))
                };
                let deps = AuthorizationDeps {
                    security: certificates.authorizer.clone(),
                    web: web.clone(),
                    store: store.record.clone(),
                    metrics: &metrics,
                    audit: audit.clone(),
                    tasks,
                };
                let started = Authorization::start(options.clone(), deps, is_cluster);
                Some(started.await)
            }
            _ => None,
        };
        let cluster_token = match &config.cluster_token {
            Some(token) => {
                let header = token.header.parse();
                let header = header.context("global.authorization.authHeaderName")?;
                ClusterToken::from_file(token.file.clone(), header, token.is_required)
            }
            None => ClusterToken::default(),
        };
        let overload = Overload::new(settings.clone(), &metrics);
        if !env.is_simulated {
            overload.start(tasks);
        }
        let contacts = StoreContacts::new(store.cluster.clone(), env.clone());
        // Temporal never proxies gRPC, so a variable that is set for other traffic must not
        // redirect replication.
        let to_remotes = match config.proxy_remote_clusters {
            true => web.clone(),
            false => WebClient::new(env.network.clone()),
        };
        let remote_channels = certificates.remote_channels(&env, &settings, to_remotes);
        let default_witness = default_witness.map(|at| at.to_string()).unwrap_or_default();
        let witness = Witness::new(settings.clone(), remote_channels.clone(), default_witness);
        manager.set_witness(Arc::new(witness.clone()));
        Ok(Self {
            witness,
            archives: cluster_archive::LiveArchives::new(super::archival::open(config, &web)),
            memory,
            web,
            contacts: (!config.membership.alone).then(|| Arc::new(contacts)),
            overload,
            store,
            store_name,
            visibility_name,
            settings,
            metrics,
            registry,
            clusters,
            manager,
            audit,
            remote_channels,
            cluster_token,
            env,
            certificates,
            authorization,
        })
    }

    /// How the certificates of other clusters are known on the ports of this one.
    pub(super) fn other_clusters(&self) -> OtherClusters {
        let known = self.clusters.clone();
        OtherClusters::new(&self.metrics, self.audit.clone(), move |peer| {
            let other = known.other_named(|name| peer.speaks_for(name));
            other.map(|name| name.to_string())
        })
    }

    /// Clients of other clusters.
    pub(super) fn remotes(&self) -> Remotes {
        let remotes = Remotes::new(self.clusters.clone(), self.remote_channels.clone());
        let (store, clock) = (self.store.queue.clone(), self.env.clock.clone());
        remotes
            .with_contacts(replication_peer::contact::Contacts::new(store, clock))
            .with_token(self.cluster_token.clone())
            .with_tallies(self.store.queue.clone())
    }

    /// Reacts to a database that went back in time.
    pub(super) fn rollback_guard(&self) -> RollbackGuard {
        RollbackGuard {
            store: self.store.clone(),
            clusters: self.clusters.clone(),
            registry: self.registry.clone(),
            env: self.env.clone(),
        }
    }

    /// Returns the list of this cluster's hosts.
    pub(super) fn roster(&self, membership: &Membership) -> Roster {
        let release = self.env.release.clone();
        Roster::new(membership.clone(), release, self.contacts.clone())
    }

    /// The driver of a service's background jobs, which run until `tasks` stops.
    pub(super) fn jobs(&self, membership: &Membership, role: Role, tasks: &Tasks) -> Jobs {
        let election = Election::new(membership, role);
        Jobs::new(election, self.env.clock.clone(), &self.metrics, tasks)
    }

    /// The keys of gossip, which may change while this process runs.
    fn gossip_keys(&self) -> KeySource {
        let clusters = self.clusters.clone();
        Arc::new(move || {
            let keys = clusters.shared_keys();
            Keys {
                sealing: keys.current(),
                other: keys.other(),
            }
        })
    }

    /// Joins the others, or stays alone.
    pub(super) async fn join(
        &self,
        config: &NodeConfig,
        roles: &BTreeSet<Role>,
        listeners: &Listeners,
        tasks: &Tasks,
    ) -> anyhow::Result<Membership> {
        let reached = |at: SocketAddr| config.membership.announced(at);
        let bind = roles
            .iter()
            .next()
            .and_then(|role| config.roles.get(role))
            .map(|a| a.membership)
            .context("no service has a membership port")?;
        let listening = listeners.addresses();
        // A role without a listener is called within this process only, never dialled; whoever asks where it is learns
        // where the process is.
        let process = listening.values().next().copied().unwrap_or(bind);
        let at = |role: &Role| reached(listening.get(role).copied().unwrap_or(process));
        let member = Member {
            id: self.env.random.uuid().to_string(),
            gossip: reached(match config.membership.alone {
                true => process,
                false => bind,
            }),
            roles: roles.iter().map(|role| (*role, at(role))).collect(),
            incarnation: 0,
        };
        let Some(contacts) = self.contacts.clone() else {
            return Ok(Membership::alone(member));
        };
        let join = Join {
            member,
            bind,
            cluster: config.cluster.name.clone(),
            keys: self.gossip_keys(),
            metrics: self.metrics.clone(),
            contacts,
            timing: Default::default(),
        };
        Membership::join(join, &self.env, tasks)
            .await
            .with_context(|| format!("cannot listen for gossip on {bind}; check whether the membership port is in use"))
    }
}

/// Each start of a frontend records its authorization, also that there is none.
pub(super) fn audit_authorization(
    options: Option<&cluster_authorization::Options>,
    why: &str,
    audit: &AuditLog,
) {
    let action = Action {
        what: "ConfigureAuthorization".to_owned(),
        ..Default::default()
    };
    let after = options.map_or_else(|| "none".to_owned(), |options| options.brief());
    audit.happened(&Actor::server(why), action, after);
}

/// Logs the consequences of a database that was put back.
fn tell_restored(own: &OwnCluster, restored: &Restored) {
    tracing::warn!(cluster = %own.name, cluster_id = restored.cluster_id,
        "the database was restored from a backup; other clusters will treat it as a new database");
    for namespace in &restored.held {
        let option = cluster_runtime::terminal::shell_option("--namespace", namespace.as_ref());
        tracing::error!(%namespace,
            "namespace is blocked: it was active in this cluster, and other clusters may have writes newer \
             than the backup. Run `meridian namespace failover {option} --to CLUSTER` against \
             another cluster of the namespace to make that cluster active");
    }
}

/// This cluster, as the directory has it.
pub(crate) fn own_cluster(config: &NodeConfig) -> OwnCluster {
    let cluster = &config.cluster;
    OwnCluster {
        name: cluster.name.as_str().into(),
        initial_failover_version: cluster.initial_failover_version,
        failover_version_increment: cluster.failover_version_increment,
        shard_count: cluster.shards,
        address: cluster.rpc_address.clone(),
        http_address: cluster.http_address.clone(),
        // As a configured cluster is listed by Temporal's tools.
        connection_enabled: true,
        is_global_namespace_enabled: cluster.global_namespaces,
        ..Default::default()
    }
}

/// The default datastore of the configuration, and its metrics.
struct ConfiguredStore {
    store: Store,
    stats: Arc<schema_sql::Stats>,
    observer: Option<Arc<dyn Observer>>,
}

impl ConfiguredStore {
    async fn open(
        config: &NodeConfig,
        roles: &BTreeSet<Role>,
        metrics: &Metrics,
        tasks: &Tasks,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!(
            roles.len() == Role::ALL.len()
                || !(config.datastore.is_of_one_process() || config.visibility.is_of_one_process()),
            "an SQLite or in-memory store supports only one process; run all four services in one process, or use PostgreSQL or MySQL"
        );
        let stats = Arc::default();
        let (store, counters) = datastore::open_default(config, &stats).await?;
        let observer = config.metrics.map(|_| -> Arc<dyn Observer> {
            if let Some(counters) = counters {
                observing::log_counters(stats.clone(), counters, metrics, tasks);
            }
            observing::StoreMetrics::new(metrics)
        });
        Ok(Self {
            store,
            stats,
            observer,
        })
    }

    fn observed(&self) -> Store {
        match &self.observer {
            Some(observer) => observed(self.store.clone(), observer.clone()),
            None => self.store.clone(),
        }
    }
}
