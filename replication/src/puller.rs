//! The receiving side of streams, on worker hosts. For every enabled remote cluster, every own shard and
//! every remote shard that maps to it there is one stream, opened by the worker host that owns it in the
//! worker ring. A reconciler compares the streams that should be with those that are, woken by changes of
//! the directory and the ring and by a period; a stream that ends is opened again with growing pauses.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_membership::{Ring, Role};
use cluster_runtime::{CancellationToken, TaskKind, retry, task::Task};
use parking_lot::Mutex;
use proto_ids::{ClusterName, ShardId, maps::HashMap};
use replication_peer::{
    remotes,
    route::{self, End, StreamKey},
};
use tokio::{sync::watch, time::Instant};
use tracing::Instrument;

use crate::metrics::Received;

mod applying;
mod collecting;
mod confirmations;
mod connection;
mod context;
mod dead_letters;
mod failing;
mod joining;
mod lanes;
mod received;
mod reconnects;
mod settings;
mod stream;
mod transport;
mod unstored;

pub use context::{PullStatus, PullerDeps};
pub use dead_letters::RETRY_EVERY;
pub(crate) use dead_letters::was_denied;
pub use lanes::{Lanes, Mode};
pub use settings::{
    APPLY_AT_ONCE, APPLY_ATTEMPTS_MAX, APPLY_TIMEOUT, COMPRESSION, LIFETIME, MULTIPLEXING,
    OUTSTANDING_MAX,
};

use dead_letters::DeadLetterRetry;
use reconnects::Reconnects;
use transport::Transport;

use crate::confirmed_list::ConfirmedLists;
use unstored::Unstored;

/// How often wanted and actual streams are compared, without a reason to.
const RECONCILE_EVERY: Duration = Duration::from_secs(2);

const RECONNECT_MIN: Duration = Duration::from_millis(50);
const RECONNECT: retry::Policy = retry::Policy::exponential(RECONNECT_MIN, Duration::from_secs(5));

/// Limits the attempts at a dead peer while many namespaces change.
const EARLY_RETRY_MIN: Duration = Duration::from_millis(500);

/// A connected stream that lasted this long has worked, so its backoff starts over. One that fails on
/// its first message must still back off.
const WORKED_AFTER: Duration = Duration::from_millis(500);

/// A handle on the pullers of this host. Cheap to clone.
#[derive(Clone)]
pub struct Pullers(Arc<PullersInner>);

struct PullersInner {
    deps: PullerDeps,
    meters: Received,
    reconnects: Reconnects,
    transport: Arc<Transport>,
    confirmed_lists: ConfirmedLists,
    streams: Mutex<HashMap<Wanted, Running>>,
}

/// A stream that this host has to keep open.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Wanted {
    cluster: ClusterName,
    /// A cluster that moved is a new stream.
    address: String,
    /// The source must learn of a new id, because it invalidates earlier acknowledgements.
    own_cluster_id: String,
    key: StreamKey,
}

struct Running {
    cancel: CancellationToken,
    task: Task<()>,
    status: Arc<Mutex<PullStatus>>,
}

#[derive(Clone)]
struct Reconciler {
    pullers: Pullers,
    directory: watch::Receiver<u64>,
    unreachable: watch::Receiver<BTreeSet<String>>,
}

impl Job for Reconciler {
    const NAME: &'static str = "replication-pullers";
    const WAKES_ON_RING_CHANGE: bool = true;

    async fn run(&mut self, run: &Run) -> Next {
        self.pullers.reconcile();
        let streams = self.pullers.status();
        self.pullers.count(&streams);
        if let Some(down) = streams.iter().find(|s| s.has_failed && !s.connected) {
            let error = down.last_error.as_deref().unwrap_or_default();
            let shard = down.key.client.shard;
            run.failed(format!("cluster {}, shard {shard}: {error}", down.cluster));
        }
        Next::WhenWokenOrAfter(RECONCILE_EVERY)
    }

    async fn woken(&mut self) {
        tokio::select! {
            biased;
            () = changed(&mut self.directory) => {}
            () = changed(&mut self.unreachable) => {}
        }
    }
}

impl Pullers {
    /// Starts the jobs that open the streams, and that count and retry dead letters.
    pub fn start(deps: PullerDeps, jobs: &Jobs) -> Self {
        deps.tasks.count_restarts(&deps.metrics);
        let meters = Received::new(&deps.metrics);
        let pullers = Self(Arc::new(PullersInner {
            confirmed_lists: ConfirmedLists::new(deps.registry.clone()),
            deps,
            reconnects: Reconnects::new(meters.reconnects.clone()),
            meters,
            transport: Arc::new(Transport::new()),
            streams: Mutex::default(),
        }));
        let deps = &pullers.0.deps;
        let clusters = deps.remotes.clusters().clone();
        let meter = pullers.0.meters.dead_letters.clone();
        deps.dead_letters
            .export_metrics(clusters.clone(), meter, jobs);
        let retry = DeadLetterRetry {
            dead_letters: deps.dead_letters.clone(),
            clusters: clusters.clone(),
            replication: deps.replication.clone(),
            settings: deps.settings.clone(),
        };
        jobs.spawn(move || retry.clone());
        let reconciler = Reconciler {
            pullers: pullers.clone(),
            directory: clusters.watch(),
            unreachable: deps.unreachable.clone(),
        };
        jobs.spawn(move || reconciler.clone());
        pullers
    }

    /// How the streams of this host stand.
    pub fn status(&self) -> Vec<PullStatus> {
        let streams = self.0.streams.lock();
        let mut all: Vec<_> = streams.values().map(|s| s.status.lock().clone()).collect();
        all.sort_by_key(|status| status.key);
        all
    }

    fn count(&self, streams: &[PullStatus]) {
        let mut by_cluster: HashMap<&ClusterName, (i64, i64)> = HashMap::default();
        for status in streams {
            let counts = by_cluster.entry(&status.cluster).or_default();
            counts.0 += i64::from(status.connected);
            counts.1 += i64::try_from(status.pending).unwrap_or(i64::MAX);
        }
        for (cluster, (connected, pending)) in by_cluster {
            let label = &[cluster.as_str()];
            self.0
                .meters
                .streams
                .with_label_values(label)
                .set(connected);
            self.0.meters.pending.with_label_values(label).set(pending);
        }
    }

    fn reconcile(&self) {
        let wanted = self.wanted();
        let clusters: BTreeSet<_> = wanted.iter().map(|stream| &stream.cluster).collect();
        (self.0.transport).retain(|cluster| clusters.contains(cluster));
        let mut streams = self.0.streams.lock();
        streams.retain(|key, running| {
            let keep = wanted.contains(key) && !running.task.is_finished();
            if !keep {
                running.cancel.cancel();
            }
            keep
        });
        for key in wanted {
            streams.entry(key).or_insert_with_key(|key| self.spawn(key));
        }
    }

    /// The streams that belong to this host.
    fn wanted(&self) -> BTreeSet<Wanted> {
        let deps = &self.0.deps;
        let clusters = deps.remotes.clusters();
        let (own, ring) = (clusters.current(), deps.membership.ring(Role::Worker));
        // Unlike the election of jobs, this ring omits unreachable hosts, so that their streams
        // move before gossip declares them dead.
        let ring = Ring::new(
            ring.members()
                .filter(|member| !deps.unreachable.borrow().contains(&member.id))
                .cloned(),
        );
        let mut wanted = BTreeSet::new();
        let all = clusters.remotes().into_iter();
        for remote in all.filter(|remote| remotes::may_replicate(remote, &deps.settings)) {
            if !route::counts_fit(own.shard_count, remote.shard_count) {
                tracing::warn!(
                    remote_cluster = %remote.name,
                    shards = remote.shard_count,
                    own_shards = own.shard_count,
                    shards_max = route::SHARDS_MAX,
                    "not replicating from the remote cluster: the shard counts are incompatible"
                );
                continue;
            }
            for shard in (1..=own.shard_count).map(ShardId::new) {
                let owner = ring.owner(&format!("replication/{}/{shard}", remote.name));
                if !owner.is_some_and(|owner| deps.membership.is_me(owner)) {
                    continue;
                }
                let sources = route::mapped_shards(shard, own.shard_count, remote.shard_count);
                wanted.extend(sources.into_iter().map(|source| Wanted {
                    cluster: remote.name.clone(),
                    address: remote.address.clone(),
                    own_cluster_id: own.cluster_id.clone(),
                    key: StreamKey {
                        client: end(own.initial_failover_version, shard),
                        server: end(remote.initial_failover_version, source),
                    },
                }));
            }
        }
        wanted
    }

    fn spawn(&self, wanted: &Wanted) -> Running {
        let status = Arc::new(Mutex::new(PullStatus {
            cluster: wanted.cluster.clone(),
            key: wanted.key,
            connected: false,
            low: None,
            high: None,
            pending: 0,
            last_error: None,
            has_failed: false,
        }));
        let stream = stream::PullStream {
            cluster: wanted.cluster.clone(),
            key: wanted.key,
            deps: self.0.deps.clone(),
            transport: self.0.transport.clone(),
            confirmed_lists: self.0.confirmed_lists.clone(),
            status: status.clone(),
            meters: self.0.meters.clone(),
            failures: Mutex::default(),
            last_task: Mutex::default(),
        };
        let reconnects = self.0.reconnects.clone();
        let cancel = CancellationToken::new();
        let cancelled = cancel.clone();
        let name = format!("pull-{}-{}", wanted.cluster, wanted.key.client.shard);
        let span = tracing::info_span!("pull", remote_cluster = %wanted.cluster,
            shard = %wanted.key.client.shard, remote_shard = %wanted.key.server.shard);
        let pulling = async move {
            let mut unstored = Unstored::new(&stream);
            tokio::select! {
                biased;
                () = cancelled.cancelled() => {}
                () = keep_open(&stream, &mut unstored, reconnects) => {}
            }
            // The stream's next owner cannot get these tasks from a sender that has died.
            let _ =
                tokio::time::timeout(connection::DRAINS_WITHIN, unstored.store_collected()).await;
        };
        let tasks = &self.0.deps.tasks;
        let task = tasks.spawn(TaskKind::Stream, name, pulling.instrument(span));
        Running {
            cancel,
            task,
            status,
        }
    }
}

/// Opens the stream again and again.
async fn keep_open<'a>(
    stream: &'a stream::PullStream,
    unstored: &mut Unstored<'a>,
    reconnects: Reconnects,
) {
    let mut pauses = RECONNECT.pauses();
    let (mut refused, mut saved) = (0_u32, None);
    loop {
        let begun = Instant::now();
        let synchronous = stream.deps.registry.synchronous();
        let ended = stream.run(unstored).await;
        let was_connected = {
            let mut status = stream.status.lock();
            status.last_error = Some(ended.to_string());
            status.has_failed = !ended.is_move();
            std::mem::take(&mut status.connected)
        };
        let lasted = begun.elapsed();
        if (was_connected && WORKED_AFTER <= lasted) || matches!(ended, stream::Ended::Recycled) {
            pauses.reset();
        }
        refused = if was_connected { 0 } else { refused + 1 };
        let (cluster, reason) = (&stream.cluster, ended.to_string());
        if was_connected {
            reconnects.ended(cluster, ended.is_move(), &reason);
        } else if !matches!(ended, stream::Ended::Recycled) {
            reconnects.refused(cluster, refused, &reason);
        }
        let last_task = stream.last_task.lock().clone();
        let saving = last_task.save(&stream.deps.remotes, &stream.key, saved);
        saved = unstored.store_during(saving).await;
        // A peer that returns changes the phase of its synchronous namespaces, and a switchover to it
        // can follow within a second. Its writes then wait for this stream, so the backoff ends early.
        let registry = &stream.deps.registry;
        let is_needed = async {
            tokio::time::sleep(EARLY_RETRY_MIN).await;
            let mut changes = registry.watch();
            while Arc::ptr_eq(&synchronous, &registry.synchronous()) {
                changed(&mut changes).await;
            }
        };
        // An attempt that waited for a silent peer has already served as a backoff.
        let pause = pauses
            .next_pause()
            .saturating_sub(lasted)
            .max(RECONNECT_MIN);
        let _ = tokio::time::timeout(pause, unstored.store_during(is_needed)).await;
    }
}

/// Failures in a row are told sparsely. The first ones are not: while two clusters are being made known to each
/// other, one of them always calls too early.
pub(crate) fn is_worth_a_line(failures: u32) -> bool {
    failures >= 4 && failures.is_power_of_two()
}

fn end(initial_failover_version: i64, shard: ShardId) -> End {
    // Admission of a cluster bounds its initial version to 31 bits.
    End {
        cluster: i32::try_from(initial_failover_version).unwrap_or(0),
        shard,
    }
}
