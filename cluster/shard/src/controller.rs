//! Which shards this process owns: it follows the history ring, takes what the ring gives it, hands over in
//! good order what the ring takes away, and takes back what it lost by accident.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cluster_membership::Role;
use cluster_runtime::{CancellationToken, TaskKind};
use futures::{StreamExt, future::join_all, stream};
use parking_lot::{Mutex, RwLock};
use proto_ids::{
    NamespaceId, RangeId, ShardId, WorkflowId,
    mutant::{self, Mutant},
};
use tokio::time::Instant;

use crate::{
    commit::{Driver, Lane},
    confirmation::Reveals,
    dispatcher::Dispatcher,
    error::ShardError,
    flush,
    host::{Host, ShardsDeps},
    options::ShardsOptions,
    queue::{Executors, timer, visibility, workers},
    record, regenerate, rollback,
    shard::{Shard, ring_key},
};

mod namespace_changes;

/// Shards acquired at once.
const PARALLEL: usize = 16;

/// Pause before shards that could not be acquired are tried again.
const AGAIN: Duration = Duration::from_millis(500);

/// The least time between two acquisitions of a shard. Two processes that see different rings take it from each other
/// until they agree; this way each gets work done in between, and the store is spared.
const ACQUISITIONS_APART: Duration = Duration::from_millis(200);

/// Starts what drives the queues of all shards.
fn start_queues(host: &Arc<Host>, dispatcher: &Arc<Dispatcher<Shard>>) {
    let tasks = &host.deps.tasks;
    let parts = || {
        let stop = tasks.token(TaskKind::Queue);
        (host.clone(), dispatcher.clone(), stop)
    };
    let (h, d, stop) = parts();
    tasks.spawn_restarting(TaskKind::Queue, "timers", move || {
        timer::run(h.clone(), d.clone(), stop.clone())
    });
    for writer in 0..dispatcher.visibility.0.len() {
        let (h, d, stop) = parts();
        tasks.spawn_restarting(TaskKind::Queue, "visibility", move || {
            visibility::run(h.clone(), d.clone(), writer, stop.clone())
        });
    }
    let (h, d, stop) = parts();
    tasks.spawn_restarting(TaskKind::Queue, "flusher", move || {
        flush::run(h.clone(), d.clone(), stop.clone())
    });
}

/// The shards of this process. Cheap to clone.
#[derive(Clone)]
pub struct Shards(Arc<ShardsInner>, Reveals);

/// Whether a process has been able to acquire its shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquisition {
    /// It has just started, and serves no shard yet.
    Pending,
    /// It serves no shard, and acquiring one has failed with this error.
    Failed(String),
    /// It serves a shard, or the ring gives it none.
    Done,
}

struct ShardsInner {
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    lanes: Vec<Arc<Lane<Shard>>>,
    /// Whether tasks are executed.
    executes: AtomicBool,
    /// One per shard of the cluster.
    slots: Vec<Slot>,
    /// How the last round of `reconcile` ended.
    acquisition: Mutex<Acquisition>,
    draining: CancellationToken,
}

#[derive(Default)]
struct Slot {
    shard: RwLock<Option<Shard>>,
    /// Held while it is acquired; tells when that was done last.
    acquiring: tokio::sync::Mutex<Option<Instant>>,
    /// The database epoch and the range with which this process held the shard last.
    released: Mutex<Option<(i64, RangeId)>>,
}

impl Shards {
    /// Starts the lanes and follows the ring. Tasks wait until [`Self::run_queues`] says who executes them.
    pub fn start(options: ShardsOptions, deps: ShardsDeps) -> Self {
        let options = options.for_store(deps.store.execution.capabilities().atomicity);
        let tasks = deps.tasks.clone();
        tasks.count_restarts(&deps.metrics);
        let unique = deps.env.random.uuid().simple();
        let lanes = (0..options.lanes.max(1))
            .map(|n| {
                Arc::new(Lane::<Shard>::new(
                    format!("{}-{unique}-{n}", deps.membership.me().id),
                    &options,
                ))
            })
            .collect::<Vec<_>>();
        let slots = (0..options.shard_count.max(1))
            .map(|_| Slot::default())
            .collect();
        let host = Arc::new(Host::new(options, deps));
        let dispatcher = Arc::new(Dispatcher::new(
            &host.options,
            regenerate::run,
            Shard::start_spill_writer,
        ));
        for lane in &lanes {
            let driver = Driver::new(lane.clone(), host.clone());
            let stop = tasks.token(TaskKind::Lane);
            tasks.spawn(
                TaskKind::Lane,
                format!("commit-{}", lane.name()),
                driver.run(stop),
            );
        }
        start_queues(&host, &dispatcher);
        let shards = Self(
            Arc::new(ShardsInner {
                host,
                dispatcher,
                lanes,
                executes: AtomicBool::new(false),
                slots,
                acquisition: Mutex::new(Acquisition::Pending),
                draining: CancellationToken::new(),
            }),
            Reveals::Confirmed,
        );
        let (ring, namespaces) = (shards.clone(), shards.clone());
        tasks.spawn_restarting(TaskKind::Background, "shard-ownership", move || {
            ring.clone().follow_ring()
        });
        let confirming = shards.clone();
        tasks.spawn_restarting(TaskKind::Background, "shard-confirmation", move || {
            confirming.clone().confirm_ownership()
        });
        let watching = shards.clone();
        tasks.spawn_restarting(TaskKind::Background, "rollback-watch", move || {
            let shards = watching.clone();
            async move { rollback::watch(shards.host(), shards.lanes(), || shards.owned()).await }
        });
        tasks.spawn_restarting(TaskKind::Background, "failover-watch", move || {
            namespaces.clone().follow_namespaces()
        });
        shards
    }

    /// Begins to execute tasks. Only the first call counts.
    pub fn run_queues(&self, executors: Executors) {
        if self.0.executes.swap(true, Ordering::AcqRel) {
            tracing::warn!("task queues are already running");
            return;
        }
        workers::start(&self.0.host, &self.0.dispatcher, executors);
    }

    /// Returns the same shards, each as [`Shard::unconfirmed`].
    #[must_use]
    pub fn unconfirmed(&self) -> Self {
        Self(self.0.clone(), Reveals::Unconfirmed)
    }

    /// Shards of the cluster.
    pub fn count(&self) -> i32 {
        self.0.host.options.shard_count
    }

    /// The shard of a workflow id, if it belongs here.
    pub async fn for_workflow(
        &self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Shard, ShardError> {
        self.shard(ShardId::for_workflow(
            namespace_id,
            workflow_id,
            self.count(),
        ))
        .await
    }

    /// A shard, if it belongs here; acquired if it was not yet.
    pub async fn shard(&self, id: ShardId) -> Result<Shard, ShardError> {
        let shard = match self.live(id)? {
            Some(shard) => shard,
            None => self.acquire(id).await?,
        };
        Ok(shard.revealing(self.1))
    }

    /// Shards owned now.
    pub fn owned(&self) -> Vec<Shard> {
        let shards = self
            .0
            .slots
            .iter()
            .filter_map(|slot| slot.shard.read().clone());
        let live = shards.filter(|s| !s.is_lost());
        live.map(|shard| shard.revealing(self.1)).collect()
    }

    /// Hands everything over in good order: no new transactions, state and positions stored, shards given
    /// up. Shards are not taken again afterwards.
    pub async fn drain(&self) {
        self.0.draining.cancel();
        join_all(self.owned().into_iter().map(|shard| self.release(shard))).await;
    }

    /// Gives up every shard without a last write, as a crash would. This ends their replication
    /// streams, which would otherwise stay here while a release waits for the store.
    pub fn abandon(&self, why: &str) {
        for shard in self.owned() {
            shard.lose(why);
        }
        self.count_owned();
    }

    /// Releases a shard, which is then acquired again and has all its runs verified again.
    ///
    /// Continues if the future is dropped, because a half-closed shard would reject writes.
    pub async fn close(&self, shard: Shard) {
        let (shards, tasks) = (self.clone(), &self.0.host.deps.tasks);
        let closing = tasks.spawn(TaskKind::Request, "close-shard", async move {
            shard.restart_change_log();
            shards.release(shard).await;
            shards.0.host.lost.notify_one();
        });
        // A panic in it has been logged.
        let _ = closing.await;
    }

    /// Returns the shard if [`Self::shard`] would return it without acquiring it.
    pub fn serving(&self, id: ShardId) -> Option<Shard> {
        Some(self.live(id).ok()??.revealing(self.1))
    }

    /// The shards that the ring gives to this process, and that it does not serve at the moment.
    pub fn missing(&self) -> Vec<ShardId> {
        let all = (1..=self.count()).map(ShardId::new);
        all.filter(|id| self.is_mine(*id).is_ok() && matches!(self.live(*id), Ok(None)))
            .collect()
    }

    /// Returns whether this process has been able to acquire shards.
    pub fn acquisition(&self) -> Acquisition {
        let last_round = self.0.acquisition.lock().clone();
        if last_round != Acquisition::Done && self.owned().is_empty() {
            last_round
        } else {
            Acquisition::Done
        }
    }

    /// Returns when the store has answered a read, and the writes that were waiting for it have ended.
    pub async fn probe_store(&self) -> Result<(), ShardError> {
        let store = &self.0.host.deps.store;
        store.shard.shard_get(ShardId::new(1)).await?;
        join_all(self.0.lanes.iter().map(|lane| lane.barrier())).await;
        Ok(())
    }

    pub(crate) fn host(&self) -> &Arc<Host> {
        &self.0.host
    }

    pub(crate) fn lanes(&self) -> &[Arc<Lane<Shard>>] {
        &self.0.lanes
    }

    /// The lane a shard is pinned to.
    fn lane_of(&self, shard: ShardId) -> Arc<Lane<Shard>> {
        let n = usize::try_from(shard.get()).unwrap_or(0) % self.0.lanes.len();
        self.0.lanes[n].clone()
    }

    fn slot(&self, id: ShardId) -> Result<&Slot, ShardError> {
        let at = usize::try_from(id.get() - 1).ok();
        at.and_then(|at| self.0.slots.get(at))
            .ok_or(ShardError::NotOwner {
                shard: id,
                owner: None,
            })
    }

    fn live(&self, id: ShardId) -> Result<Option<Shard>, ShardError> {
        let shard = self.slot(id)?.shard.read().clone();
        Ok(shard.filter(|s| s.check().is_ok()))
    }

    fn is_mine(&self, id: ShardId) -> Result<bool, Option<String>> {
        let membership = &self.0.host.deps.membership;
        let ring = membership.ring(Role::History);
        match ring.owner(&ring_key(id)) {
            Some(owner) if membership.is_me(owner) => Ok(true),
            Some(owner) => Err(Some(owner.id.clone())),
            None => Err(None),
        }
    }

    async fn acquire(&self, id: ShardId) -> Result<Shard, ShardError> {
        let slot = self.slot(id)?;
        let mut acquired = slot.acquiring.lock().await;
        if let Some(shard) = self.live(id)? {
            return Ok(shard);
        }
        if let Some(last) = *acquired {
            tokio::time::sleep_until(last + ACQUISITIONS_APART).await;
        }
        self.is_mine(id)
            .map_err(|owner| ShardError::NotOwner { shard: id, owner })?;
        if self.0.draining.is_cancelled() {
            return Err(ShardError::Unavailable(
                "the process is stopping".to_owned(),
            ));
        }
        // A shard that is being handed over is done with only when its last write has ended.
        let before = slot.shard.read().clone();
        if let Some(before) = before {
            self.release(before).await;
        }
        let host = &self.0.host;
        let released = *slot.released.lock();
        let (record, basis) = Box::pin(rollback::acquire(host, id, released)).await?;
        *acquired = Some(Instant::now());
        // The previous owner may have promised that a namespace is held back: what was stored before now counts.
        if !mutant::is(Mutant::HoldForgotten) {
            host.deps.registry.catch_up().await?;
        }
        // The previous owner may have accepted no heartbeat for seconds before it lost the shard.
        for namespace_id in host.deps.registry.synchronous().keys() {
            host.note_stall(namespace_id);
        }
        let stored = record::decode_ack_levels(&record.state)
            .map_err(|e| ShardError::Corrupt(format!("queue positions of shard {id}: {e}")))?;
        let (dispatcher, lane) = (&self.0.dispatcher, self.lane_of(id));
        let held = (basis.epoch, record.range);
        let shard = Shard::new(host, dispatcher, lane, id, held, stored.clone());
        let first = *shard.replication_watermark().borrow();
        tracing::info!(shard = %id, range = %record.range, "acquired the shard");
        rollback::continue_on(&shard, basis);
        shard.create_slot_indexes();
        *slot.shard.write() = Some(shard.clone());
        self.count_owned();
        host.meters.shards_acquired.inc();
        shard.recover(stored, first);
        Ok(shard)
    }

    /// Gives a shard up after its last write has ended.
    pub async fn release(&self, shard: Shard) {
        shard.finish_writes().await;
        self.forget(shard);
    }

    fn forget(&self, shard: Shard) {
        shard.lose("released");
        if let Ok(slot) = self.slot(shard.id()) {
            let mut held = slot.shard.write();
            if held.as_ref().is_some_and(|s| Arc::ptr_eq(&s.0, &shard.0)) {
                *held = None;
                *slot.released.lock() = Some((shard.0.epoch, shard.range()));
            }
        }
        self.count_owned();
    }

    fn count_owned(&self) {
        let owned = i64::try_from(self.owned().len()).unwrap_or(i64::MAX);
        self.0.host.meters.shards_owned.set(owned);
    }

    /// Compares wanted with actual whenever the ring changes or a shard is lost.
    async fn follow_ring(self) {
        let host = self.0.host.clone();
        let mut ring = host.deps.membership.watch(Role::History);
        loop {
            ring.borrow_and_update();
            let missing = self.reconcile().await;
            tokio::select! {
                biased;
                () = self.0.draining.cancelled() => return,
                changed = ring.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    host.meters.ring_changes.inc();
                }
                () = host.lost.notified() => {}
                () = tokio::time::sleep(AGAIN), if missing > 0 => {}
            }
        }
    }

    /// Asks the store at intervals whose the shards are. Another process may have taken this one for dead, had a shard for a
    /// while and given it back, all while the ring here stayed the same. Only a write would find that out, and until one came
    /// the timers that the other has left would not fire.
    async fn confirm_ownership(self) {
        let host = &self.0.host;
        loop {
            tokio::time::sleep(host.options.confirm_every).await;
            let shards = self.owned();
            let ids = shards.iter().map(Shard::id).collect();
            // When the store does not answer, the next round is soon enough.
            let Ok(ranges) = host.deps.store.shard.shard_ranges(&ids).await else {
                continue;
            };
            for shard in shards {
                // Every acquisition raises the range.
                if ranges.get(&shard.id()) != Some(&shard.range()) {
                    let _ = shard.confirm().await;
                }
            }
        }
    }

    /// Returns how many shards are wanted and not there.
    async fn reconcile(&self) -> usize {
        if self.0.draining.is_cancelled() {
            return 0;
        }
        let not_mine = |s: &Shard| self.is_mine(s.id()).is_err();
        join_all(
            self.owned()
                .into_iter()
                .filter(not_mine)
                .map(|s| self.release(s)),
        )
        .await;
        let acquired = stream::iter(self.missing()).map(|id| async move {
            match self.acquire(id).await {
                Ok(_) | Err(ShardError::NotOwner { .. }) => None,
                Err(error) => {
                    tracing::warn!(shard = %id, %error, "cannot acquire the shard; retrying");
                    Some(error)
                }
            }
        });
        let errors = acquired
            .buffer_unordered(PARALLEL)
            .filter_map(std::future::ready);
        let errors: Vec<ShardError> = errors.collect().await;
        *self.0.acquisition.lock() = match errors.first() {
            Some(error) => Acquisition::Failed(error.to_string()),
            None => Acquisition::Done,
        };
        errors.len()
    }
}
