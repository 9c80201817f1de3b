//! Reading the replication queue, and the positions of its readers.

use std::collections::BTreeMap;

use cluster_core::task::Category;
use cluster_shard_state::{
    AckRefused, Confirmation, EndOfRun, QueuedTask, Reader, Remote, reader_name,
};
use proto_ids::{ClusterName, NamespaceId, ShardId, TaskId, Timestamp};
use tokio::{sync::watch, time::Instant};

use crate::{error::ShardError, limits, queues::Waiter, shard::Shard};

/// Outbox rows read at once when a stream is behind the ring.
const PAGE: usize = 256;

impl Shard {
    /// Exclusive: every replication task below is durable and can be read. Rises with the shard's commits.
    pub fn replication_watermark(&self) -> watch::Receiver<TaskId> {
        self.0.queues.watermark()
    }

    /// Replication tasks from `from` (inclusive) up to `until` (exclusive), in order; fewer than `limit`
    /// means the end. Served from memory when the reader keeps up.
    pub async fn replication_read(
        &self,
        from: TaskId,
        until: TaskId,
        limit: usize,
    ) -> Result<Vec<QueuedTask>, ShardError> {
        self.check()?;
        let until = until.min(*self.0.queues.watermark().borrow());
        if let Some(found) = self
            .0
            .queues
            .state
            .lock()
            .replication
            .read(from, until, limit)
        {
            return Ok(found);
        }
        let store = &self.0.host.deps.store.execution;
        let mut found = Vec::new();
        let mut after = TaskId::new(from.get() - 1);
        loop {
            let rows = store.outbox_read(self.id(), after, PAGE).await?;
            for row in &rows {
                after = row.last_task_id;
                let category = Category::Transfer;
                let tasks = self.tasks_of_row(category, row.last_task_id, &row.data);
                let wanted = tasks.await?.into_iter().filter(|t| {
                    t.task.kind.category() == Category::Replication
                        && t.task_id >= from
                        && t.task_id < until
                });
                found.extend(wanted);
            }
            if found.len() >= limit || rows.len() < PAGE || after >= until {
                found.truncate(limit);
                return Ok(found);
            }
        }
    }

    /// Returns true if a replication task that this shard once sent is neither stored nor trimmed.
    /// The database has then lost the task's commit.
    pub async fn replication_has_lost(&self, id: TaskId) -> Result<bool, ShardError> {
        let is_trimmed = || id <= self.0.queues.state.lock().replication.dropped();
        if is_trimmed() || !self.replication_read(id, id.next(), 1).await?.is_empty() {
            return Ok(false);
        }
        // A later owner may have written or trimmed the task.
        self.confirm().await?;
        Ok(!is_trimmed())
    }

    /// Waits until clients can bear more background work, and grants so many pieces of it: from one to `most`. A piece costs `each`
    /// times as much as sending one run. Dropping the future takes nothing.
    pub async fn background_turn(&self, each: f64, most: usize) -> usize {
        let host = &self.0.host;
        // A switchover waits for what is on its way, and so do the clients whose writes it holds back.
        let is_held = host.frozen.read().any();
        match limits::yields(&host.deps.settings) && !is_held {
            true => host.background.turn(each, most).await,
            false => most,
        }
    }

    /// A reader (see [`reader_name`]) of a store with this id opens a stream. From here on rows are kept for
    /// it. A store with another id than before begins anew; an empty id is one that could not be learned, and
    /// goes on as the reader that was there.
    pub fn replication_open(&self, reader: &str, incarnation: &str) -> Reader {
        let mut state = self.0.queues.state.lock();
        let now = Instant::now().into_std();
        let opened = state.replication.enter(reader, incarnation, now);
        drop(state);
        self.mark_dirty();
        opened
    }

    /// A reader has everything below. Stored with a later commit; never falls. Refused from another store than
    /// the one that opened the stream last, and beyond what is durable here.
    pub fn replication_ack(
        &self,
        reader: &str,
        incarnation: &str,
        acked_below: TaskId,
    ) -> Result<(), AckRefused> {
        let end = *self.0.queues.watermark().borrow();
        let mut state = self.0.queues.state.lock();
        let queue = &mut state.replication;
        if queue.acknowledge(reader, incarnation, acked_below, end)? {
            drop(state);
            self.mark_dirty();
        }
        Ok(())
    }

    /// Takes a reader's confirmation, after [`Self::replication_ack`] has accepted the acknowledgement
    /// that came with it. Ignores it while the reader is missing tasks that were dropped.
    pub fn replication_confirm(&self, reader: &str, confirmation: Confirmation) {
        let mut state = self.0.queues.state.lock();
        let known = state.replication.readers().get(reader);
        if known.is_none_or(|reader| reader.needs_resync) {
            return;
        }
        let resumed =
            (state.confirmations).confirm(reader, confirmation, Instant::now().into_std());
        let is_over = |waiter: &mut Waiter| {
            waiter.release.is_closed() || state.confirmations.has(&waiter.awaited)
        };
        let released = Vec::from_iter(self.0.queues.waiters.lock().extract_if(.., is_over));
        drop(state);
        for waiter in released {
            let _ = waiter.release.send(());
        }
        if !resumed.is_empty() {
            self.wake_namespaces(|id| resumed.contains(id));
        }
    }

    /// The highest id for which a caller may wait for a confirmation. It need not name a task.
    pub fn replication_awaited(&self) -> watch::Receiver<TaskId> {
        self.0.queues.awaited()
    }

    /// A comparison that began at `since` found that a cluster lacks nothing of a namespace. Once that is so of all `needed`, it counts no
    /// longer as one that came back empty.
    pub fn replication_complete(
        &self,
        cluster: &ClusterName,
        namespace: &NamespaceId,
        needed: &[NamespaceId],
        since: Instant,
    ) {
        let mut state = self.0.queues.state.lock();
        if state
            .replication
            .complete(cluster, namespace, needed, since.into_std())
        {
            drop(state);
            self.mark_dirty();
        }
    }

    /// Gives up the tasks beyond the limit that wait for other clusters, and warns before.
    pub(crate) fn bound_replication(&self, remotes: &[Remote]) {
        let awaited = remotes.iter().flat_map(|remote| {
            let joined = self
                .id()
                .mapped(self.0.host.options.shard_count, remote.shard_count);
            joined
                .into_iter()
                .map(|theirs| reader_name(remote.name.as_str(), theirs))
        });
        let (limit, today) = (limits::tail(&self.0.host.deps.settings), self.0.host.now());
        let mut state = self.0.queues.state.lock();
        let comes_near = state.replication.comes_near(limit, today);
        let gone = state
            .replication
            .shorten(limit, awaited, today, Instant::now().into_std());
        drop(state);
        if gone > 0 {
            tracing::warn!(shard = %self.id(), tasks = gone, "too many changes wait for another cluster; \
                dropping the oldest replication tasks. The missing runs are resent when that cluster \
                reconnects");
        } else if comes_near {
            tracing::warn!(shard = %self.id(), "the replication backlog has reached half of its limit; run \
                `meridian replication status` to find the lagging cluster");
        }
    }

    /// Whether another cluster is missing tasks that this shard no longer has.
    pub fn replication_needs_resync(&self) -> bool {
        self.0.queues.state.lock().replication.any_needs_resync()
    }

    /// The tasks that wait for other clusters, as a part of the nearest limit.
    pub fn replication_fill(&self) -> f64 {
        let (limit, today) = (limits::tail(&self.0.host.deps.settings), self.0.host.now());
        self.0.queues.state.lock().replication.fill(limit, today)
    }

    /// What other clusters may lack of a closed run of these times. Only the cluster in which its namespace is active owes them that.
    pub fn replication_end_of(
        &self,
        namespace_id: &NamespaceId,
        started: Timestamp,
        closed: Timestamp,
    ) -> EndOfRun {
        let deps = &self.0.host.deps;
        let namespace = deps.registry.by_id(namespace_id);
        match namespace
            .is_some_and(|n| n.is_replicated() && n.is_active_in(&deps.clusters.current_name()))
        {
            true => self
                .0
                .queues
                .state
                .lock()
                .replication
                .end_of(started, closed),
            false => EndOfRun::NotOwed,
        }
    }

    /// Readers by name, those among them that are gone included.
    pub fn replication_readers(&self) -> BTreeMap<String, Reader> {
        self.0.queues.state.lock().replication.readers().clone()
    }

    /// Readers of a cluster with this many shards: one for each shard of it that is joined with this one,
    /// those that never connected included.
    pub fn replication_readers_of(
        &self,
        cluster: &ClusterName,
        shard_count: i32,
    ) -> Vec<(ShardId, Reader)> {
        let own_count = self.0.host.options.shard_count;
        let state = self.0.queues.state.lock();
        let joined = self.id().mapped(own_count, shard_count).into_iter();
        joined
            .map(|shard| {
                let name = reader_name(cluster.as_str(), shard);
                let reader = state.replication.readers().get(&name).cloned();
                (shard, reader.unwrap_or_default())
            })
            .collect()
    }
}
