//! Which tasks of a shard are not done yet, per category, and hence its acknowledgement levels and what may be
//! trimmed. Ids are registered before their commit begins, so that no trim computed meanwhile can pass them.

use std::{sync::Arc, time::Duration};

use cluster_core::task::Category;
use proto_ids::{
    ShardId, TaskId, Timestamp,
    maps::{HashMap, HashSet},
};

use crate::{
    ack_levels::{AckLevels, AckTracker},
    change_log::ChangeLog,
    confirmations::Confirmations,
    replication::{Remote, ReplicationQueue},
    spill::{Spill, SpillKey, SpillKind, SpillPage, SpilledTask},
    task::{Placement, QueuedTask, Rescheduled},
    timer_rows::TimerRows,
};

/// The state of one shard's queues.
pub struct QueueState {
    /// Which shard this is, and of how many.
    shard: (ShardId, i32),
    transfer: AckTracker,
    visibility: AckTracker,
    near: AckTracker,
    /// Tasks that were rescheduled to a timer row.
    rescheduled: HashMap<TaskId, Timestamp>,
    /// Timer rows.
    pub timer_rows: TimerRows,
    /// The spill queues.
    pub spill: Spill,
    /// The replication queue.
    pub replication: ReplicationQueue,
    /// What the standbys of synchronous namespaces have confirmed of it.
    pub confirmations: Confirmations,
    /// The changed runs. Log a change under the same lock as its tasks, or a trim could pass it.
    pub change_log: ChangeLog,
    /// Highest id that is durable.
    committed: TaskId,
    /// Everything the owner before left has been registered.
    recovered: bool,
    /// Rows that cannot be decoded and were sent to the dead-letter queue, by their id.
    in_dlq: HashSet<TaskId>,
    /// Tasks that an operator took away, and that may still be in memory.
    removed: HashSet<TaskId>,
    /// Positions as last given to the lane.
    written: AckLevels,
    /// They may not have been stored, nor what they allowed to trim have gone.
    unsure: bool,
}

/// The acknowledgement levels and trims that a shard's queues allow to be written.
#[derive(Debug, PartialEq, Eq)]
pub struct Advance {
    /// The levels.
    pub levels: AckLevels,
    /// Outbox rows up to here can go.
    pub trim_outbox: Option<TaskId>,
    /// Timer rows up to here can go.
    pub trim_timers: Option<(Timestamp, TaskId)>,
    /// The pages of these spill queues can go, up to these positions.
    pub trim_spill: Vec<(SpillKey, i64)>,
}

/// The trims of an [`Advance`] that still hold when it is written.
#[derive(Debug, PartialEq, Eq)]
pub struct Trims {
    /// Outbox rows up to here can go.
    pub outbox: Option<TaskId>,
    /// Timer rows up to here can go.
    pub timers: Option<(Timestamp, TaskId)>,
    /// The lowest task that is not done, when the trim of the outbox would have passed it: a defect.
    pub not_done: Option<TaskId>,
}

impl QueueState {
    /// Queues of a shard that was just acquired: `first` is the first id of its range, `stored` what the owner
    /// before stored, `edge` how far commits arm their own timers, `window` how far timer rows are in memory, `ring`
    /// how many replication tasks are.
    pub fn new(
        shard: (ShardId, i32),
        first: TaskId,
        stored: AckLevels,
        change_log: ChangeLog,
        edge: Timestamp,
        window: Duration,
        ring: usize,
    ) -> Self {
        let readers = stored.readers.clone();
        Self {
            shard,
            transfer: AckTracker::default(),
            visibility: AckTracker::default(),
            near: AckTracker::default(),
            rescheduled: HashMap::default(),
            timer_rows: TimerRows::new(edge, window),
            spill: Spill::default(),
            replication: ReplicationQueue::new(first, stored.dropped, readers, ring),
            confirmations: Confirmations::default(),
            change_log,
            committed: TaskId::new(first.get() - 1),
            recovered: false,
            in_dlq: HashSet::default(),
            removed: HashSet::default(),
            written: stored,
            unsure: false,
        }
    }

    /// Notes a task as not done; false if it was known.
    pub fn open(&mut self, task: &QueuedTask, placement: Placement) -> bool {
        if let Placement::TimerRow(fire_at) = placement {
            return self.timer_rows.open(fire_at, task.task_id);
        }
        match task.task.kind.category() {
            Category::Transfer => self.transfer.0.insert(task.task_id),
            Category::Timer => self.near.0.insert(task.task_id),
            Category::Visibility => self.visibility.0.insert(task.task_id),
            Category::Replication => self
                .replication
                .open(task.task_id, task.at, task.row_bytes()),
        }
    }

    /// Notes tasks whose commit is about to begin.
    pub fn register(&mut self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        for (task, placement) in tasks {
            self.open(task, *placement);
        }
        for moved in rescheduled {
            self.timer_rows.open(moved.fire_at, moved.task.task_id);
        }
    }

    /// Takes back [`Self::register`]: the commit did not happen.
    pub fn abort(&mut self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        for (task, placement) in tasks {
            match placement {
                Placement::TimerRow(fire_at) => self.timer_rows.close(*fire_at, task.task_id),
                Placement::Outbox => {
                    self.close(task.task.kind.category(), task.task_id);
                }
            }
        }
        for moved in rescheduled {
            self.timer_rows.close(moved.fire_at, moved.task.task_id);
        }
    }

    /// Notes that the commit of registered tasks happened. Returns the tasks to be executed or armed now, and when to
    /// look at later timer rows, if no look is planned before. Timers past the window's edge are left to that look,
    /// replication tasks go to their readers.
    pub fn committed(
        &mut self,
        tasks: Vec<(QueuedTask, Placement)>,
    ) -> (Vec<Arc<QueuedTask>>, Option<Timestamp>) {
        let mut due = Vec::with_capacity(tasks.len());
        let mut later: Option<Timestamp> = None;
        for (task, placement) in tasks {
            self.committed = self.committed.max(task.task_id);
            let task = Arc::new(task);
            match placement {
                Placement::TimerRow(fire_at) if fire_at > self.timer_rows.edge() => {
                    self.timer_rows.close(fire_at, task.task_id);
                    later = Some(later.map_or(fire_at, |l| l.min(fire_at)));
                }
                _ if task.task.kind.category() == Category::Replication => {
                    let run = &task.run;
                    (self.confirmations).note_task(
                        &run.namespace_id,
                        &run.workflow_id,
                        task.task_id,
                    );
                    self.replication.push(task);
                }
                _ => due.push(task),
            }
        }
        (due, later.and_then(|at| self.timer_rows.look_ahead(at)))
    }

    /// Notes that an outbox row is durable, which may have no tasks.
    pub fn row_committed(&mut self, last_id: TaskId) {
        self.committed = self.committed.max(last_id);
    }

    /// Whether a crash would now lose the change log's positions, because this owner's id is not stored.
    pub fn has_unstored_log_id(&self) -> bool {
        (self.change_log).is_unknown_to(self.written.change_log.as_ref())
    }

    /// Notes that the commit that moved tasks to timer rows happened. Returns when to look at later timer rows, if no look is
    /// planned before: a row past the window's edge is trimmed only when the window has come to it.
    pub fn moved(&mut self, rescheduled: Vec<Rescheduled>) -> Option<Timestamp> {
        let times = rescheduled.iter().map(|moved| moved.fire_at);
        let later = times.filter(|at| *at > self.timer_rows.edge()).min();
        for moved in rescheduled {
            let id = moved.task.task_id;
            let mut was_open = self.close(moved.task.task.kind.category(), id);
            let before = self.rescheduled.insert(id, moved.fire_at);
            was_open |= match before.or(moved.task.task.fire_at) {
                // Moved twice within one tick of the clock: its new row is the one it has.
                Some(before) if before == moved.fire_at => self.timer_rows.is_open(before, id),
                Some(before) => self.timer_rows.end(before, id),
                None => false,
            };
            if !was_open {
                // It was done while it moved: its new row holds nothing to be done.
                self.rescheduled.remove(&id);
                self.timer_rows.end(moved.fire_at, id);
            }
        }
        later.and_then(|at| self.timer_rows.look_ahead(at))
    }

    /// The end of what is durable: the id after the highest one that was committed.
    pub fn end(&self) -> TaskId {
        self.committed.next()
    }

    /// Notes that a task is done.
    pub fn done(&mut self, task: &QueuedTask) {
        let id = task.task_id;
        self.close(task.task.kind.category(), id);
        let placements = [self.rescheduled.remove(&id), task.task.fire_at];
        for at in placements.into_iter().flatten() {
            self.timer_rows.end(at, id);
        }
    }

    /// Notes that a page is stored, so that its tasks no longer need their earlier rows. Returns true if
    /// the caller must start the reader of its queue.
    pub fn spilled(&mut self, page: &SpillPage) -> bool {
        for spilled in &page.tasks {
            self.done(&spilled.task);
        }
        self.spill.written(page)
    }

    /// Takes the next page of a spill queue, and returns the tasks to execute.
    pub fn unspill(&mut self, mut page: SpillPage) -> Vec<SpilledTask> {
        (page.tasks).retain(|spilled| !self.removed.contains(&spilled.task.task_id));
        self.spill.open(page)
    }

    /// Counts a task of the transfer or the timer queue as done although it is not. Whether it was in memory; `None` while
    /// that cannot be known, since the tasks of the owner before are still being read.
    pub fn remove(&mut self, category: Category, id: TaskId) -> Option<bool> {
        if !self.recovered {
            return None;
        }
        if id > self.committed {
            return Some(false);
        }
        let has_row = self.rescheduled.remove(&id).is_some() || category == Category::Timer;
        let was_open = self.close(category, id) | (has_row && self.timer_rows.end_all_of(id));
        if was_open || self.spill.may_have(|_| true) {
            self.removed.insert(id);
        }
        Some(was_open)
    }

    /// Whether an operator took the task away.
    pub fn is_removed(&self, id: TaskId) -> bool {
        self.removed.contains(&id)
    }

    /// Whether a stored timer task may still be executed. `row` is the time of the timer row in which
    /// it was found, or `None` for the outbox.
    pub fn may_be_pending(&self, task: &QueuedTask, row: Option<Timestamp>) -> bool {
        !self.recovered
            || self.rescheduled.contains_key(&task.task_id)
            || row.map_or(self.is_open_in_outbox(task), |at| {
                self.timer_rows.read() < at || self.timer_rows.is_open(at, task.task_id)
            })
    }

    /// Whether the task blocks the trimming of later rows, and can move to a timer row. A spilled task
    /// never moves back, so a scan that checks the spill queues last misses no task.
    pub fn blocks_trimming(&self, task: &QueuedTask, now: Timestamp) -> bool {
        (self.open_row(task).is_some_and(|at| at <= now) || self.is_open_in_outbox(task))
            && !self.spill.is_open(task.task_id)
    }

    fn open_row(&self, task: &QueuedTask) -> Option<Timestamp> {
        let rescheduled = self.rescheduled.get(&task.task_id).copied();
        let row = rescheduled.or(task.task.fire_at);
        row.filter(|at| self.timer_rows.is_open(*at, task.task_id))
    }

    fn is_open_in_outbox(&self, task: &QueuedTask) -> bool {
        let track = match task.task.kind.category() {
            Category::Transfer => &self.transfer,
            Category::Timer => &self.near,
            Category::Visibility | Category::Replication => return false,
        };
        track.0.contains(&task.task_id)
    }

    /// Notes a task from a timer row that the owner before left, or that comes into the window. Whether it has to
    /// be armed: it is not when it is in memory already, or done.
    pub fn take_over_row(&mut self, task: &QueuedTask, fire_at: Timestamp) -> bool {
        if self.timer_rows.has_ended(fire_at, task.task_id)
            || !self.timer_rows.open(fire_at, task.task_id)
        {
            return false;
        }
        if task.task.fire_at != Some(fire_at)
            && let Some(other) = self.rescheduled.insert(task.task_id, fire_at)
            && other != fire_at
        {
            // It moved twice before a trim. One row stands for it; the other would never end.
            self.timer_rows.end(other, task.task_id);
        }
        true
    }

    /// Notes that everything the owner before left has been registered: from here on levels can be written.
    pub fn recovered(&mut self) {
        self.recovered = true;
    }

    /// Whether this owner has sent this row to the dead-letter queue.
    pub fn is_in_dlq(&self, id: TaskId) -> bool {
        self.in_dlq.contains(&id)
    }

    /// Notes that a row that cannot be decoded is in the dead-letter queue.
    pub fn note_in_dlq(&mut self, id: TaskId) {
        self.in_dlq.insert(id);
    }

    /// Returns true if every visibility task with an id below `end` is known to be done.
    pub fn is_visibility_done_below(&self, end: TaskId) -> bool {
        self.recovered
            && self.visibility.0.first().is_none_or(|first| *first >= end)
            && !self.spill.may_have(|key| key.kind == SpillKind::Visibility)
    }

    /// The highest id up to which the timers in the outbox were done at the last flush.
    pub fn timer_level(&self) -> TaskId {
        self.written.timer
    }

    /// Tasks in memory that are not done.
    pub fn pending(&self) -> usize {
        let outbox = self.transfer.0.len() + self.near.0.len() + self.visibility.0.len();
        outbox + self.timer_rows.len()
    }

    /// Whether positions moved since they were written last, or rows can go.
    pub fn has_moved(&mut self, remotes: &[Remote]) -> bool {
        if !self.recovered {
            return false;
        }
        let ack_levels = self.ack_levels(remotes);
        let has_trims = self.timer_rows.to_trim().is_some() || self.spill.has_trims();
        self.unsure || self.written != ack_levels || has_trims
    }

    /// Returns what may be written now, if anything moved. The caller has to store all write-behind state of
    /// the shard's writes first: a task may be done because of state that is not stored yet.
    pub fn advance(&mut self, remotes: &[Remote]) -> Option<Advance> {
        if !self.recovered {
            return None;
        }
        let levels = self.ack_levels(remotes);
        let trim_timers = match self.unsure {
            true => Some(self.timer_rows.bound()),
            false => self.timer_rows.to_trim(),
        };
        let trim_spill = self.spill.take_trims();
        if !self.unsure && self.written == levels && trim_timers.is_none() && trim_spill.is_empty()
        {
            return None;
        }
        let before = std::mem::replace(&mut self.written, levels.clone());
        let unsure = std::mem::take(&mut self.unsure);
        if let Some(bound) = trim_timers {
            self.timer_rows.trimmed(bound);
        }
        let trim = levels.trim();
        Some(Advance {
            levels,
            trim_outbox: (unsure || trim > before.trim()).then_some(trim),
            trim_timers,
            trim_spill,
        })
    }

    /// Notes that the positions were not stored after all, nor anything trimmed.
    pub fn forget_written(&mut self) {
        self.unsure = true;
    }

    /// Returns which of the trims computed a moment ago still hold. Asked when every task of the batch that holds
    /// them, and of all before it, is registered.
    pub fn still_trims(
        &mut self,
        outbox: Option<TaskId>,
        timers: Option<(Timestamp, TaskId)>,
    ) -> Trims {
        let open = [&self.transfer, &self.near, &self.visibility];
        let lowest = open.iter().filter_map(|track| track.0.first()).min();
        let lowest = lowest.copied();
        let not_done = lowest.filter(|id| outbox.is_some_and(|trim| *id <= trim));
        debug_assert!(
            not_done.is_none(),
            "shard {}: {outbox:?} is not done, {lowest:?}",
            self.shard.0
        );
        let timers_hold = timers.filter(|bound| self.timer_rows.still_ends(*bound));
        self.unsure |= not_done.is_some() || timers_hold != timers;
        Trims {
            outbox: outbox.filter(|_| not_done.is_none()),
            timers: timers_hold,
            not_done,
        }
    }

    fn close(&mut self, category: Category, id: TaskId) -> bool {
        let was_in_outbox = match category {
            Category::Transfer => self.transfer.0.remove(&id),
            Category::Timer => self.near.0.remove(&id),
            Category::Visibility => self.visibility.0.remove(&id),
            Category::Replication => self.replication.close(id),
        };
        self.spill.close(id) || was_in_outbox
    }

    /// The acknowledgement levels of all queues. What is done stays done, so no position falls.
    fn ack_levels(&mut self, remotes: &[Remote]) -> AckLevels {
        let committed = self.committed;
        let (shard, count) = self.shard;
        let before = &self.written;
        let found = AckLevels {
            transfer: self.transfer.level(committed),
            timer: self.near.level(committed),
            visibility: self.visibility.level(committed),
            replication: self.replication.level(shard, count, committed, remotes),
            readers: self.replication.readers().clone(),
            dropped: self.replication.dropped(),
            change_log: self.change_log.next_stored(!remotes.is_empty()),
        };
        debug_assert!(
            found.transfer >= before.transfer
                && found.timer >= before.timer
                && found.visibility >= before.visibility
                && found.replication >= before.replication,
            "positions fell from {before:?} to {found:?}"
        );
        found
    }
}
