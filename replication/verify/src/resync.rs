//! Brings other clusters what they lack of the namespaces that are active here, without being asked to: what was written
//! before a cluster was added to a namespace, or before a namespace became global, and what a cluster lost with its disk or
//! missed while it was away.
//!
//! For every such namespace and cluster one worker host compares all runs, sends again what is lacking, and looks again
//! until nothing is. Nothing of that is stored: whoever goes on after a crash compares, and finds less lacking than before.
//!
//! A standby does the same for an active cluster that is partial: one that was made active by force before it was filled.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use cluster_membership::{Membership, Role};
use cluster_rpc::ReplicationClient;
use cluster_runtime::{
    CancellationToken, Env, Key, Metrics, Settings, TaskKind, Tasks, retry, task::Task,
};
use namespaces::{Namespace, Registry};
use parking_lot::Mutex;
use proto_ids::{ClusterName, FailoverVersion, NamespaceId, NamespaceName};
use proto_messages::meridian::replication::v1::GetShardReplicationStatusRequest;
use replication_peer::remotes::{self, Remotes};
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

use crate::completeness::{Check, ComparisonError, Repaired};

mod meters;

use meters::{Known, Meters};

/// Runs that are sent again each second.
pub(crate) static RUNS_PER_SECOND: Key<u32> = Key::new(
    "worker.resyncRunsPerSecond",
    1_000,
    "Missing runs per second that are resent to a cluster; twice as many are compared. 0 disables resending.",
);

/// How often a cluster that has everything is compared again.
pub(crate) static EVERY: Key<Duration> = Key::new(
    "worker.resyncInterval",
    Duration::from_secs(3_600),
    "How often a complete replica of a namespace is compared again. The interval grows if a comparison takes long. 0 means the default.",
).default_if_zero();

/// How often wanted and actual comparisons are compared, and clusters asked for that lost their disk.
const RECONCILE_EVERY: Duration = Duration::from_secs(10);
/// How long a namespace has settled before it is looked at: most changes of clusters come in twos and threes.
const SETTLES: Duration = Duration::from_secs(2);
/// Comparisons at a time on one host, so that a large namespace does not make a small one wait.
const AT_ONCE: usize = 4;
/// Of the time at most one part in so many is spent on comparisons of what is complete.
const RESTS: u32 = 50;
/// Between comparisons while something is lacking or a cluster cannot be asked.
const AGAIN: retry::Policy =
    retry::Policy::exponential(Duration::from_secs(2), Duration::from_secs(600));

/// The dependencies.
#[derive(Clone)]
pub struct ResyncDeps {
    /// Clients of remote clusters, and the directory.
    pub remotes: Remotes,
    /// The membership of this cluster.
    pub membership: Membership,
    /// The shards of this cluster.
    pub shards: ReplicationClient,
    /// Namespaces as they are.
    pub registry: Registry,
    /// Ids of comparisons.
    pub env: Env,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
    /// The group whose tasks the comparisons are.
    pub tasks: Tasks,
}

/// A namespace, and a cluster that has to have it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Replica {
    namespace_id: NamespaceId,
    namespace: NamespaceName,
    cluster: ClusterName,
    /// Whether the namespace is active in that cluster, rather than here.
    is_active: bool,
    /// An active cluster that recovers from a rollback becomes partial, and raises the version.
    failover_version: FailoverVersion,
}

struct Running {
    cancel: CancellationToken,
    task: Task<()>,
    known: Arc<Mutex<Known>>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

struct Resync {
    deps: ResyncDeps,
    turns: Semaphore,
    /// Clusters that came back with an empty store and have not got everything yet.
    empty: watch::Sender<BTreeSet<ClusterName>>,
    meters: Meters,
}

/// Starts the reconciler as a task of `deps.tasks`.
pub fn start(deps: ResyncDeps) {
    let (tasks, metrics) = (deps.tasks.clone(), deps.metrics.clone());
    let resync = Arc::new(Resync {
        deps,
        turns: Semaphore::new(AT_ONCE),
        empty: watch::Sender::default(),
        meters: Meters::new(&metrics),
    });
    tasks.spawn_restarting(TaskKind::Background, "resync", move || {
        reconcile_for_ever(resync.clone())
    });
}

async fn reconcile_for_ever(resync: Arc<Resync>) {
    let deps = &resync.deps;
    let mut ring = deps.membership.watch(Role::Worker);
    let mut namespaces = deps.registry.watch_paced();
    let mut running: BTreeMap<Replica, Running> = BTreeMap::new();
    loop {
        let wanted = resync.wanted();
        running.retain(|replica, one| wanted.contains(replica) && !one.task.is_finished());
        for replica in wanted {
            running
                .entry(replica)
                .or_insert_with_key(|replica| resync.clone().spawn(replica.clone()));
        }
        resync.count(&running);
        if running.keys().any(|replica| !replica.is_active) {
            resync.look_for_empty().await;
        }
        tokio::select! {
            biased;
            _ = ring.changed() => {}
            () = namespaces.changed() => {}
            () = tokio::time::sleep(RECONCILE_EVERY) => {}
        }
    }
}

impl Resync {
    /// The replicas that this host has to see to.
    fn wanted(&self) -> BTreeSet<Replica> {
        let deps = &self.deps;
        let clusters = deps.remotes.clusters();
        let (here, ring) = (clusters.current_name(), deps.membership.ring(Role::Worker));
        let mut remotes = clusters.remotes();
        remotes.retain(|remote| remotes::may_replicate(remote, &deps.settings));
        let shared = deps.registry.all().into_iter();
        let shared = shared
            .filter(|n| n.is_replicated() && !n.is_deleted() && !n.handover && n.lives_in(&here));
        let replicas = shared.flat_map(|namespace| {
            let homes = remotes.iter().filter(|remote| {
                namespace.lives_in(&remote.name)
                    && (namespace.is_active_in(&here) || namespace.is_active_in(&remote.name))
            });
            let replica = homes.map(|remote| Replica {
                namespace_id: namespace.id.clone(),
                namespace: namespace.name.clone(),
                cluster: remote.name.clone(),
                is_active: namespace.is_active_in(&remote.name),
                failover_version: namespace.failover_version,
            });
            replica.collect::<Vec<_>>()
        });
        let is_mine = |replica: &Replica| {
            let (namespace, cluster) = (&replica.namespace_id, &replica.cluster);
            let owner = ring.owner(&format!("resync/{namespace}/{cluster}"));
            owner.is_some_and(|owner| deps.membership.is_me(owner))
        };
        replicas.filter(is_mine).collect()
    }

    fn spawn(self: Arc<Self>, replica: Replica) -> Running {
        let (cancel, known) = (CancellationToken::new(), Arc::<Mutex<Known>>::default());
        let (cancelled, found) = (cancel.clone(), known.clone());
        let tasks = self.deps.tasks.clone();
        let name = format!("resync-{}-{}", replica.cluster, replica.namespace_id);
        let task = tasks.spawn(TaskKind::Background, name, async move {
            tokio::select! {
                biased;
                () = cancelled.cancelled() => {}
                () = self.keep_complete(&replica, &found) => {}
            }
        });
        Running {
            cancel,
            task,
            known,
        }
    }

    fn count(&self, running: &BTreeMap<Replica, Running>) {
        for remote in self.deps.remotes.clusters().remotes() {
            let there = running
                .iter()
                .filter(|(replica, _)| replica.cluster == remote.name && !replica.is_active);
            let known: Vec<_> = there.map(|(_, one)| *one.known.lock()).collect();
            self.meters.set(remote.name.as_str(), &known);
        }
    }

    /// Notes which clusters have lost their disk, for those who wait with a comparison.
    async fn look_for_empty(&self) {
        let request = GetShardReplicationStatusRequest {
            streams_only: true,
            ..Default::default()
        };
        let status = self.deps.shards.get_shard_replication_status(request).await;
        let readers = status.shards.into_iter().flat_map(|shard| shard.remotes);
        let empty = readers.filter(|reader| reader.needs_resync);
        let empty: BTreeSet<_> = empty.map(|r| ClusterName::new(&r.cluster)).collect();
        self.empty.send_if_modified(|known| {
            let is_more = !empty.is_subset(known);
            *known = empty;
            is_more
        });
    }

    /// Compares again and again, often while something is lacking.
    async fn keep_complete(&self, replica: &Replica, known: &Mutex<Known>) {
        let mut empty = self.empty.subscribe();
        let mut pauses = AGAIN.pauses();
        tokio::time::sleep(SETTLES).await;
        loop {
            if replica.is_active {
                self.until_partial(replica).await;
            }
            // A comparison that begins now has seen who is empty now.
            empty.mark_unchanged();
            let (began, before) = (Instant::now(), known.lock().whole);
            let compared = match self.turns.acquire().await {
                Ok(_turn) => self.compare(replica, known).await,
                Err(_) => return,
            };
            let cluster = &replica.cluster;
            let pause = match compared {
                Ok(0) => {
                    if before.is_some_and(|before| before.lacking.all() > 0) {
                        tracing::info!(namespace = %replica.namespace, %cluster, "resync complete: the remote cluster has every run of the namespace");
                    }
                    // One that still counts as empty has to be found complete in one go with its other namespaces.
                    if self.empty.borrow().contains(cluster) {
                        pauses.next_pause()
                    } else {
                        pauses.reset();
                        let every = self.deps.settings.get(&EVERY);
                        every.max(began.elapsed() * RESTS)
                    }
                }
                Ok(runs) => {
                    tracing::info!(namespace = %replica.namespace, %cluster, runs, "resending missing runs to the remote cluster");
                    pauses.next_pause()
                }
                Err(reason) => {
                    tracing::debug!(namespace = %replica.namespace, %cluster, %reason, "the cluster cannot be compared now");
                    pauses.next_pause()
                }
            };
            tokio::select! {
                biased;
                () = came_back(&mut empty, cluster) => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Returns once the active cluster says that it is partial. One that is not does not become so while it is active.
    async fn until_partial(&self, replica: &Replica) {
        let (remotes, mut pauses) = (&self.deps.remotes, AGAIN.pauses());
        loop {
            match remotes
                .is_partial(&replica.cluster, &replica.namespace_id)
                .await
            {
                Ok(true) => return,
                Ok(false) => return std::future::pending().await,
                Err(_) => tokio::time::sleep(pauses.next_pause()).await,
            }
        }
    }

    /// One comparison; how many runs were lacking, and are sent again if they can be read.
    async fn compare(
        &self,
        replica: &Replica,
        known: &Mutex<Known>,
    ) -> Result<i64, ComparisonError> {
        let deps = &self.deps;
        let namespace: Option<Arc<Namespace>> = deps.registry.by_id(&replica.namespace_id);
        let per_second = NonZeroU32::new(deps.settings.get(&RUNS_PER_SECOND));
        let Some((namespace, per_second)) = namespace.zip(per_second) else {
            return Ok(0);
        };
        let mut check = Check::new(
            deps.shards.clone(),
            deps.remotes.clone(),
            &namespace,
            replica.cluster.clone(),
            &deps.env.random,
        );
        let sent = self
            .meters
            .sent
            .with_label_values(&[replica.cluster.as_str()]);
        let mut counted = 0;
        let progress = |so_far: Repaired| {
            sent.inc_by(
                so_far
                    .sent
                    .abs_diff(std::mem::replace(&mut counted, so_far.sent)),
            );
            known.lock().so_far = so_far;
        };
        let repaired = check.repair(per_second, progress).await;
        check.end().await;
        let whole = repaired?;
        known.lock().whole = Some(whole);
        Ok(whole.lacking.all())
    }
}

/// Returns once the cluster has lost its disk.
async fn came_back(empty: &mut watch::Receiver<BTreeSet<ClusterName>>, cluster: &ClusterName) {
    loop {
        if empty.changed().await.is_err() {
            return std::future::pending().await;
        }
        if empty.borrow_and_update().contains(cluster) {
            return;
        }
    }
}
