//! One node: a process's part of a cluster, with the roles it plays. The only place that knows every crate.
//!
//! Start: store, namespaces, listeners, membership, clients, roles, then serving. Stop: readiness off, ports
//! closed, calls drained, shards handed over, lanes emptied.

mod archival;
mod backups;
mod clients;
mod context;
mod database_watch;
mod failover;
mod format_level;
mod ground;
mod health;
mod host_files;
mod lanes;
pub(crate) mod memory;
mod observing;
mod parallelism;
mod probe;
mod reload;
mod replication_pause;
mod request_limit;
mod roles;
mod serve;
mod workers;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use anyhow::Context;
use cluster_frontend::Readiness;
use cluster_membership::{Membership, Role};
use cluster_runtime::{Env, Metrics, Tasks};
use cluster_shard::Shards;
use namespaces::{Clusters, Manager, Registry};
use schema_store::Store;
use tokio::time::{Instant, timeout_at};

use crate::{active_health::ActiveHealth, config::NodeConfig, throttle::throttled};

pub(crate) use archival::provider_problems;
pub(crate) use context::own_cluster;
pub(crate) use format_level::SETTINGS;
use ground::Ground;
pub(crate) use health::Health;
pub use observing::is_dead_letters;
pub(crate) use parallelism::SETTINGS as PARALLELISM_SETTINGS;

/// How long a stop may take.
const STOP_WITHIN: Duration = Duration::from_secs(20);
/// The part of that time that is reserved for the SQLite checkpoint.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(2);
/// Time for load balancers and clients to see that the node is not ready any more.
const UNREADY_FIRST: Duration = Duration::from_millis(50);

/// How long a stopping node may take to release its shards before it leaves the ring.
const RELEASE_BEFORE_LEAVING: Duration = Duration::from_millis(500);

/// The store of a node.
pub enum NodeStore {
    /// The databases that the configuration names.
    Configured,
    /// This one, whatever the configuration names.
    Given(Store),
}

/// A running node.
pub struct Node {
    name: String,
    tasks: Tasks,
    metrics: Metrics,
    membership: Membership,
    readiness: Readiness,
    health: Health,
    shards: Option<Shards>,
    registry: Registry,
    manager: Manager,
    clusters: Clusters,
    addresses: BTreeMap<Role, SocketAddr>,
    peer_address: Option<SocketAddr>,
    http_address: Option<SocketAddr>,
    metrics_address: Option<SocketAddr>,
    /// The database, for what is to be done when all are gone.
    databases: Vec<schema_sql::Options>,
}

impl Node {
    /// Starts the roles. When this returns the node serves.
    pub async fn start(
        env: Env,
        store: NodeStore,
        config: NodeConfig,
        roles: &BTreeSet<Role>,
    ) -> anyhow::Result<Self> {
        Self::start_with_witness(env, store, config, roles, None).await
    }

    /// `witness` applies unless a live setting names one.
    pub(crate) async fn start_with_witness(
        env: Env,
        store: NodeStore,
        mut config: NodeConfig,
        roles: &BTreeSet<Role>,
        witness: Option<SocketAddr>,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!(
            !roles.is_empty(),
            "no service to run; specify at least one of frontend, history, matching, worker"
        );
        if matches!(store, NodeStore::Configured) && roles.contains(&Role::History) {
            crate::datastore::pool_size::follow_cores(&mut config, &env).await;
        }
        let tasks = Tasks::new(config.cluster.name.clone());
        match Self::start_in(env, store, &config, roles, witness, &tasks).await {
            Ok(node) => {
                tracing::info!(
                    cluster = %node.name,
                    roles = roles.iter().map(|r| r.as_str()).collect::<Vec<_>>().join(","),
                    member = %node.membership.me().id,
                    frontend = node.address(Role::Frontend).map(tracing::field::display),
                    "node started"
                );
                Ok(node)
            }
            Err(error) => {
                tasks.shutdown(Duration::from_secs(2)).await;
                Err(error)
            }
        }
    }

    async fn start_in(
        env: Env,
        store: NodeStore,
        config: &NodeConfig,
        roles: &BTreeSet<Role>,
        witness: Option<SocketAddr>,
        tasks: &Tasks,
    ) -> anyhow::Result<Self> {
        let ground = Ground::lay(&env, config, tasks).await?;
        let metrics = ground.metrics.clone();
        let settings_file = ground.settings_file.clone();
        let (health, active) = (Health::new(), ActiveHealth::default());
        let metrics_address = match config.metrics {
            Some(at) => Some(
                ground
                    .tell(&env.network, at, &health, &active, tasks)
                    .await?,
            ),
            None => None,
        };
        let databases = match store {
            NodeStore::Configured => crate::datastore::sql_databases(config),
            NodeStore::Given(_) => Vec::new(),
        };
        let mut context =
            context::NodeContext::build(env, store, config, roles, ground, witness, tasks).await?;
        (context.rollback_guard().start(&metrics, tasks).await)
            .context("cannot check the database for a rollback")?;
        active.attach(context.registry.clone(), context.clusters.current_name());
        observing::program(&metrics);
        observing::namespaces(
            context.registry.clone(),
            context.clusters.clone(),
            &metrics,
            tasks,
        );
        let listeners = serve::Listeners::bind(config, roles, &context).await?;
        let membership = context.join(config, roles, &listeners, tasks).await?;
        format_level::start(&context, &membership, tasks).await?;
        let config_file = reload::start(config, &context, tasks);
        host_files::start(
            config,
            config_file,
            settings_file,
            &context,
            &membership,
            tasks,
        );
        // Without live settings no limit can ever be set.
        if config.dynamic.is_some() {
            context.store = throttled(
                context.store,
                &context.settings,
                &context.overload,
                &membership,
            );
        }
        let running = roles::run(config, roles, &context, &membership, tasks).await?;
        if let Some(monitor) = &running.monitor {
            let policy = roles::forwarding_policy(config);
            active.follow(
                monitor.clone(),
                membership.clone(),
                policy,
                context.settings.clone(),
            );
        }
        let addresses = listeners.addresses();
        let (peer_address, http_address) = (listeners.peer_address(), listeners.http_address());
        if let Some(shards) = &running.shards {
            health.attach(shards.clone());
        }
        health
            .follow(
                context.store.cluster.clone(),
                membership.clone(),
                context.overload.clone(),
                tasks,
            )
            .await;
        listeners.serve(&running, &health, tasks);
        if !config.membership.alone {
            wait_for_others(config, &membership).await;
        }
        running.readiness.set(true);
        health.set_live(true);
        Ok(Self {
            name: config.cluster.name.clone(),
            tasks: tasks.clone(),
            metrics,
            membership,
            readiness: running.readiness.clone(),
            health,
            shards: running.shards.clone(),
            registry: context.registry,
            manager: context.manager,
            clusters: context.clusters,
            addresses,
            peer_address,
            http_address,
            metrics_address,
            databases,
        })
    }

    /// Where a role is served; `None` for roles this node does not play.
    pub fn address(&self, role: Role) -> Option<SocketAddr> {
        self.addresses.get(&role).copied()
    }

    /// The frontend's second port, for other clusters.
    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.peer_address
    }

    /// The HTTP API.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http_address
    }

    /// Where metrics are served.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// The cluster's name.
    pub fn cluster(&self) -> &str {
        &self.name
    }

    /// Changes namespaces.
    pub fn manager(&self) -> &Manager {
        &self.manager
    }

    /// Namespaces as they are.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The cluster directory.
    pub fn clusters(&self) -> &Clusters {
        &self.clusters
    }

    /// All metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Whether the barrier of a switchover refuses writes of some namespace on this node's shards.
    pub fn has_frozen_namespaces(&self) -> bool {
        (self.shards.as_ref()).is_some_and(|shards| !shards.frozen().is_empty())
    }

    /// Returns when something broke that the node cannot live without.
    pub async fn failed(&self) -> anyhow::Error {
        anyhow::anyhow!("{}", self.tasks.failed().await)
    }

    /// Ends at once, wherever each task is, as a crash does. What was written stays written.
    pub async fn kill(self) {
        self.tasks.kill().await;
    }

    /// Stops in order; an error says what held on. All steps share one deadline of 20 seconds.
    pub async fn stop(self) -> anyhow::Result<()> {
        tracing::info!(cluster = %self.name, "node stopping");
        let deadline = Instant::now() + STOP_WITHIN;
        self.health.set_live(false);
        self.readiness.set(false);
        tokio::time::sleep(UNREADY_FIRST).await;
        self.release_shards_and_leave(deadline - STOP_WITHIN / 2)
            .await;
        let left = (deadline - CHECKPOINT_WITHIN).saturating_duration_since(Instant::now());
        let ended = self.tasks.shutdown(left).await;
        for database in &self.databases {
            let checkpoint = async {
                anyhow::Ok(timeout_at(deadline, schema_sql::checkpoint(database)).await??)
            };
            if let Err(error) = checkpoint.await {
                // Nothing is lost: the log is part of the database, and the next start reads it.
                tracing::warn!(cluster = %self.name, error = format!("{error:#}"), "cannot checkpoint the write-ahead log; a copy of the database must include the -wal file");
            }
        }
        anyhow::ensure!(ended, "tasks were aborted at shutdown; the log lists them");
        Ok(())
    }

    /// Other hosts acquire the shards as soon as this one leaves, which would fence its last
    /// commits. It therefore releases the shards first, unless the store is slow.
    async fn release_shards_and_leave(&self, deadline: Instant) {
        let mut drain = std::pin::pin!(futures::future::maybe_done(async {
            if let Some(shards) = &self.shards {
                shards.drain().await;
            }
        }));
        // After a timeout, the release continues below.
        let _ = tokio::time::timeout(RELEASE_BEFORE_LEAVING, &mut drain).await;
        self.membership.leave().await;
        if timeout_at(deadline, drain).await.is_err() {
            tracing::warn!(cluster = %self.name, "timed out releasing shards; their next owner will recover them from the store");
        }
    }
}

/// A node of several waits for the roles it calls to be there, as long as configured, then serves anyway:
/// calls find them when they come.
async fn wait_for_others(config: &NodeConfig, membership: &Membership) {
    let waits = [Role::History, Role::Matching]
        .map(|role| membership.wait_for(role, 1, config.membership.join_within));
    for waited in futures::future::join_all(waits).await {
        if let Err(missing) = waited.context("cannot join the cluster") {
            tracing::warn!(cluster = %config.cluster.name, error = format!("{missing:#}"), "some services are not available yet");
        }
    }
}
