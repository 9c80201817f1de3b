//! The flusher: background writes of write-behind state and of acknowledgement levels. Runs only while some
//! shard has something to write.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use cluster_runtime::CancellationToken;
use cluster_shard_state::TaskClass;
use cluster_shard_state::{QueuedTask, Remote, WorkflowKey};
use futures::future::join_all;
use proto_ids::NamespaceId;
use tokio::time::Instant;

use crate::{
    commit::{Progress, QueueWrite, Unit},
    dispatcher::Dispatcher,
    host::Host,
    regenerate,
    shard::{Shard, TimerAction, key_of},
    txn::{Mode, Txn},
};

/// A task that hangs gets a timer row at most this far ahead: a new owner looks that far for such rows.
pub(crate) const RESCHEDULED_FOR_MAX: Duration = Duration::from_secs(600);

/// Shards of one round. A panic in its midst forgets none of them.
struct FlushRound(Vec<Shard>);

impl Drop for FlushRound {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.iter().for_each(Shard::mark_dirty);
        }
    }
}

/// Sweeps until it is stopped, and then once more for everything.
pub(crate) async fn run(
    host: Arc<Host>,
    dispatcher: Arc<Dispatcher<Shard>>,
    stop: CancellationToken,
) {
    while !stop.is_cancelled() {
        if dispatcher.dirty.is_empty() {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                () = dispatcher.dirty.ready.notified() => {}
            }
            continue;
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            () = tokio::time::sleep(host.options.write_behind_after) => {}
        }
        let remotes = host.remotes();
        let shards = FlushRound(take(&dispatcher));
        join_all(shards.0.iter().map(|shard| shard.flush(&remotes))).await;
        // The timeout of a finished activity could otherwise stay in memory for days.
        dispatcher
            .timers
            .sweep(|action| matches!(action, TimerAction::Fire(task) if task.is_superseded()));
        measure(&host, &dispatcher, &shards.0);
    }
    join_all(take(&dispatcher).iter().map(|shard| shard.flush_all())).await;
}

/// The shards with something to write. From here on each can be marked again.
fn take(dispatcher: &Dispatcher<Shard>) -> Vec<Shard> {
    let taken = dispatcher.dirty.take();
    for shard in &taken {
        shard.0.dirty.store(false, Ordering::Release);
    }
    taken
}

/// Sets gauges, which cost nothing per event.
fn measure(host: &Host, dispatcher: &Dispatcher<Shard>, shards: &[Shard]) {
    let meters = &host.meters;
    let depth = |queue: &str, n: usize| {
        meters
            .queue_waiting
            .with_label_values(&[queue])
            .set(i64::try_from(n).unwrap_or(i64::MAX));
    };
    let transfer = [TaskClass::Transfer, TaskClass::SynchronousTransfer];
    let timer = [
        TaskClass::Timer,
        TaskClass::SynchronousTimer,
        TaskClass::Outbound,
        TaskClass::Retention,
        TaskClass::Ledger,
    ];
    depth("transfer", dispatcher.due.len(&transfer));
    depth("timer", dispatcher.due.len(&timer));
    depth("armed", dispatcher.timers.len());
    depth("visibility", dispatcher.visibility.len());
    depth("open", shards.iter().map(|s| s.0.queues.pending()).sum());
    depth(
        "waiting",
        shards.iter().map(|s| s.0.wait_list.lock().len()).sum(),
    );
    let rate = host
        .background
        .rate()
        .filter(|_| crate::limits::yields(&host.deps.settings));
    meters.background_rate.set(rate.unwrap_or(0.0) as i64);
    meters
        .cache_bytes
        .set(host.cache_bytes.load(Ordering::Relaxed) as i64);
    meters
        .event_cache_bytes
        .set(host.event_cache_bytes.load(Ordering::Relaxed) as i64);
}

impl Shard {
    /// Runs one round: stores write-behind state that is old enough, and acknowledgement levels when their time
    /// has come.
    async fn flush(&self, remotes: &[Remote]) {
        if self.is_lost() {
            return;
        }
        let host = &self.0.host;
        self.flush_write_behind(host.options.write_behind_after)
            .await;
        self.0.cache.trim(host);
        self.0.event_cache.trim(host);
        if self.is_regenerating() {
            regenerate::run(self);
            return self.mark_dirty();
        }
        self.bound_replication(remotes);
        let (flushed_at, flushed_end) = *self.0.last_flush.lock();
        let end = *self.0.queues.watermark().borrow();
        let (keeps_rows, is_new_log) = {
            let (mut state, now) = (self.0.queues.state.lock(), Instant::now().into_std());
            (state.change_log).expire_backups(|id| self.is_backed_up_here(id), now);
            let keeps_rows = state.change_log.expire_readers(now);
            (
                keeps_rows,
                state.change_log.is_in_use(!remotes.is_empty()) && state.has_unstored_log_id(),
            )
        };
        let interval = (host.options).progress_interval(end.get() - flushed_end.get());
        let due = is_new_log || flushed_at.elapsed() >= interval;
        let moved = self.0.queues.has_moved(remotes);
        if due && moved {
            *self.0.last_flush.lock() = (Instant::now(), end);
            self.store_progress(remotes).await;
        }
        if (moved && !due) || keeps_rows || !self.0.write_behind.lock().is_empty() {
            self.mark_dirty();
        }
    }

    /// Stores everything that is not stored yet.
    pub(crate) async fn flush_all(&self) {
        if self.is_lost() {
            return;
        }
        self.flush_write_behind(Duration::ZERO).await;
        self.store_progress(&self.0.host.remotes()).await;
    }

    /// Stores everything, closes the shard, and waits until its last write has ended.
    pub(crate) async fn finish_writes(&self) {
        if !self.is_lost() {
            self.flush_all().await;
            self.close();
            self.0.lane.barrier().await;
        }
    }

    /// Gives write-behind state of at least this age to the lane.
    pub(crate) async fn flush_write_behind(&self, older_than: Duration) {
        self.flush_write_behind_of(None, older_than).await;
    }

    /// The same for one namespace. Returns how many of its workflows still have write-behind state: the lane
    /// was full, or a read failed.
    pub(crate) async fn flush_write_behind_of(
        &self,
        namespace_id: Option<&NamespaceId>,
        older_than: Duration,
    ) -> usize {
        let is_meant =
            |key: &WorkflowKey| namespace_id.is_none_or(|wanted| key.namespace_id == *wanted);
        let entries: Vec<_> = self
            .0
            .write_behind
            .lock()
            .iter()
            .filter(|(key, _)| is_meant(key))
            .map(|(_, entry)| entry.clone())
            .collect();
        for entry in entries {
            let txn = Txn::begin::<()>(self, entry.key.clone(), Mode::Replicating).await;
            let stored = match txn {
                Ok(mut txn) => {
                    txn.stage_write_behind(older_than);
                    txn.end_unawaited().await
                }
                Err(error) => Err(error),
            };
            match stored {
                Err(error) if !self.is_lost() => {
                    tracing::debug!(shard = %self.id(), ?error, "state stays behind for now");
                }
                _ => {}
            }
        }
        let write_behind = self.0.write_behind.lock();
        write_behind.keys().filter(|key| is_meant(key)).count()
    }

    /// Stores queue positions and trims what they allow. A task may be done because of state that is still
    /// behind, so that goes to the lane first, after the positions were taken: lane order does the rest.
    async fn store_progress(&self, remotes: &[Remote]) {
        let queues = &self.0.queues;
        let _in_order = queues.advancing.lock().await;
        if self.is_regenerating() {
            return;
        }
        let Some(advance) = queues.advance(remotes) else {
            return;
        };
        self.flush_write_behind(Duration::ZERO).await;
        if !self.0.write_behind.lock().is_empty() {
            queues.forget_written(advance.trim_spill);
            return self.mark_dirty();
        }
        let _submitting = self.0.host.frozen.read();
        if self.check().is_err() {
            return;
        }
        self.0.lane.push(Unit::Progress(Progress {
            shard: self.clone(),
            write: QueueWrite::Positions(advance),
        }));
    }

    /// Reschedules a task that is not getting done: moves it to a timer row, in the background.
    pub(crate) fn reschedule(&self, task: Arc<QueuedTask>) {
        let (host, now) = (&self.0.host, self.0.host.now());
        // The older, the longer it stays away: what hangs for long is not rewritten all the time.
        let away = now.since(task.at).min(RESCHEDULED_FOR_MAX);
        let fire_at = now.plus(away.max(host.options.reschedule_after));
        let shard = self.clone();
        let tasks = self.0.host.deps.tasks.clone();
        tasks.spawn(
            cluster_runtime::TaskKind::Background,
            "reschedule",
            async move {
                let key = key_of(&task.run.namespace_id, &task.run.workflow_id);
                let Ok(mut txn) = Txn::begin::<()>(&shard, key, Mode::Replicating).await else {
                    return;
                };
                txn.reschedule(task, fire_at);
                let _ = txn.end_unawaited().await;
            },
        );
    }
}
