//! The context that all shards of one process share and that knows of none: the store, settings, metrics, the context of a
//! decision.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use cluster_membership::Membership;
use cluster_runtime::{Env, Metrics, Overload, Settings, Tasks};
use cluster_shard_state::Remote;
use namespaces::{Clusters, Namespace, Registry};
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, RangeId, RunKey, ShardId, Timestamp, maps::HashSet};
use schema_store::Store;

use crate::{
    background::Background, barriers::Frozen, collected::CollectedTasks, commit_times::CommitTimes,
    error::TxnError, gate::Gate, limits::NamespaceLimits, metrics::Meters, options::ShardsOptions,
    rejections::Rejections, slot_sessions::SlotSessions,
};

/// Visibility rows that the store has not accepted yet.
#[derive(Clone)]
pub(crate) struct UnwrittenRows {
    pub(crate) since: tokio::time::Instant,
    /// The last failure that was not the fault of a row.
    pub(crate) error: Option<String>,
}

/// The dependencies of the kernel.
#[derive(Clone)]
pub struct ShardsDeps {
    /// The store.
    pub store: Store,
    /// The membership of this cluster, which decides ownership.
    pub membership: Membership,
    /// Namespaces.
    pub registry: Registry,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The wall clock and ids.
    pub env: Env,
    /// The group all tasks are spawned in.
    pub tasks: Tasks,
    /// Is notified of how long commits wait.
    pub overload: Overload,
    /// Live settings.
    pub settings: Settings,
    /// Metrics.
    pub metrics: Metrics,
}

pub(crate) struct Host {
    pub(crate) options: ShardsOptions,
    pub(crate) deps: ShardsDeps,
    pub(crate) meters: Meters,
    pub(crate) limits: NamespaceLimits,
    pub(crate) background: Background,
    /// Namespaces frozen by an explicit barrier.
    pub(crate) frozen: Frozen,
    pub(crate) gate: Gate,
    pub(crate) collected: CollectedTasks,
    pub(crate) slot_sessions: SlotSessions,
    pub(crate) rejections: Mutex<Rejections>,
    pub(crate) commit_times: Mutex<CommitTimes>,
    /// The visibility writers whose rows are being written or retried.
    pub(crate) unwritten_rows: Mutex<BTreeMap<usize, UnwrittenRows>>,
    /// When a confirmation of each namespace was last seen to be overdue, or a shard acquired.
    pub(crate) last_stalls: Mutex<BTreeMap<NamespaceId, Timestamp>>,
    /// Notified when a shard is lost.
    pub(crate) lost: tokio::sync::Notify,
    pub(crate) cache_bytes: AtomicUsize,
    /// The cached workflows of all shards that have no open run.
    pub(crate) closed_entries: AtomicUsize,
    pub(crate) event_cache_bytes: AtomicUsize,
    /// Runs of which the log says that they cannot be read.
    unreadable: Mutex<HashSet<RunKey>>,
    /// Clusters that have a copy of some namespace, and the registry's state they were read from.
    copies: Mutex<Option<(u64, BTreeSet<ClusterName>)>>,
}

/// Why shards are lost after a rollback.
pub(crate) const ROLLED_BACK: &str = "the database went back in time";
/// Evidence of a rollback.
pub(crate) const MISSING_COMMIT: &str = "an acknowledged commit is missing";

/// Unreadable runs that are remembered; more are told again.
const UNREADABLE_MAX: usize = 1_000;

impl Host {
    pub(crate) fn new(options: ShardsOptions, deps: ShardsDeps) -> Self {
        Self {
            meters: Meters::new(&deps.metrics),
            limits: NamespaceLimits::new(deps.settings.clone(), deps.clusters.clone()),
            background: Background::new(),
            frozen: Frozen::default(),
            gate: Gate::default(),
            collected: CollectedTasks::default(),
            slot_sessions: SlotSessions::default(),
            rejections: Mutex::default(),
            commit_times: Mutex::default(),
            unwritten_rows: Default::default(),
            last_stalls: Mutex::default(),
            lost: tokio::sync::Notify::new(),
            cache_bytes: AtomicUsize::new(0),
            closed_entries: AtomicUsize::new(0),
            event_cache_bytes: AtomicUsize::new(0),
            unreadable: Mutex::default(),
            copies: Mutex::default(),
            options,
            deps,
        }
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.deps.env.clock.now_nanos())
    }

    /// Returns the namespaces in which a task queue has a concurrency limit.
    pub(crate) fn with_concurrency_limits(&self) -> Vec<Arc<Namespace>> {
        let mut all = self.deps.registry.all();
        all.retain(|namespace| !namespace.limited_task_queues().is_empty());
        all
    }

    pub(crate) fn note_stall(&self, id: &NamespaceId) {
        self.last_stalls.lock().insert(id.clone(), self.now());
    }

    /// Suspects a rollback if a shard's stored range is below one that was certain in `epoch`.
    pub(crate) fn check_range(&self, epoch: i64, shard: ShardId, least: RangeId, stored: RangeId) {
        if stored < least {
            let evidence = format!("shard {shard} has range {stored}, expected at least {least}");
            self.deps.registry.epoch().suspect(epoch, evidence);
        }
    }

    /// The namespace, from the cache if it is there.
    pub(crate) async fn namespace<E>(
        &self,
        id: &NamespaceId,
    ) -> Result<Arc<Namespace>, TxnError<E>> {
        if let Some(known) = self.deps.registry.by_id(id) {
            return Ok(known);
        }
        let found = self.deps.registry.resolve_id(id).await;
        found
            .map_err(|e| TxnError::Shard(e.into()))?
            .ok_or_else(|| TxnError::NamespaceNotFound(id.clone()))
    }

    /// The clusters whose acknowledgement replication tasks wait for: those that are connected, and those that
    /// have a copy of a namespace and are disabled for now or not in the directory yet, which would miss for good
    /// what is trimmed meanwhile.
    pub(crate) fn remotes(&self) -> Vec<Remote> {
        let clusters = &self.deps.clusters;
        let current = clusters.current_name();
        let mut copies = self.copies.lock();
        // Read before the namespaces, so that a change in between is seen by the next look.
        let version = *self.deps.registry.watch().borrow();
        if copies.as_ref().is_none_or(|(seen, _)| *seen != version) {
            let namespaces = self.deps.registry.all();
            let shared = namespaces
                .iter()
                .filter(|n| n.is_replicated() && !n.is_deleted() && n.lives_in(&current));
            let found: BTreeSet<_> = shared.flat_map(|n| n.clusters.iter().cloned()).collect();
            for cluster in found.iter().filter(|name| clusters.get(name).is_none()) {
                tracing::warn!(remote_cluster = %cluster, "a namespace is replicated to a cluster that is \
                    unknown to this host; keeping its replication tasks until the cluster is added or is \
                    removed from the namespace");
            }
            *copies = Some((version, found));
        }
        let mut copies = copies.as_ref().map(|(_, c)| c.clone()).unwrap_or_default();
        copies.remove(&current);
        let all = clusters.all();
        let others = all.iter().filter(|c| c.name != current);
        let kept = others.filter(|c| copies.remove(&c.name) || c.connection_enabled);
        let mut remotes: Vec<_> = kept
            .map(|c| Remote {
                name: c.name.clone(),
                shard_count: c.shard_count,
            })
            .collect();
        // Another process has added the cluster a moment ago. Nothing was acknowledged, however many shards it has.
        remotes.extend(copies.into_iter().map(|name| Remote {
            name,
            shard_count: self.options.shard_count,
        }));
        remotes
    }

    /// Whether this is the first report that the run cannot be read.
    pub(crate) fn is_first_told_unreadable(&self, run: &RunKey) -> bool {
        let mut told = self.unreadable.lock();
        if told.len() >= UNREADABLE_MAX {
            told.clear();
        }
        told.insert(run.clone())
    }

    /// Accounts for a change of a cached size.
    pub(crate) fn recount(total: &AtomicUsize, before: usize, after: usize) {
        if after >= before {
            total.fetch_add(after - before, Ordering::Relaxed);
        } else {
            let _ = total.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| {
                Some(n.saturating_sub(before - after))
            });
        }
    }
}
