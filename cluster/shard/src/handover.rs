//! The barrier of a planned failover: after [`Shards::freeze`] no write of the namespace is accepted on the
//! shard, and everything accepted before is durable. Namespaces in the state HANDOVER are refused by the
//! registry's word alone; the barrier is what makes sure that nothing is still on its way.
//!
//! The hold outlives the process it was asked of: it is stored before any shard is frozen, this process still
//! owns the shard after its last write (the store says so), and a process that acquires the shard later reads what
//! is stored about namespaces before accepting anything.
//! A hold that runs out before it took effect is an error of [`Shards::freeze`].

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use proto_ids::{FailoverVersion, NamespaceId, ShardId, TaskId};
use tokio::time::Instant;

use crate::{controller::Shards, error::ShardError, shard::Shard};

/// Pause before state that could not be stored is tried again.
const AGAIN: Duration = Duration::from_millis(5);

/// How long [`Shards::await_confirmation`] waits for the shard's own commits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

impl Shards {
    /// Refuses writes of the namespace in this process from now on, and returns when all that the shard has
    /// accepted are durable. No replication task of the namespace on this shard will have a higher id than the
    /// one returned until the hold ends, `hold` after this call began: a remote cluster that acknowledged it has
    /// everything. The caller stores the hold first. Fails when the hold is over before everything is durable.
    pub async fn freeze(
        &self,
        namespace_id: &NamespaceId,
        shard: ShardId,
        hold: Duration,
    ) -> Result<TaskId, ShardError> {
        let until = Instant::now() + hold;
        let shard = self.shard(shard).await?;
        self.freeze_shards(namespace_id, std::slice::from_ref(&shard), until)
            .await?;
        Ok(TaskId::new(
            shard.replication_watermark().borrow().get() - 1,
        ))
    }

    /// Does [`Self::freeze`] for several shards of this process, at the store calls of one.
    pub async fn freeze_shards(
        &self,
        namespace_id: &NamespaceId,
        shards: &[Shard],
        until: Instant,
    ) -> Result<(), ShardError> {
        let host = self.host();
        // So that the hold goes on here when the barrier is lifted before the registry would have looked.
        host.deps.registry.catch_up().await?;
        // The lock is held for reading while a write is handed to a lane: afterwards none can follow.
        host.frozen.insert(namespace_id, until);
        store_all_of(shards, Some(namespace_id), until).await?;
        self.still_owned(shards).await?;
        // What was promised has to be true at the moment it is told.
        match self.is_frozen(namespace_id) {
            true => Ok(()),
            false => Err(ran_out()),
        }
    }

    /// Goes the way of [`Self::freeze`] without stopping anything, to learn how long it takes.
    pub async fn freeze_probe(&self, shards: &[Shard], until: Instant) -> Result<(), ShardError> {
        self.host().deps.registry.catch_up().await?;
        store_all_of(shards, None, until).await?;
        self.still_owned(shards).await
    }

    /// Notes that a replication task of this version was applied after its puller had delayed it.
    pub fn note_collected(&self, namespace_id: &NamespaceId, version: FailoverVersion) {
        self.host().collected.note(namespace_id, version);
    }

    /// Waits until the standby of a synchronous namespace has confirmed every write that the shard
    /// has accepted. Later writes, also of later owners, follow the namespace as it is stored now.
    pub async fn await_confirmation(
        &self,
        namespace_id: &NamespaceId,
        shard: ShardId,
    ) -> Result<(), ShardError> {
        let (shard, registry) = (self.shard(shard).await?, &self.host().deps.registry);
        registry.catch_up().await?;
        let namespace = registry.synchronous_by_id(namespace_id);
        let standby = (namespace.as_ref()).and_then(|n| Some((n, n.synchronous()?.standby?)));
        let Some((namespace, standby)) = standby else {
            let text = format!("namespace {namespace_id} has no synchronous standby");
            return Err(ShardError::Rejected(text));
        };
        let shards = std::slice::from_ref(&shard);
        store_all_of(shards, None, Instant::now() + FLUSH_TIMEOUT).await?;
        shard
            .confirmation_gate()
            .await_all(namespace, standby)
            .await?;
        self.still_owned(shards).await
    }

    /// Whether writes of the namespace are refused by a barrier of this process.
    pub fn is_frozen(&self, namespace_id: &NamespaceId) -> bool {
        self.host().frozen.read().contains(namespace_id)
    }

    /// Namespaces that are frozen, and how much longer.
    pub fn frozen(&self) -> Vec<(NamespaceId, Duration)> {
        self.host().frozen.all()
    }

    /// Accepts writes of the namespace again, as far as the registry says so.
    pub fn unfreeze(&self, namespace_id: &NamespaceId) {
        self.host().frozen.remove(namespace_id);
    }

    /// Lets this process write and execute tasks for replicated namespaces until `until`. After
    /// that they wait for the next call. There is no limit before the first call.
    pub fn act_until(&self, until: Instant) {
        if self.host().gate.open_until(until) {
            let deps = &self.host().deps;
            let here = deps.clusters.current_name();
            // The gate blocks no task of a standby, which may have millions.
            let was_blocked = |id: &NamespaceId| {
                let namespace = deps.registry.by_id(id);
                namespace.is_none_or(|namespace| namespace.is_active_in(&here))
            };
            for shard in self.owned() {
                shard.wake_namespaces(was_blocked);
            }
        }
    }

    /// Keeps exactly these replicated namespaces waiting, whatever [`Self::act_until`] allows.
    pub fn block_only(&self, namespaces: impl IntoIterator<Item = NamespaceId>) {
        let released = (self.host().gate).block_only(namespaces.into_iter().collect());
        if !released.is_empty() {
            for shard in self.owned() {
                shard.wake_namespaces(|id| released.contains(id));
            }
        }
    }

    /// Waits until everything handed to the lanes so far has ended.
    pub async fn barrier(&self) {
        join_all(self.lanes().iter().map(|lane| lane.barrier())).await;
    }

    /// Fails when another process has acquired one of the shards: it may have accepted writes
    /// before it was notified of a hold.
    async fn still_owned(&self, shards: &[Shard]) -> Result<(), ShardError> {
        let ids = shards.iter().map(Shard::id).collect();
        let ranges = self.host().deps.store.shard.shard_ranges(&ids).await?;
        let is_lost = |shard: &&Shard| ranges.get(&shard.id()) != Some(&shard.range());
        let mut result = Ok(());
        for shard in shards.iter().filter(is_lost) {
            shard.lose("another process has acquired it");
            result = Err(ShardError::Lost(shard.id()));
        }
        result
    }
}

/// Stores everything of a namespace that is accepted and not stored yet. A full lane, or a read that fails,
/// is no reason to leave something behind: it is tried again until the time is over. Without a namespace
/// whatever is behind is stored once.
async fn store_all_of(
    shards: &[Shard],
    namespace_id: Option<&NamespaceId>,
    until: Instant,
) -> Result<(), ShardError> {
    let lanes = shards
        .iter()
        .map(|shard| (shard.0.lane.name(), &shard.0.lane));
    let lanes: BTreeMap<_, _> = lanes.collect();
    loop {
        let mut left = 0;
        for shard in shards {
            left += (shard.flush_write_behind_of(namespace_id, Duration::ZERO)).await;
        }
        let barriers: Vec<_> = lanes.values().map(|lane| lane.barrier()).collect();
        let ended = tokio::time::timeout_at(until, join_all(barriers)).await;
        shards.iter().try_for_each(Shard::check)?;
        if ended.map_err(|_| ran_out())?.contains(&false) {
            let text = "the process is stopping".to_owned();
            return Err(ShardError::Unavailable(text));
        }
        if left == 0 || namespace_id.is_none() {
            return Ok(());
        }
        if Instant::now() + AGAIN >= until {
            return Err(ran_out());
        }
        tokio::time::sleep(AGAIN).await;
    }
}

fn ran_out() -> ShardError {
    let text = "the write pause expired before all accepted writes were durable";
    ShardError::Unavailable(text.to_owned())
}
