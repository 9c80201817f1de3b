//! Recovery by a new owner of the shard: every outbox row above the acknowledgement levels, and timer rows as they
//! come near.

use std::{sync::Arc, time::Duration};

use cluster_core::task::Category;
use cluster_runtime::{TaskKind, retry};
use cluster_shard_state::{AckLevels, Placement, QueuedTask, slots_after};
use proto_ids::{TaskId, Timestamp};
use schema_store::execution::TimerRow;

use crate::{
    error::ShardError,
    flush::RESCHEDULED_FOR_MAX,
    shard::{Executable, Shard, TimerAction},
};

/// Rows read at once.
const PAGE: usize = 512;
/// Timer rows read at once while the host has too many timers in memory.
const SMALL_PAGE: usize = 64;

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(50), Duration::from_secs(5));

impl Shard {
    /// Finds again what the owner before left, in the background: new work need not wait for it, since its
    /// ids and edge lie beyond.
    pub(crate) fn recover(&self, stored: AckLevels, first: TaskId) {
        let shard = self.clone();
        let tasks = &self.0.host.deps.tasks;
        tasks.spawn_restarting(TaskKind::Background, "recover-shard", move || {
            let (shard, stored) = (shard.clone(), stored.clone());
            async move { shard.recover_now(&stored, first).await }
        });
        self.start_attribute_backfill();
        for namespace in self.0.host.deps.registry.all() {
            self.start_worker_check_backfill(&namespace);
        }
        // The watch of the namespaces did not see this shard while it was being acquired.
        self.follow_all_concurrency_limits(&self.0.host.with_concurrency_limits());
    }

    async fn recover_now(&self, stored: &AckLevels, first: TaskId) {
        let attempt = || async {
            self.load_change_log(first).await?;
            self.load_spill().await?;
            self.recover_outbox(stored, first).await?;
            let edge = self.0.queues.state.lock().timer_rows.edge();
            self.load_timers(edge).await?;
            let read = self.0.queues.state.lock().timer_rows.read();
            self.load_rescheduled(read.min(edge)).await
        };
        let is_ours = |error: &_| {
            self.may_retry(
                error,
                "cannot read the previous shard owner's tasks; retrying",
            )
        };
        if retry::retry(&PAUSES, is_ours, attempt).await.is_ok() {
            self.0.queues.state.lock().recovered();
            self.mark_dirty();
            self.refill_visibility().await;
        }
    }

    /// Whether what failed is still this owner's to try again; if so, logs what is delayed. Of a lost shard nothing
    /// is said: the next owner reads it.
    pub(super) fn may_retry(&self, error: &ShardError, delayed: &'static str) -> bool {
        if self.is_lost() {
            return false;
        }
        tracing::warn!(shard = %self.id(), %error, "{delayed}");
        true
    }

    async fn recover_outbox(&self, stored: &AckLevels, first: TaskId) -> Result<(), ShardError> {
        let store = &self.0.host.deps.store.execution;
        let mut after = stored.done();
        let mut found = 0_usize;
        loop {
            self.spill_writer_caught_up().await;
            let rows = store.outbox_read(self.id(), after, PAGE).await?;
            for row in &rows {
                after = row.last_task_id;
                if row.first_task_id >= first {
                    continue;
                }
                let category = Category::Transfer;
                let tasks = self.tasks_of_row(category, row.last_task_id, &row.data);
                for task in tasks.await? {
                    found += usize::from(self.take_over(task, stored));
                }
            }
            if rows.len() < PAGE || after >= first {
                break;
            }
        }
        if found > 0 {
            tracing::info!(shard = %self.id(), tasks = found, "recovered pending tasks of the previous shard owner");
        }
        Ok(())
    }

    /// Registers and dispatches one task, unless it is done or known.
    fn take_over(&self, task: QueuedTask, stored: &AckLevels) -> bool {
        let level = stored.of(task.task.kind.category());
        if task.task_id <= level || !self.0.queues.state.lock().open(&task, Placement::Outbox) {
            return false;
        }
        let executable = Executable::stored(self.clone(), Arc::new(task));
        match executable.task.task.fire_at {
            Some(at) => executable.arm(at),
            None => executable.dispatch(),
        }
        true
    }

    /// Brings timer rows due up to `edge` into memory, all that were not read before, and notes when to look
    /// again. A new owner begins with the first row there is: what is done was trimmed. Commits have to arm
    /// their own timers up to `edge` already; `read`, on which trimming relies, follows when everything is here.
    /// While the host has too many timers, it reads on only when the last row that it has read is due.
    async fn load_timers(&self, edge: Timestamp) -> Result<(), ShardError> {
        let store = self.0.host.deps.store.execution.clone();
        let _in_order = self.0.queues.window.lock().await;
        loop {
            self.spill_writer_caught_up().await;
            let after = self.0.queues.state.lock().timer_rows.cursor();
            let is_crowded = self.0.host.options.armed_timers <= self.0.dispatcher.timers.len();
            if is_crowded && self.0.host.now() < after.0 {
                let look_at = self.0.queues.state.lock().timer_rows.look_by(after.0);
                self.arm_timer_read(look_at);
                return Ok(());
            }
            let limit = if is_crowded { SMALL_PAGE } else { PAGE };
            let rows = store.timer_read(self.id(), after, edge, limit).await?;
            for row in &rows {
                for task in self.tasks_of_timer_row(row).await? {
                    self.arm_row(row.fire_at, task);
                }
            }
            let Some(last) = rows.get(limit - 1) else {
                break;
            };
            (self.0.queues.state.lock().timer_rows).have_read_row(last.fire_at, last.task_id);
            self.mark_dirty();
        }
        self.0.queues.state.lock().timer_rows.have_read(edge);
        // A timer that ended while its row was being read may have been waiting for this to be trimmed.
        self.mark_dirty();
        if let Some(next) = self.first_timer_after(edge).await? {
            let look_at = (self.0.queues.state.lock().timer_rows).look_ahead(next);
            self.arm_timer_read(look_at);
        }
        Ok(())
    }

    fn arm_timer_read(&self, at: Option<Timestamp>) {
        if let Some(at) = at {
            let action = TimerAction::LoadWindow(self.clone());
            self.0.dispatcher.timers.arm(at, action);
        }
    }

    /// Tasks that are not timers but were rescheduled to timer rows because they hung: a new owner has to know
    /// of them at once, since the run may change or the namespace fail over before their rows are due.
    async fn load_rescheduled(&self, edge: Timestamp) -> Result<(), ShardError> {
        let host = &self.0.host;
        // Twice as far as such rows lie: the host that wrote them may have had another idea of the time.
        let until = host
            .now()
            .plus(2 * RESCHEDULED_FOR_MAX.max(host.options.reschedule_after));
        self.load_rescheduled_between(edge, until).await?;
        // Most slots are empty, and one read of the next row shows that for all slots before it.
        let mut empty_before = until;
        for slot in slots_after(until) {
            let before = slot.minus(Duration::from_nanos(1));
            if empty_before < slot {
                let Some(next) = self.first_timer_after(before).await? else {
                    break;
                };
                empty_before = next;
            }
            if empty_before == slot {
                self.load_rescheduled_between(before, slot).await?;
            }
        }
        Ok(())
    }

    /// Returns the time of the first timer row that is due later than `time`.
    async fn first_timer_after(&self, time: Timestamp) -> Result<Option<Timestamp>, ShardError> {
        let store = &self.0.host.deps.store.execution;
        let after = (time, TaskId::new(i64::MAX));
        let rows = store
            .timer_read(self.id(), after, Timestamp::MAX, 1)
            .await?;
        Ok(rows.first().map(|row| row.fire_at))
    }

    async fn load_rescheduled_between(
        &self,
        after: Timestamp,
        until: Timestamp,
    ) -> Result<(), ShardError> {
        let mut after = (after, TaskId::new(i64::MAX));
        loop {
            self.spill_writer_caught_up().await;
            let store = &self.0.host.deps.store.execution;
            let rows = store.timer_read(self.id(), after, until, PAGE).await?;
            for row in &rows {
                after = (row.fire_at, row.task_id);
                for task in self.tasks_of_timer_row(row).await? {
                    if task.task.fire_at != Some(row.fire_at) {
                        self.arm_row(row.fire_at, task);
                    }
                }
            }
            if rows.len() < PAGE {
                return Ok(());
            }
        }
    }

    async fn tasks_of_timer_row(&self, row: &TimerRow) -> Result<Vec<QueuedTask>, ShardError> {
        let tasks = self.tasks_of_row(Category::Timer, row.task_id, &row.data);
        let tasks = tasks.await?;
        if tasks.is_empty() {
            let mut state = self.0.queues.state.lock();
            state.timer_rows.end_unread(row.fire_at, row.task_id);
        }
        Ok(tasks)
    }

    /// Arms the task of a row, unless it is in memory already or done.
    fn arm_row(&self, fire_at: Timestamp, task: QueuedTask) {
        if !self.0.queues.state.lock().take_over_row(&task, fire_at) {
            return;
        }
        let is_rescheduled = task.task.fire_at != Some(fire_at);
        let executable = Executable::stored(self.clone(), Arc::new(task));
        if is_rescheduled {
            // Overdue already when it was made to wait.
            executable.dispatch();
        } else {
            executable.arm(fire_at);
        }
    }

    /// The window's end comes near: read the next one. The edge moves first, so that commits meanwhile arm
    /// their own timers.
    pub(super) fn advance_window(&self) {
        if self.is_lost() {
            return;
        }
        let host = &self.0.host;
        let until = host.now().plus(host.options.timer_window);
        let edge = self.0.queues.state.lock().timer_rows.advance(until);
        let shard = self.clone();
        let tasks = &host.deps.tasks;
        tasks.spawn_restarting(TaskKind::Background, "timer-window", move || {
            let shard = shard.clone();
            async move {
                let attempt = || shard.load_timers(edge);
                let is_ours =
                    |error: &_| shard.may_retry(error, "cannot read timer rows; retrying");
                let _ = retry::retry(&PAUSES, is_ours, attempt).await;
            }
        });
    }
}
