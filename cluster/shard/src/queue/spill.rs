//! Writes and reads a shard's spill queues. Each has a task only while there is work for it.

use std::time::Duration;

use bytes::Bytes;
use cluster_core::task::Category;
use cluster_runtime::{TaskKind, retry};
use cluster_shard_state::{PAGE_TASKS, SpillKey, SpillPage, SpilledTask, Unread};
use namespaces::WriteRight;
use proto_ids::{NamespaceId, Timestamp};
use schema_store::spill::SpillPosition;
use tokio::{sync::oneshot, time::sleep};

use crate::{
    commit::{Progress, QueueWrite, Unit},
    error::ShardError,
    record::{self, DlqEntry},
    shard::{Executable, Shard, TimerAction},
    task_limits::{ReadRoom, Room},
};

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(50), Duration::from_secs(2));

/// Reads of other rows pause while more tasks than this wait for the writer.
const UNWRITTEN_MAX: usize = 2 * PAGE_TASKS;
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// A page may be read this fraction of its delay early, so that small pages share a read.
const EARLY_DIVISOR: u32 = 8;

impl Shard {
    /// Finds the queues that earlier owners left, and starts their readers.
    pub(super) async fn load_spill(&self) -> Result<(), ShardError> {
        if self.0.queues.state.lock().spill.is_loaded() {
            return Ok(());
        }
        let store = &self.0.host.deps.store.execution;
        let mut extents = Vec::new();
        for extent in store.spill_list(self.id()).await? {
            if let Some(namespace_id) = record::slot_log_namespace(&extent.queue) {
                self.drop_unused_slot_log(&namespace_id);
                continue;
            }
            match SpillKey::parse(&extent.queue) {
                Some(key) => extents.push((key, extent.first, extent.last)),
                None => tracing::error!(shard = %self.id(), queue = extent.queue,
                    "ignoring a spill queue with an unknown name"),
            }
        }
        {
            let spill = &mut self.0.queues.state.lock().spill;
            spill.load(extents.clone());
            self.measure_spill(spill);
        }
        // The previous owner may not have acted on a failover.
        self.release_spill(|_| true);
        for (key, ..) in extents {
            self.start_spill_reader(key);
        }
        Ok(())
    }

    /// Makes the spilled tasks of the selected namespaces due, unless they would only be parked again.
    pub(super) fn release_spill(&self, is_selected: impl Fn(&NamespaceId) -> bool) {
        let registry = &self.0.host.deps.registry;
        let mut ids = self.0.queues.state.lock().spill.namespaces();
        ids.retain(|id| {
            is_selected(id)
                && (registry.by_id(id))
                    .is_none_or(|n| !n.is_filling() && self.write_right(&n) != WriteRight::Standby)
        });
        let asleep = (self.0.queues.state.lock().spill).release(|id| ids.contains(id));
        for key in asleep {
            self.start_spill_reader(key);
        }
    }

    /// Continues to read a queue whose next page was due at this time.
    pub(super) fn wake_spill(&self, key: SpillKey, due: Timestamp) {
        let is_woken = self.0.queues.state.lock().spill.wake(&key, due);
        if is_woken {
            self.start_spill_reader(key);
        }
    }

    /// Waits until the writer has caught up. Bulk reads of due tasks call this for each page.
    pub(super) async fn spill_writer_caught_up(&self) {
        while !self.is_lost() && UNWRITTEN_MAX < self.0.queues.state.lock().spill.unwritten() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stores the spilled tasks in the background, until none is left.
    pub(crate) fn start_spill_writer(&self) {
        let (shard, tasks) = (self.clone(), &self.0.host.deps.tasks);
        tasks.spawn_restarting(TaskKind::Background, "spill-writer", move || {
            let shard = shard.clone();
            async move { shard.write_spill().await }
        });
    }

    async fn write_spill(&self) {
        let mut pauses = PAUSES.pauses();
        // After a close, the next owner finds the tasks in their earlier rows.
        while self.check().is_ok() {
            let pages = self.0.queues.state.lock().spill.next_write();
            if pages.is_empty() {
                return;
            }
            if self.submit_pages(&pages).await.is_err() {
                sleep(pauses.next_pause()).await;
                continue;
            }
            pauses.reset();
            for page in pages {
                let mut state = self.0.queues.state.lock();
                let needs_reader = state.spilled(&page);
                self.measure_spill(&state.spill);
                drop(state);
                if needs_reader {
                    self.start_spill_reader(page.key);
                }
            }
            self.mark_dirty();
        }
    }

    /// The receiver fails unless the pages are stored.
    fn submit_pages(&self, pages: &[SpillPage]) -> oneshot::Receiver<()> {
        let (now, (stored, result)) = (self.0.host.now(), oneshot::channel());
        let encode = |page: &SpillPage| {
            let data = record::encode_spill_page(now, &page.tasks);
            (self.spill_position(&page.key, page.last), data)
        };
        let write = QueueWrite::Pages(pages.iter().map(encode).collect(), stored);
        let _submitting = self.0.host.frozen.read();
        if self.check().is_ok() {
            let shard = self.clone();
            self.0.lane.push(Unit::Progress(Progress { shard, write }));
        }
        result
    }

    fn start_spill_reader(&self, key: SpillKey) {
        let (shard, tasks) = (self.clone(), &self.0.host.deps.tasks);
        tasks.spawn_restarting(TaskKind::Background, "spill-reader", move || {
            let (shard, key) = (shard.clone(), key.clone());
            async move {
                let may_retry =
                    |error: &_| shard.may_retry(error, "cannot read spilled tasks; retrying");
                let _ = retry::retry(&PAUSES, may_retry, || shard.read_spill(&key)).await;
                shard.mark_dirty();
            }
        });
    }

    /// Dispatches the queue's tasks, until it is empty or its next page is not due.
    async fn read_spill(&self, key: &SpillKey) -> Result<(), ShardError> {
        loop {
            let Some(unread) = self.0.queues.state.lock().spill.next_read(key) else {
                return Ok(());
            };
            self.spill_writer_caught_up().await;
            let room = self.0.dispatcher.limits.room_to_read(key).await;
            let mut room: ReadRoom = room.ok_or(ShardError::Lost(self.id()))?;
            self.check()?;
            for (last, data) in self.read_pages(key, unread).await? {
                let (written, tasks) = self.decode_page(key, data).await?;
                if self.sleeps_until_due(key, last, written) {
                    return Ok(());
                }
                let (key, room) = (key.clone(), room.split(tasks.len()));
                self.dispatch_page(SpillPage { key, last, tasks }, &room);
            }
            self.mark_dirty();
        }
    }

    /// Returns at least one page.
    async fn read_pages(
        &self,
        key: &SpillKey,
        unread: Unread,
    ) -> Result<Vec<(i64, Bytes)>, ShardError> {
        let store = &self.0.host.deps.store.execution;
        let after = self.spill_position(key, unread.after);
        let near = unread.last.min(unread.after + PAGE_TASKS as i64);
        // Positions have a gap if a queue was emptied, and refilled before its trim was stored.
        for (until, limit) in [(near, PAGE_TASKS), (unread.last, 1)] {
            let pages = store.spill_read(&after, until, limit).await?;
            if !pages.is_empty() {
                return Ok(pages);
            }
        }
        // The store has deleted pages that the previous owner trimmed, or a new owner has trimmed them.
        Ok(vec![(unread.last, Bytes::new())])
    }

    /// A page that cannot be decoded goes to the dead-letter queue, and counts as empty.
    async fn decode_page(
        &self,
        key: &SpillKey,
        data: Bytes,
    ) -> Result<(Timestamp, Vec<SpilledTask>), ShardError> {
        let error = match record::decode_spill_page(&data) {
            Ok(page) => return Ok(page),
            Err(error) => format!("page of the spill queue {}: {error}", key.name()),
        };
        let entry = DlqEntry::of_row(Category::Transfer, data, error);
        self.send_to_dlq(entry).await?;
        Ok((Timestamp::ZERO, Vec::new()))
    }

    /// Returns true if the page is not due, and a timer restarts the reader.
    fn sleeps_until_due(&self, key: &SpillKey, last: i64, written: Timestamp) -> bool {
        let (host, now) = (&self.0.host, self.0.host.now());
        let delay = key.kind.delay(host.options.wait_delay);
        let due = written.plus(delay);
        // A time in the future is that of a wrong clock.
        let is_early = written <= now && now.plus(delay / EARLY_DIVISOR) < due;
        let sleeps = is_early && self.0.queues.state.lock().spill.sleep(key, last, due);
        if sleeps {
            let action = TimerAction::ReadSpill(self.clone(), key.clone());
            self.0.dispatcher.timers.arm(due, action);
        }
        sleeps
    }

    fn dispatch_page(&self, page: SpillPage, room: &Room) {
        let mut state = self.0.queues.state.lock();
        let tasks = state.unspill(page);
        self.measure_spill(&state.spill);
        drop(state);
        let now = self.0.host.now();
        for SpilledTask { task, attempts } in tasks {
            let mut executable = Executable::stored(self.clone(), task);
            executable.attempts = attempts;
            // The previous owner's clock may have been ahead.
            match executable.task.task.fire_at.filter(|at| now < *at) {
                Some(at) => (self.0.dispatcher.timers).arm(at, TimerAction::Fire(executable)),
                None => {
                    executable.room = Some(room.clone());
                    executable.dispatch_unlimited();
                }
            }
        }
    }

    fn spill_position(&self, key: &SpillKey, position: i64) -> SpillPosition {
        SpillPosition {
            shard: self.id(),
            queue: key.name(),
            position,
        }
    }
}
