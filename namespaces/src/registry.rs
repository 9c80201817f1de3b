//! Every host's view of the namespaces: a cache that a periodic look at the store's counter keeps fresh,
//! and that a local write updates at once. Reading never waits for the store. What it says may be old by one
//! refresh interval; writers check again where it matters.

mod changes;
mod paced;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use cluster_runtime::{Beat, Key, Settings, TaskKind, Tasks};
use parking_lot::RwLock;
use proto_ids::{ClusterName, NamespaceId, NamespaceName, maps::HashMap};
use proto_messages::temporal::api::nexus::v1::EndpointSpec;
use schema_store::{
    Store, StoreError,
    namespace::{NamespaceRecord, NamespaceStore},
};
use tokio::sync::{Mutex, watch};

pub use self::paced::PacedWatch;
use crate::{
    again::Again,
    clusters::rollback::HostEpoch,
    deployment_store::{DeploymentStore, decode},
    namespace::Namespace,
    rules::Endpoints,
};

/// How often the counter is looked at.
pub static REFRESH_INTERVAL: Key<Duration> = Key::new(
    "system.namespaceCacheRefreshInterval",
    Duration::from_secs(2),
    "How often each host checks for namespace changes. 0 means the default.",
)
.default_if_zero();

/// Rows read at once.
const PAGE: usize = 500;

/// All rows are read after this many checks, which finds rows that changed without the counter.
const FULL_EVERY: usize = 15;
/// That interval applies to each group of this many namespaces, so that its cost is constant.
const FULL_GROUP: usize = 100;

/// The namespaces of this cluster. Cheap to clone; clones are the same registry.
#[derive(Clone)]
pub struct Registry(Arc<RegistryInner>);

struct RegistryInner {
    store: Option<Arc<dyn NamespaceStore>>,
    deployments: Option<DeploymentStore>,
    current: RwLock<Snapshot>,
    changed: watch::Sender<u64>,
    /// Like `changed`, but silent when namespaces were only added.
    updated: watch::Sender<()>,
    /// Held while the snapshot is replaced, so that an older reading cannot overtake a newer one.
    refreshing: Mutex<i64>,
    again: Again,
    epoch: HostEpoch,
    settings: Settings,
}

#[derive(Default)]
struct Snapshot {
    by_id: HashMap<NamespaceId, Arc<Namespace>>,
    by_name: HashMap<NamespaceName, Arc<Namespace>>,
    synchronous: Arc<BTreeMap<NamespaceId, Arc<Namespace>>>,
}

impl Registry {
    /// A registry over the store, filled once, and kept fresh by a task of the group.
    pub async fn start(
        store: &Store,
        settings: Settings,
        tasks: &Tasks,
    ) -> Result<Self, StoreError> {
        let registry = Self::of(Some(store), Snapshot::default(), settings);
        registry.refresh().await?;
        let kept = registry.clone();
        let beat = tasks.beat();
        tasks.spawn_restarting(TaskKind::Background, "namespace-refresh", move || {
            let kept = kept.clone();
            async move { kept.keep_fresh(beat).await }
        });
        Ok(registry)
    }

    /// A registry of exactly these, for tests.
    pub fn fixed(namespaces: Vec<Namespace>) -> Self {
        Self::of(
            None,
            Snapshot::of(namespaces.into_iter().map(Arc::new)),
            Settings::new(),
        )
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    fn of(store: Option<&Store>, snapshot: Snapshot, settings: Settings) -> Self {
        Self(Arc::new(RegistryInner {
            settings,
            store: store.map(|store| store.namespace.clone()),
            deployments: store.map(DeploymentStore::new),
            current: RwLock::new(snapshot),
            updated: watch::Sender::new(()),
            changed: watch::Sender::new(0),
            refreshing: Mutex::new(-1),
            again: Again::default(),
            epoch: HostEpoch::default(),
        }))
    }

    /// The namespace with this id, as far as this host knows.
    pub fn by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>> {
        self.0.current.read().by_id.get(id).cloned()
    }

    /// The namespace with this name, as far as this host knows.
    pub fn by_name(&self, name: &NamespaceName) -> Option<Arc<Namespace>> {
        self.0.current.read().by_name.get(name).cloned()
    }

    /// The namespace with this name; asks the store about a name it does not know.
    pub async fn resolve(
        &self,
        name: &NamespaceName,
    ) -> Result<Option<Arc<Namespace>>, StoreError> {
        if let Some(known) = self.by_name(name) {
            return Ok(Some(known));
        }
        let Some(store) = &self.0.store else {
            return Ok(None);
        };
        let found = store.namespace_get_by_name(name).await?;
        self.learn(found).await
    }

    /// The namespace with this id; asks the store about an id it does not know.
    pub async fn resolve_id(&self, id: &NamespaceId) -> Result<Option<Arc<Namespace>>, StoreError> {
        if let Some(known) = self.by_id(id) {
            return Ok(Some(known));
        }
        let Some(store) = &self.0.store else {
            return Ok(None);
        };
        let found = store.namespace_get(id).await?;
        self.learn(found).await
    }

    /// All of them, by name.
    pub fn all(&self) -> Vec<Arc<Namespace>> {
        let mut all: Vec<_> = self.0.current.read().by_id.values().cloned().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// The synchronous namespaces by id. A change of any of them yields another allocation.
    pub fn synchronous(&self) -> Arc<BTreeMap<NamespaceId, Arc<Namespace>>> {
        self.0.current.read().synchronous.clone()
    }

    /// The namespace with this id, if it is synchronous. Cheap while no namespace is.
    pub fn synchronous_by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>> {
        self.0.current.read().synchronous.get(id).cloned()
    }

    /// Changes whenever any namespace changed, for this host.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.0.changed.subscribe()
    }

    /// Subscribes a task that scans all namespaces after each change.
    pub fn watch_paced(&self) -> PacedWatch {
        PacedWatch::new(self)
    }

    /// The database epoch to which this host's caches belong.
    pub fn epoch(&self) -> &HostEpoch {
        &self.0.epoch
    }

    /// Returns the number of namespaces.
    pub fn count(&self) -> usize {
        self.0.current.read().by_id.len()
    }

    /// Returns the store of deployments; `None` for a fixed registry.
    pub(crate) fn deployment_store(&self) -> Option<&DeploymentStore> {
        self.0.deployments.as_ref()
    }

    /// Returns the namespace of a stored row with its deployments. Reuses the cached ones.
    pub(crate) async fn load(&self, record: NamespaceRecord) -> Result<Namespace, StoreError> {
        let known = self.by_id(&record.id);
        self.load_with(record, known.as_deref()).await
    }

    async fn load_with(
        &self,
        record: NamespaceRecord,
        known: Option<&Namespace>,
    ) -> Result<Namespace, StoreError> {
        match self.deployment_store() {
            // Boxed, because the future of every call that resolves a namespace contains this one.
            Some(store) => Box::pin(store.load(record, known)).await,
            None => decode(&record),
        }
    }

    /// Adds a namespace that this host has just stored under the counter's value `version`.
    ///
    /// Reads the store only if this is an update and other writes are missing, since an update can
    /// depend on them. The periodic check finds the writes that precede a new namespace.
    pub(crate) async fn apply_write(
        &self,
        written: &Namespace,
        version: i64,
    ) -> Result<(), StoreError> {
        let mut seen = self.0.refreshing.lock().await;
        if *seen < version && self.by_id(&written.id).is_some() {
            drop(seen);
            return self.catch_up().await;
        }
        if *seen <= version {
            let record = NamespaceRecord {
                notification_version: version,
                ..written.to_record()
            };
            self.put_if_newer(Arc::new(self.load_with(record, Some(written)).await?));
        }
        if *seen == version {
            *seen += 1;
        }
        Ok(())
    }

    /// Reads all rows now.
    pub async fn refresh(&self) -> Result<(), StoreError> {
        let mut seen = self.0.refreshing.lock().await;
        self.read_all(&mut seen).await
    }

    /// `seen` is the locked `refreshing`.
    async fn read_all(&self, seen: &mut i64) -> Result<(), StoreError> {
        let Some(store) = &self.0.store else {
            return Ok(());
        };
        let epoch = self.0.epoch.get();
        // The counter first: a write between the two readings is then read again next time.
        let version = store.namespace_version().await?;
        if version < *seen {
            let evidence = format!("the namespace counter fell from {} to {version}", *seen);
            self.0.epoch.suspect(epoch, evidence);
        }
        let mut namespaces = Vec::new();
        let mut after = None;
        loop {
            let page = store.namespace_list(after, PAGE).await?;
            after = page.last().map(|r| r.name.clone());
            let done = page.len() < PAGE;
            for record in page {
                let name = record.name.clone();
                match self.load(record).await {
                    Ok(namespace) => namespaces.push(Arc::new(namespace)),
                    // One unreadable row must not hide the others.
                    Err(StoreError::Corrupt(error)) => {
                        tracing::error!(namespace = %name, %error, "cannot decode a stored namespace");
                    }
                    Err(error) => return Err(error),
                }
            }
            if done {
                break;
            }
        }
        *seen = version;
        self.publish(Snapshot::of(namespaces));
        Ok(())
    }

    /// Replaces all namespaces, for tests on a fixed registry.
    pub fn set(&self, namespaces: Vec<Namespace>) {
        self.publish(Snapshot::of(namespaces.into_iter().map(Arc::new)));
    }

    async fn keep_fresh(&self, beat: Beat) {
        let settings = self.settings();
        let mut looks = 0;
        loop {
            beat.sleep(settings.get(&REFRESH_INTERVAL)).await;
            looks = (looks + 1) % (FULL_EVERY * self.count().div_ceil(FULL_GROUP).max(1));
            let read = match looks {
                0 => self.refresh().await,
                _ => self.catch_up().await,
            };
            if let Err(error) = read {
                tracing::warn!(%error, "cannot read the namespaces; using cached data");
            }
        }
    }

    /// Id and spec of the Nexus endpoint that a cluster has under this id, or else under this name. One that is not known is
    /// looked for in the store: it may have been made a moment ago.
    pub async fn endpoint(
        &self,
        here: &ClusterName,
        id: &str,
        name: &str,
    ) -> Result<Option<(String, EndpointSpec)>, StoreError> {
        let find = || {
            let mut homes = self.all();
            homes.retain(|namespace| !namespace.nexus_endpoints.is_empty());
            Endpoints::of(homes, here).find(id, name)
        };
        if let Some(found) = find() {
            return Ok(Some(found));
        }
        self.catch_up().await?;
        Ok(find())
    }

    /// For a host that is about to refuse a write: another one may have changed the namespace a moment ago. However many
    /// ask, the store is asked once in a while.
    pub async fn look_again(&self) {
        self.0.again.look(self.catch_up()).await;
    }

    async fn learn(
        &self,
        found: Option<NamespaceRecord>,
    ) -> Result<Option<Arc<Namespace>>, StoreError> {
        let Some(record) = found else {
            return Ok(None);
        };
        let namespace = Arc::new(self.load(record).await?);
        let _order = self.0.refreshing.lock().await;
        Ok(Some(self.put_if_newer(namespace)))
    }

    /// Returns the newer of this namespace and the cached one. The caller holds `refreshing`.
    fn put_if_newer(&self, namespace: Arc<Namespace>) -> Arc<Namespace> {
        match self.by_id(&namespace.id) {
            Some(known) if known.notification_version >= namespace.notification_version => known,
            known => {
                self.0.current.write().put(namespace.clone());
                self.notify(known.is_some());
                namespace
            }
        }
    }

    fn publish(&self, snapshot: Snapshot) {
        let current = self.0.current.read();
        let is_update = (current.by_id.iter()).any(|(id, old)| snapshot.by_id.get(id) != Some(old));
        let differs = is_update || current.by_id.len() != snapshot.by_id.len();
        drop(current);
        // The old snapshot is freed after the lock is released.
        let _old = std::mem::replace(&mut *self.0.current.write(), snapshot);
        if differs {
            self.notify(is_update);
        }
    }

    fn notify(&self, is_update: bool) {
        if is_update {
            self.0.updated.send_replace(());
        }
        self.0.changed.send_modify(|n| *n += 1);
    }
}

impl Snapshot {
    fn of(namespaces: impl IntoIterator<Item = Arc<Namespace>>) -> Self {
        let mut snapshot = Self::default();
        for namespace in namespaces {
            snapshot.put(namespace);
        }
        snapshot
    }

    fn put(&mut self, namespace: Arc<Namespace>) {
        if namespace.synchronous().is_some() {
            Arc::make_mut(&mut self.synchronous).insert(namespace.id.clone(), namespace.clone());
        } else if self.synchronous.contains_key(&namespace.id) {
            Arc::make_mut(&mut self.synchronous).remove(&namespace.id);
        }
        if let Some(before) = self.by_id.insert(namespace.id.clone(), namespace.clone())
            && before.name != namespace.name
            && (self.by_name.get(&before.name)).is_some_and(|holder| holder.id == before.id)
        {
            self.by_name.remove(&before.name);
        }
        self.by_name.insert(namespace.name.clone(), namespace);
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Registry({} namespaces)", self.count())
    }
}
