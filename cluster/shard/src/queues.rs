//! The queues' state of one shard as the rest of the kernel shares it: the rules are `QueueState`'s, here are the
//! lock around it and the watermark of those who read the replication queue.

use std::sync::Arc;

use cluster_shard_state::{
    Awaited, Placement, QueueState, QueuedTask, Remote, Rescheduled, SpillKey,
};
use parking_lot::Mutex;
use proto_ids::{RunKey, ShardId, TaskId, Timestamp};
use tokio::{
    sync::{oneshot, watch},
    time::Instant,
};

use crate::{
    commit::{Advance, CommittedChange},
    record,
};

/// The queues of one shard.
pub(crate) struct Queues {
    pub(crate) state: Mutex<QueueState>,
    /// Held while timer rows are read, so that they are read in order and without gaps.
    pub(crate) window: tokio::sync::Mutex<()>,
    /// Held from taking positions until they are in the lane, so that stored positions never fall
    /// behind an earlier trim.
    pub(crate) advancing: tokio::sync::Mutex<()>,
    watermark: watch::Sender<TaskId>,
    /// The highest id for which a caller may wait for a standby.
    awaited: watch::Sender<TaskId>,
    /// The callers that wait for a standby. Lock it after `state`.
    pub(crate) waiters: Mutex<Vec<Waiter>>,
}

/// A caller that waits for a confirmation.
pub(crate) struct Waiter {
    pub(crate) awaited: Awaited,
    /// When a client began to wait. `None` for the job that advances the phase.
    pub(crate) since: Option<Instant>,
    pub(crate) release: oneshot::Sender<()>,
}

impl Queues {
    /// Queues of a shard that was just acquired.
    pub(crate) fn new(state: QueueState) -> Self {
        Self {
            watermark: watch::Sender::new(state.end()),
            awaited: watch::Sender::default(),
            waiters: Mutex::default(),
            state: Mutex::new(state),
            window: tokio::sync::Mutex::default(),
            advancing: tokio::sync::Mutex::default(),
        }
    }

    /// Notes tasks whose commit is about to begin.
    pub(crate) fn register(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        self.state.lock().register(tasks, rescheduled);
    }

    /// Takes back [`Self::register`].
    pub(crate) fn abort(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        self.state.lock().abort(tasks, rescheduled);
    }

    /// Notes that the commit of registered tasks happened. Returns the tasks to be executed or armed now, and when to
    /// look at later timer rows, if no look is planned before.
    pub(crate) fn committed(
        &self,
        run: &RunKey,
        change: Option<CommittedChange>,
        tasks: Vec<(QueuedTask, Placement)>,
    ) -> (Vec<Arc<QueuedTask>>, Option<Timestamp>) {
        let mut state = self.state.lock();
        if let Some(logged) = change {
            let (position, now) = (logged.position.get().unsigned_abs(), Instant::now());
            (state.change_log).append(position, run, logged.change, now.into_std());
            if logged.is_marked {
                state.row_committed(logged.position);
            }
        }
        state.committed(tasks)
    }

    /// Notes that the commit that moved tasks to timer rows happened. Returns when to look at later timer rows.
    pub(crate) fn moved(&self, rescheduled: Vec<Rescheduled>) -> Option<Timestamp> {
        self.state.lock().moved(rescheduled)
    }

    /// Tells the streams how far the shard's writes are durable.
    pub(crate) fn publish(&self) {
        let next = self.state.lock().end();
        self.watermark.send_if_modified(|w| {
            let rises = next > *w;
            if rises {
                *w = next;
            }
            rises
        });
    }

    /// Exclusive: everything below is durable.
    pub(crate) fn watermark(&self) -> watch::Receiver<TaskId> {
        self.watermark.subscribe()
    }

    /// Makes the streams report their position beyond `id` without delay. Call it before [`Self::publish`].
    pub(crate) fn note_awaited(&self, id: TaskId) {
        self.awaited
            .send_modify(|highest| *highest = id.max(*highest));
    }

    pub(crate) fn awaited(&self) -> watch::Receiver<TaskId> {
        self.awaited.subscribe()
    }

    /// Notes that a task is done.
    pub(crate) fn done(&self, task: &QueuedTask) {
        self.state.lock().done(task);
    }

    /// Whether an operator took the task away.
    pub(crate) fn is_removed(&self, task: &QueuedTask) -> bool {
        self.state.lock().is_removed(task.task_id)
    }

    /// Whether the task's stored form blocks the trimming of what comes after it.
    pub(crate) fn blocks_trimming(&self, task: &QueuedTask, now: Timestamp) -> bool {
        self.state.lock().blocks_trimming(task, now)
    }

    /// Whether this owner has sent this row to the dead-letter queue.
    pub(crate) fn is_in_dlq(&self, id: TaskId) -> bool {
        self.state.lock().is_in_dlq(id)
    }

    pub(crate) fn note_in_dlq(&self, id: TaskId) {
        self.state.lock().note_in_dlq(id);
    }

    /// Tasks in memory that are not done.
    pub(crate) fn pending(&self) -> usize {
        self.state.lock().pending()
    }

    /// Whether positions moved since they were written last, or rows can go.
    pub(crate) fn has_moved(&self, remotes: &[Remote]) -> bool {
        self.state.lock().has_moved(remotes)
    }

    /// Returns what may be written now, if anything moved. The caller has to store all write-behind state of
    /// the shard's writes first: a task may be done because of state that is not stored yet.
    pub(crate) fn advance(&self, remotes: &[Remote]) -> Option<Advance> {
        let advance = self.state.lock().advance(remotes)?;
        let log = advance.levels.change_log.as_ref();
        Some(Advance {
            state: record::encode_ack_levels(&advance.levels),
            log_id: log.and_then(|log| Some(log.owners.first()?.log_id)),
            trim_outbox: advance.trim_outbox,
            trim_timers: advance.trim_timers,
            trim_spill: advance.trim_spill,
        })
    }

    /// The positions were not stored after all, nor was anything trimmed.
    pub(crate) fn forget_written(&self, trim_spill: Vec<(SpillKey, i64)>) {
        let mut state = self.state.lock();
        state.forget_written();
        state.spill.restore_trims(trim_spill);
    }

    /// Returns which of the trims computed a moment ago still hold. Called by the lane when every task of the
    /// batch, and of all before it, is registered.
    pub(crate) fn still_trims(
        &self,
        shard: ShardId,
        outbox: Option<TaskId>,
        timers: Option<(Timestamp, TaskId)>,
    ) -> (Option<TaskId>, Option<(Timestamp, TaskId)>) {
        let trims = self.state.lock().still_trims(outbox, timers);
        if let Some(lowest) = trims.not_done {
            tracing::error!(%shard, ?outbox, %lowest,
                "prevented a trim of unfinished outbox rows");
        }
        (trims.outbox, trims.timers)
    }
}
