//! A shard that this process owns: its state in memory, and whether it is still to be used. What is done with it is
//! in the files above: transactions, reads, queues, background writes.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI64, Ordering},
};

use cluster_core::{TaskKind, task::Category};
use cluster_membership::Role;
use cluster_runtime::CancellationToken;
use cluster_shard_state::{
    AckLevels, ChangeLog, Ownership, QueueState, QueuedTask, Regenerations, Share, Spill, SpillKey,
    SpillKind, SpilledTask, Stage, TaskClass, WaitList, WorkflowKey, may_spill,
};
use parking_lot::Mutex;
use proto_ids::{
    FailoverVersion, FormatLevel, NamespaceId, RangeId, RunId, RunKey, ShardId, TaskId, WorkflowId,
    maps::HashMap,
};
use proto_messages::temporal::api::common::v1::Principal;
use tokio::time::Instant;

use crate::{
    armed_timeouts::ArmedTimeouts,
    cache::{Cache, Entry},
    commit::Lane,
    confirmation::{ConfirmationGate, Reveals},
    damaged_runs::DamagedRuns,
    dispatcher::{self, Dispatcher},
    error::ShardError,
    event_cache::EventCache,
    host::Host,
    late_rows::LateRows,
    notify::Watchers,
    opaque::Opaque,
    queues::Queues,
    slot_indexes::SlotIndexes,
    taken::Taken,
    write_stats::WriteStats,
};

/// The tombstones that were read; none until somebody asks for one.
#[derive(Default)]
pub(crate) struct TombstonesRead {
    /// Place of the last one in its queue.
    pub(crate) last: i64,
    /// By the whole key, because a restored copy has its original's run id.
    pub(crate) runs: HashMap<RunKey, Deletion>,
    /// The requests that the recently deleted runs have taken.
    pub(crate) recent: Vec<(RunKey, Taken)>,
}

/// What a run's tombstones say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deletion {
    /// The highest version of the run's deletions.
    pub version: FailoverVersion,
    /// The namespace's failover version when this cluster last applied one. `None` if only a release up
    /// to 0.6.0 has, which stored that as `version`.
    pub applied_under: Option<FailoverVersion>,
}

/// A shard this process owns. Cheap to clone; clones are the same shard. After the shard is lost every
/// method fails, and a new handle has to be asked for.
#[derive(Clone)]
pub struct Shard(pub(crate) Arc<ShardInner>, Purpose);

/// For whom a handle acts.
#[derive(Clone)]
struct Purpose {
    reveals: Reveals,
    caller: Caller,
}

#[derive(Clone)]
enum Caller {
    /// The shard's own tasks, and replication.
    Server,
    /// A call of the history service, with its principal if events record it.
    Call(Option<Arc<Principal>>),
}

impl Purpose {
    /// The server's own work.
    const OWN: Self = Self {
        reveals: Reveals::Confirmed,
        caller: Caller::Server,
    };
}

pub(crate) struct ShardInner {
    pub(crate) id: ShardId,
    pub(crate) host: Arc<Host>,
    pub(crate) dispatcher: Opaque<Arc<Dispatcher<Shard>>>,
    pub(crate) lane: Opaque<Arc<Lane<Shard>>>,
    pub(crate) ownership: Mutex<Ownership>,
    pub(crate) cache: Cache,
    pub(crate) queues: Queues,
    /// Tasks that wait for a change.
    pub(crate) wait_list: Opaque<Mutex<WaitList<Executable>>>,
    pub(crate) timeouts: ArmedTimeouts,
    pub(crate) watchers: Watchers,
    /// Cancelled when the change log has the earlier owners' entries.
    pub(crate) change_log_loaded: CancellationToken,
    pub(crate) write_stats: WriteStats,
    pub(crate) tombstones: tokio::sync::Mutex<TombstonesRead>,
    pub(crate) event_cache: EventCache,
    pub(crate) damaged_runs: DamagedRuns,
    pub(crate) late_rows: LateRows,
    pub(crate) slot_indexes: Mutex<SlotIndexes>,
    /// Runs whose tasks have to be generated again.
    pub(crate) regenerations: Mutex<Regenerations<Arc<Entry>>>,
    /// Entries with write-behind state.
    pub(crate) write_behind: Mutex<HashMap<WorkflowKey, Arc<Entry>>>,
    /// Its part of the gauge of spilled tasks.
    spilled_tasks: AtomicI64,
    /// Whether the flusher knows of it.
    pub(crate) dirty: AtomicBool,
    /// When the queue positions were last written, and the next task id at that time.
    pub(crate) last_flush: Mutex<(Instant, TaskId)>,
    /// The host's database epoch when it was acquired.
    pub(crate) epoch: i64,
    /// The timeline of the database that is known to have all its commits.
    pub(crate) timeline: Mutex<Option<String>>,
    /// Cancelled when it is lost.
    lost: CancellationToken,
}

/// A task in memory, with its state of execution.
pub(crate) type Executable = dispatcher::Executable<Shard>;

/// The action of a timer that is due.
pub(crate) type TimerAction = dispatcher::TimerAction<Shard>;

impl Shard {
    pub(crate) fn new(
        host: &Arc<Host>,
        dispatcher: &Arc<Dispatcher<Self>>,
        lane: Arc<Lane<Self>>,
        id: ShardId,
        (epoch, range): (i64, RangeId),
        stored: AckLevels,
    ) -> Self {
        let ownership = Ownership::new(range);
        let window = host.options.timer_window;
        let change_log = ChangeLog::new(
            host.deps.env.random.number().max(1),
            epoch,
            ownership.next(),
            stored.change_log.clone(),
            Instant::now().into_std(),
        );
        let queues = Queues::new(QueueState::new(
            (id, host.options.shard_count),
            ownership.next(),
            stored,
            change_log,
            host.now().plus(window),
            window,
            host.options.ring_capacity(),
        ));
        Self(
            Arc::new(ShardInner {
                id,
                host: host.clone(),
                dispatcher: Opaque::new(dispatcher.clone()),
                lane: Opaque::new(lane),
                ownership: Mutex::new(ownership),
                cache: Cache::default(),
                queues,
                timeouts: ArmedTimeouts::default(),
                wait_list: Opaque::new(Mutex::default()),
                watchers: Watchers::default(),
                change_log_loaded: CancellationToken::new(),
                write_stats: WriteStats::default(),
                tombstones: Default::default(),
                event_cache: EventCache::default(),
                damaged_runs: DamagedRuns::new(id, host.deps.store.queue.clone()),
                late_rows: LateRows::new(range),
                slot_indexes: Mutex::default(),
                regenerations: Mutex::default(),
                write_behind: Mutex::default(),
                spilled_tasks: AtomicI64::new(0),
                dirty: AtomicBool::new(false),
                last_flush: Mutex::new((Instant::now(), TaskId::default())),
                epoch,
                timeline: Mutex::default(),
                lost: CancellationToken::new(),
            }),
            Purpose::OWN,
        )
    }

    /// Returns a handle whose reads and transactions do not wait for the standby of a synchronous
    /// namespace. Replication needs it, because the standby waits for replication. Nothing that it
    /// returns may reach a client or a worker, unless the caller knows that it is confirmed.
    #[must_use]
    pub fn unconfirmed(&self) -> Self {
        self.clone().revealing(Reveals::Unconfirmed)
    }

    pub(crate) fn revealing(mut self, reveals: Reveals) -> Self {
        self.1.reveals = reveals;
        self
    }

    /// Returns a handle for a call. Its transactions record the principal in their events, and
    /// confirm the ownership before they refuse.
    #[must_use]
    pub fn on_behalf_of(mut self, principal: Option<Arc<Principal>>) -> Self {
        self.1.caller = Caller::Call(principal);
        self
    }

    pub(crate) fn without_caller(mut self) -> Self {
        self.1.caller = Caller::Server;
        self
    }

    pub(crate) fn serves_call(&self) -> bool {
        matches!(self.1.caller, Caller::Call(_))
    }

    pub(crate) fn principal(&self) -> Option<Arc<Principal>> {
        match &self.1.caller {
            Caller::Server => None,
            Caller::Call(principal) => principal.clone(),
        }
    }

    pub(crate) fn confirmation_gate(&self) -> ConfirmationGate<'_> {
        ConfirmationGate {
            id: self.0.id,
            reveals: self.1.reveals,
            host: &self.0.host,
            queues: &self.0.queues,
            lost: &self.0.lost,
        }
    }

    /// Which shard.
    pub fn id(&self) -> ShardId {
        self.0.id
    }

    /// The range its writes name.
    pub fn range(&self) -> RangeId {
        self.0.ownership.lock().range()
    }

    /// Returns when the shard is lost.
    pub async fn lost(&self) {
        self.0.lost.cancelled().await;
    }

    /// Asks the store whether the shard is still this one's, and loses it if not. Otherwise only a write finds that out.
    pub async fn confirm(&self) -> Result<(), ShardError> {
        let (host, range) = (&self.0.host, self.range());
        if let Some(stored) = host.deps.store.shard.shard_get(self.id()).await? {
            host.check_range(self.0.epoch, self.id(), range, stored.range);
            if stored.owner != host.deps.membership.me().id {
                self.lose("another process has acquired it");
            }
        }
        self.check()
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.0.ownership.lock().stage() == Stage::Lost
    }

    /// Whether the ring gives the shard to this process.
    pub(crate) fn is_mine(&self) -> bool {
        let membership = &self.0.host.deps.membership;
        let ring = membership.ring(Role::History);
        ring.owner(&ring_key(self.id()))
            .is_some_and(|m| membership.is_me(m))
    }

    pub(crate) fn check(&self) -> Result<(), ShardError> {
        let stage = self.0.ownership.lock().stage();
        match stage {
            Stage::Owned => Ok(()),
            Stage::Lost => Err(ShardError::Lost(self.id())),
            Stage::Closing => {
                let ring = self.0.host.deps.membership.ring(Role::History);
                let owner = ring.owner(&ring_key(self.id())).map(|m| m.id.clone());
                Err(ShardError::NotOwner {
                    shard: self.id(),
                    owner,
                })
            }
        }
    }

    /// No write or queue position reaches the lane after this returns.
    pub(crate) fn close(&self) {
        self.0.ownership.lock().close();
        self.0.host.frozen.wait_for_submitters();
    }

    /// Ownership is gone: everything in memory is worthless.
    pub(crate) fn lose(&self, why: &str) {
        let before = self.0.ownership.lock().lose();
        match before {
            Stage::Lost => return,
            Stage::Closing => {
                tracing::info!(shard = %self.id(), range = %self.range(), "released the shard");
            }
            Stage::Owned => {
                tracing::warn!(shard = %self.id(), range = %self.range(), why, "lost the shard");
                self.0.host.meters.shards_lost.inc();
            }
        }
        self.0.host.meters.shards_removed.inc();
        self.0.lost.cancel();
        self.0.cache.clear(&self.0.host);
        self.0.write_behind.lock().clear();
        self.0.regenerations.lock().clear();
        self.0.wait_list.lock().clear();
        self.measure_spill(&self.0.queues.state.lock().spill);
        self.0.watchers.clear();
        self.0.host.slot_sessions.end_covering(self.id());
        self.0.event_cache.clear(&self.0.host);
        self.0.host.lost.notify_one();
    }

    pub(crate) fn note_write_behind(&self, entry: &Arc<Entry>) {
        self.0
            .write_behind
            .lock()
            .insert(entry.key.clone(), entry.clone());
        self.mark_dirty();
    }

    pub(crate) fn forget_write_behind(&self, key: &WorkflowKey) {
        self.0.write_behind.lock().remove(key);
    }

    /// Notifies the flusher that there is something to write in the background.
    pub(crate) fn mark_dirty(&self) {
        if !self.0.dirty.swap(true, Ordering::AcqRel) {
            self.0.dispatcher.dirty.push(self.clone());
        }
    }

    /// Generates the pending tasks of runs again whose state is dropped from memory, since tasks may have been done on the
    /// basis of it. They are generated from the stored state, in the background.
    pub(crate) fn regenerate_tasks(&self, entry: &Arc<Entry>, runs: Vec<RunId>) {
        if self.is_lost() || runs.is_empty() {
            return;
        }
        let mut regenerations = self.0.regenerations.lock();
        regenerations.add(&entry.key, entry.clone(), runs);
        drop(regenerations);
        (self.0.dispatcher.regenerate)(self);
    }

    /// Whether [`Self::spill`] accepts the task. Once true, that stays true.
    pub(crate) fn can_spill(&self, task: &QueuedTask) -> bool {
        may_spill(task)
            && self.0.host.deps.clusters.format_level() >= FormatLevel::V5
            && self.0.queues.state.lock().spill.is_loaded()
    }

    /// Moves a due task to a spill queue. The caller must drop it without executing it.
    pub(crate) fn spill(&self, kind: SpillKind, spilled: SpilledTask) {
        let namespace_id = spilled.task.run.namespace_id.clone();
        let kind = match (kind, &spilled.task.task.kind) {
            (SpillKind::Delayed(_), TaskKind::Ledger { .. }) => SpillKind::LedgerRetry,
            _ => kind,
        };
        let key = SpillKey { namespace_id, kind };
        let needs_writer = self.0.queues.state.lock().spill.push(key, spilled);
        if needs_writer {
            (self.0.dispatcher.write_spill)(self);
        }
    }

    /// Updates the gauge. The caller holds the lock of `spill`, which orders the updates.
    pub(crate) fn measure_spill(&self, spill: &Spill) {
        let now = if self.0.lost.is_cancelled() {
            0
        } else {
            spill.unread()
        };
        let before = self.0.spilled_tasks.swap(now, Ordering::Relaxed);
        self.0.host.meters.spilled_tasks.add(now - before);
    }

    /// Whether pending tasks of some run have yet to be generated again. Until then positions stand still.
    pub(crate) fn is_regenerating(&self) -> bool {
        !self.0.regenerations.lock().is_empty()
    }
}

impl Executable {
    /// Whether it need not be executed any more.
    pub(crate) fn is_obsolete(&self) -> bool {
        self.shard.is_lost() || self.is_superseded()
    }

    /// Puts it into the queue of its category, or spills it if that is full.
    pub(crate) fn dispatch(mut self) {
        self.room = None;
        let limit = self.shard.0.host.options.due_tasks;
        if let Some((kind, refused)) = self.enqueue(limit) {
            match refused.shard.can_spill(&refused.task) {
                true => refused.shard.spill(kind, refused.spilled()),
                false => refused.dispatch_unlimited(),
            }
        }
    }

    /// Puts it into the queue of its category, however long that is.
    pub(crate) fn dispatch_unlimited(self) {
        self.enqueue(usize::MAX);
    }

    /// Returns the task with its spill queue if its queue in memory has reached `limit`.
    fn enqueue(mut self, limit: usize) -> Option<(SpillKind, Self)> {
        // A task of a replicated write has the handle of that write.
        self.shard.1 = Purpose::OWN;
        let dispatcher = self.shard.0.dispatcher.clone();
        match self.task.task.kind.category() {
            Category::Transfer | Category::Timer => {
                let (share, refused) = dispatcher.due.try_push(self.share(), self, limit)?;
                return Some((SpillKind::of(share.class), refused));
            }
            // It would take over the tasks that the shard's successor has for the run.
            Category::Visibility if self.shard.is_lost() => {}
            Category::Visibility if limit < dispatcher.visibility.tasks() => {
                return Some((SpillKind::Visibility, self));
            }
            Category::Visibility => {
                let queue = dispatcher.visibility.of(self.shard.id());
                queue.push(&self.shard, &self.task, self.room);
            }
            Category::Replication => {}
        }
        None
    }

    fn share(&self) -> Share {
        let (deps, kind) = (&self.shard.0.host.deps, &self.task.task.kind);
        let namespace_id = self.task.run.namespace_id.clone();
        let synchronous = deps.registry.synchronous_by_id(&namespace_id);
        let awaits_standby =
            synchronous.is_some_and(|n| n.is_active_in(&deps.clusters.current_name()));
        let class = match (kind.category(), awaits_standby) {
            _ if matches!(kind, TaskKind::Ledger { .. }) => TaskClass::Ledger,
            _ if kind.is_outbound() => TaskClass::Outbound,
            _ if *kind == TaskKind::Retention => TaskClass::Retention,
            (Category::Transfer, false) => TaskClass::Transfer,
            (Category::Transfer, true) => TaskClass::SynchronousTransfer,
            (_, false) => TaskClass::Timer,
            (_, true) => TaskClass::SynchronousTimer,
        };
        Share {
            class,
            namespace_id,
        }
    }
}

impl std::fmt::Debug for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Shard({}, range {})", self.id(), self.range())
    }
}

/// The key of a shard in the history ring.
pub(crate) fn ring_key(shard: ShardId) -> String {
    shard.get().to_string()
}

pub(crate) fn key_of(namespace_id: &NamespaceId, workflow_id: &WorkflowId) -> WorkflowKey {
    WorkflowKey {
        namespace_id: namespace_id.clone(),
        workflow_id: workflow_id.clone(),
    }
}
