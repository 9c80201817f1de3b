//! The cluster directory: this cluster and those it is connected with, from rows that are guarded by
//! versions. A reading that does not hold together is rejected whole and the known one stays.

use std::{collections::HashMap, fmt, sync::Arc};

use arc_swap::ArcSwap;
use bytes::Bytes;
use cluster_runtime::{Random, Settings, Tasks};
use proto_ids::{ClusterName, FailoverVersion, FormatLevel, Release};
use proto_replication::temporal::server::api::adminservice::v1::DescribeClusterResponse;
use schema_store::{StoreError, cluster::ClusterStore};
use tokio::sync::watch;

use crate::{
    again::Again,
    error::Refusal,
    namespace::Namespace,
    rules::{self, OwnCluster, Topology},
};

pub mod adopt;
mod database_id;
mod format_level;
pub mod key;
mod record;
mod refresh;
pub mod release;
pub mod restored;
pub mod rollback;

use key::SharedKeys;
pub(crate) use refresh::REFRESH_INTERVAL;
use rollback::Rollback;

/// Tries of a write that others keep overtaking at start.
const TRIES: usize = 5;

/// A cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    /// Its name.
    pub name: ClusterName,
    /// Its UUID.
    pub cluster_id: String,
    /// Its versions modulo the increment; also its number on the wire.
    pub initial_failover_version: i64,
    /// The same in all connected clusters.
    pub failover_version_increment: i64,
    /// Its history shards.
    pub shard_count: i32,
    /// Its frontend.
    pub address: String,
    /// Its HTTP API.
    pub http_address: String,
    /// Whether this cluster talks to it.
    pub connection_enabled: bool,
    /// Whether histories are pulled from it.
    pub replication_enabled: bool,
    /// Whether it knows global namespaces.
    pub is_global_namespace_enabled: bool,
    /// Free text by key.
    pub tags: HashMap<String, String>,
    /// For this cluster, its active format level; `None` until a release that announces levels sets it.
    pub format_level: Option<FormatLevel>,
    /// For a remote cluster, the release that it last announced; `None` for a Temporal cluster.
    pub release: Option<Release>,
    /// For a remote cluster, the id that it last announced in place of the registered one. A rebuild
    /// or a restore gives a cluster a new id. See [`Self::database_id`].
    pub announced_id: Option<String>,
    /// For this cluster, the last time that its database went back in time.
    pub rollback: Option<Rollback>,
    /// The stored row's version.
    pub row_version: i64,
}

/// The directory. Cheap to clone; clones are the same.
#[derive(Clone)]
pub struct Clusters(Arc<ClustersInner>);

struct ClustersInner {
    store: Option<Arc<dyn ClusterStore>>,
    keys: watch::Sender<SharedKeys>,
    topology: ArcSwap<Topology>,
    changed: watch::Sender<u64>,
    again: Again,
}

impl ClusterInfo {
    /// A remote cluster from what it said about itself, and how it is to be treated.
    pub fn described(
        said: DescribeClusterResponse,
        address: String,
        connection_enabled: bool,
        replication_enabled: bool,
    ) -> Self {
        Self {
            format_level: None,
            release: release::announced(&said),
            name: said.cluster_name.into(),
            cluster_id: said.cluster_id,
            initial_failover_version: said.initial_failover_version,
            failover_version_increment: said.failover_version_increment,
            shard_count: said.history_shard_count,
            address,
            http_address: said.http_address,
            connection_enabled,
            replication_enabled,
            is_global_namespace_enabled: said.is_global_namespace_enabled,
            tags: said.tags,
            announced_id: None,
            rollback: None,
            row_version: 0,
        }
    }
}

impl Clusters {
    /// Refuses a database of another cluster, writes this cluster's own row, reads the directory and keeps it fresh by a task of the group.
    pub async fn start(
        own: &OwnCluster,
        store: Arc<dyn ClusterStore>,
        settings: Settings,
        random: &Random,
        tasks: &Tasks,
    ) -> Result<Self, Refusal> {
        let keys = boot(own, store.as_ref(), random).await?;
        let topology = read(own.name.clone(), store.as_ref()).await?.topology;
        rules::check_directory(&topology)?;
        let clusters = Self::of(Some(store), topology, keys);
        clusters.keep_fresh(settings, tasks);
        Ok(clusters)
    }

    /// A directory of exactly these, for tests.
    pub fn fixed(current: ClusterInfo, others: Vec<ClusterInfo>) -> Self {
        let name = current.name.clone();
        let all = others.into_iter().chain([current]);
        let clusters = all.map(|c| (c.name.clone(), Arc::new(c))).collect();
        Self::of(
            None,
            Topology {
                current: name,
                clusters,
            },
            SharedKeys::fresh(&Random::system()),
        )
    }

    fn of(store: Option<Arc<dyn ClusterStore>>, topology: Topology, keys: SharedKeys) -> Self {
        Self(Arc::new(ClustersInner {
            store,
            keys: watch::Sender::new(keys),
            topology: ArcSwap::from_pointee(topology),
            changed: watch::Sender::new(0),
            again: Again::default(),
        }))
    }

    /// The secrets by which the processes of this cluster know each other, as they are now.
    pub fn shared_keys(&self) -> SharedKeys {
        self.0.keys.borrow().clone()
    }

    /// This cluster.
    pub fn current(&self) -> Arc<ClusterInfo> {
        let topology = self.0.topology.load();
        // `start` and `refresh` admit no directory without the current cluster.
        topology
            .clusters
            .get(&topology.current)
            .cloned()
            .unwrap_or_default()
    }

    /// This cluster's name.
    pub fn current_name(&self) -> ClusterName {
        self.0.topology.load().current.clone()
    }

    /// The cluster with this name.
    pub fn get(&self, name: &ClusterName) -> Option<Arc<ClusterInfo>> {
        self.0.topology.load().clusters.get(name).cloned()
    }

    /// The cluster with this initial version, which is also its number on the wire.
    pub fn by_id(&self, initial_failover_version: i64) -> Option<Arc<ClusterInfo>> {
        self.0
            .topology
            .load()
            .by_initial(initial_failover_version)
            .cloned()
    }

    /// The same; a host that does not know it reads the rows once more, since another one may have added it.
    pub async fn resolve_id(&self, initial_failover_version: i64) -> Option<Arc<ClusterInfo>> {
        let known = self.by_id(initial_failover_version);
        if known.is_some() {
            return known;
        }
        self.0.again.look(self.refresh()).await;
        self.by_id(initial_failover_version)
    }

    /// Reads the rows again unless all `names` are connected, because another host may have added one.
    pub(crate) async fn resolve_all(&self, names: &[ClusterName]) {
        let is_connected = |name| self.get(name).is_some_and(|c| c.connection_enabled);
        if !names.iter().all(is_connected) {
            self.0.again.look(self.refresh()).await;
        }
    }

    /// All, this one included, by name.
    pub fn all(&self) -> Vec<Arc<ClusterInfo>> {
        self.0.topology.load().clusters.values().cloned().collect()
    }

    /// The same as [`Topology::stranger_to`], of those known now.
    pub fn stranger_to(
        &self,
        namespace: &Namespace,
        speaks_for: impl Fn(&str) -> bool,
    ) -> Option<ClusterName> {
        let topology = self.0.topology.load();
        topology.stranger_to(namespace, speaks_for)
    }

    /// The other cluster that somebody speaks for; none for those who speak for this one, or for none.
    pub fn other_named(&self, speaks_for: impl Fn(&str) -> bool) -> Option<ClusterName> {
        let topology = self.0.topology.load();
        let mut spoken_for = topology.clusters.keys().filter(|c| speaks_for(c.as_str()));
        let first = spoken_for.next()?;
        let is_own = |c: &ClusterName| *c == topology.current;
        (!is_own(first) && !spoken_for.any(is_own)).then(|| first.clone())
    }

    /// All others that this cluster talks to.
    pub fn remotes(&self) -> Vec<Arc<ClusterInfo>> {
        let topology = self.0.topology.load();
        let others = topology
            .clusters
            .values()
            .filter(|c| c.name != topology.current);
        others.filter(|c| c.connection_enabled).cloned().collect()
    }

    /// The directory as the rules see it.
    pub fn topology(&self) -> Arc<Topology> {
        self.0.topology.load_full()
    }

    /// The cluster that owns a version of a global namespace.
    pub fn cluster_of(&self, version: FailoverVersion) -> ClusterName {
        self.0.topology.load().cluster_of(version)
    }

    /// Whether `cluster` owns `version` and may have written two histories under it, because its
    /// database went back in time. True for at most one cluster. Where two intact copies of a run
    /// first differ at an event of this version, that cluster's copy is the second one.
    pub fn is_suspect(
        &self,
        namespace: &Namespace,
        cluster: &ClusterName,
        version: FailoverVersion,
    ) -> bool {
        self.cluster_of(version) == *cluster && namespace.suspect_versions.covers(cluster, version)
    }

    /// Changes whenever the directory changed.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.0.changed.subscribe()
    }

    /// Adds a remote cluster, or changes how it is treated. `remote` is what the remote said about itself.
    pub async fn upsert(&self, mut remote: ClusterInfo) -> Result<(), Refusal> {
        // Hosts also write the row, when the remote cluster announces another release.
        let mut tries = 1;
        while !self.try_upsert(&mut remote).await? {
            if tries == TRIES {
                return Err(Refusal::invalid(
                    "Cannot update remote cluster due to update immutable fields",
                ));
            }
            tries += 1;
        }
        tracing::info!(remote_cluster = %remote.name, address = remote.address,
            connection_enabled = remote.connection_enabled, "remote cluster added or updated");
        self.refresh().await
    }

    /// Returns false if another writer changed the row first.
    async fn try_upsert(&self, remote: &mut ClusterInfo) -> Result<bool, Refusal> {
        let store = self.store()?;
        let topology = read(self.current_name(), store.as_ref()).await?.topology;
        rules::check_remote(&topology, remote)?;
        remote.row_version = topology
            .clusters
            .get(&remote.name)
            .map_or(0, |c| c.row_version);
        let mut wanted = topology.clone();
        wanted
            .clusters
            .insert(remote.name.clone(), Arc::new(remote.clone()));
        rules::check_directory(&wanted)?;
        self.compare_and_set(remote, Bytes::new()).await
    }

    /// Writes the row if it is still at `info.row_version`, and returns whether it was.
    async fn compare_and_set(&self, info: &ClusterInfo, secret: Bytes) -> Result<bool, Refusal> {
        let row = record::encode(info, secret);
        match self.store()?.cluster_put(row).await {
            Ok(()) => Ok(true),
            Err(StoreError::Conflict(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Forgets a remote cluster. `namespaces` are all of this cluster's.
    pub async fn remove<'a>(
        &self,
        name: &ClusterName,
        namespaces: impl IntoIterator<Item = &'a Namespace>,
    ) -> Result<(), Refusal> {
        let store = self.store()?;
        let topology = read(self.current_name(), store.as_ref()).await?.topology;
        rules::check_removal(&topology, name, namespaces)?;
        if !topology.clusters.contains_key(name) {
            return Err(Refusal::ClusterNotFound(name.to_string()));
        }
        store.cluster_delete(name).await?;
        tracing::info!(remote_cluster = %name, "remote cluster removed");
        self.refresh().await
    }

    fn store(&self) -> Result<&Arc<dyn ClusterStore>, Refusal> {
        self.0
            .store
            .as_ref()
            .ok_or_else(|| Refusal::Precondition("the cluster metadata is read-only".to_owned()))
    }

    fn publish(&self, topology: Topology) {
        if **self.0.topology.load() != topology {
            self.0.topology.store(Arc::new(topology));
            self.0.changed.send_modify(|n| *n += 1);
        }
    }
}

impl fmt::Debug for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topology = self.0.topology.load();
        write!(
            f,
            "Clusters({} of {})",
            topology.current,
            topology.clusters.len()
        )
    }
}

/// All rows, and whose database they are in.
struct Directory {
    topology: Topology,
    /// Clusters that started on this database, with their secret. More than one only in the midst of
    /// [`adopt::adopt`].
    owners: Vec<(ClusterName, Bytes)>,
}

impl Directory {
    fn owner_names(&self) -> Vec<&ClusterName> {
        self.owners.iter().map(|(name, _)| name).collect()
    }

    fn keys_of(&self, cluster: &ClusterName) -> Option<SharedKeys> {
        let own = self.owners.iter().find(|(name, _)| name == cluster);
        own.map(|(_, secret)| SharedKeys::stored(secret.clone()))
    }
}

async fn read(current: ClusterName, store: &dyn ClusterStore) -> Result<Directory, Refusal> {
    let mut clusters = std::collections::BTreeMap::new();
    let mut owners = Vec::new();
    for row in store.cluster_list().await? {
        let (info, secret) = record::decode(&row).map_err(|e| {
            StoreError::Corrupt(format!(
                "cannot decode the metadata of cluster {}: {e}",
                row.name
            ))
        })?;
        if !secret.is_empty() {
            owners.push((row.name.clone(), secret));
        }
        clusters.insert(row.name, Arc::new(info));
    }
    Ok(Directory {
        topology: Topology { current, clusters },
        owners,
    })
}

/// Checks that the database is this cluster's, and only then writes its row.
async fn boot(
    own: &OwnCluster,
    store: &dyn ClusterStore,
    random: &Random,
) -> Result<SharedKeys, Refusal> {
    let mut said = false;
    for _ in 0..TRIES {
        let directory = read(own.name.clone(), store).await?;
        rules::check_owner(&directory.topology, &directory.owner_names())?;
        let stored = directory.topology.clusters.get(&own.name);
        let (info, overruled) =
            rules::boot(stored.map(AsRef::as_ref), own, || random.uuid().to_string());
        let mut wanted = directory.topology.clone();
        wanted
            .clusters
            .insert(own.name.clone(), Arc::new(info.clone()));
        rules::check_directory(&wanted)?;
        if !std::mem::replace(&mut said, true) {
            for text in overruled {
                tracing::warn!(cluster = %own.name, "stored cluster metadata overrides the configuration: {text}");
            }
        }
        let known = directory.keys_of(&own.name);
        let is_stored = known.is_some() && stored.is_some_and(|s| **s == info);
        let keys = known.unwrap_or_else(|| SharedKeys::fresh(random));
        if is_stored {
            return Ok(keys);
        }
        match store
            .cluster_put(record::encode(&info, keys.to_stored()))
            .await
        {
            Ok(()) => return Ok(keys),
            // Another process of this cluster starts at the same time.
            Err(StoreError::Conflict(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(Refusal::Contended)
}
