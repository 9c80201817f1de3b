//! The end of a transaction: staged changes become rows, or write-behind state.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use cluster_core::{Delta, Durability, MutableState, Task, task::Category};
use cluster_shard_state::{QueuedTask, RunProgress, RunWrite};
use namespaces::{HostView, WriteRight};
use proto_ids::{RunKey, TaskId, Timestamp};
use schema_store::execution::{CurrentExpected, CurrentRecord, CurrentWrite, Expected, RowWrite};
use tokio::time::Instant;

use super::{CurrentChange, Mode, Staged, Txn};
use crate::{
    barriers::Barriers,
    cache::WriteBehind,
    checksum::RunChecksum,
    commit::{Ticket, Unit, Write},
    confirmation::Reveals,
    error::{ShardError, TxnError},
    record,
    shard::{Executable, Shard, TimerAction},
};

impl Txn {
    pub(super) async fn submit<E>(&mut self) -> Result<(), TxnError<E>> {
        let mut staged = std::mem::take(&mut self.staged);
        for s in staged
            .iter()
            .filter(|s| s.durability == Durability::Volatile)
        {
            self.dispatch_unsaved(s);
        }
        let is_stored = |d| !matches!(d, Durability::None | Durability::Volatile);
        staged.retain(|s| is_stored(s.durability) || s.current != CurrentChange::Keep);
        if staged.is_empty() {
            return Ok(());
        }
        let in_memory = |s: &Staged| {
            s.durability == Durability::WriteBehind
                && s.current == CurrentChange::Keep
                // What has to go out at once cannot wait for a later write. (Other clusters can.)
                && s.tasks.iter().all(|t| t.kind.category() != Category::Transfer)
        };
        // A standby can confirm only what is stored.
        let needs_confirmation = || {
            self.namespace.confirming_standby().is_some()
                && match self.locked.shard.confirmation_gate().reveals {
                    Reveals::Confirmed => true,
                    Reveals::WorkflowTask => !staged.iter().all(Staged::only_begins_workflow_task),
                    Reveals::Unconfirmed => staged.iter().any(|s| !s.nodes.is_empty()),
                }
        };
        if staged.iter().all(in_memory) && !needs_confirmation() {
            // It will be written without asking again, so it is asked now.
            let host = self.locked.shard.0.host.clone();
            let frozen = host.frozen.read();
            self.admit_still(&frozen)?;
            for s in staged {
                self.keep_write_behind(s);
            }
            return Ok(());
        }
        let pointer = self.pointer(&staged).await?;
        let mut runs = Vec::with_capacity(staged.len());
        for s in staged {
            runs.extend(self.encode(s));
        }
        self.attach(pointer, &mut runs);
        self.hand_over(runs)
    }

    /// Returns the last replication task that the caller must wait for, if it need not wait for its
    /// own write. Call this before [`Self::submit`].
    pub(super) fn last_task_before_workflow_task(&self) -> Option<TaskId> {
        let (shard, cached) = (&self.locked.shard, &self.locked.cached);
        if shard.confirmation_gate().reveals != Reveals::WorkflowTask
            || !self.staged.iter().all(Staged::only_begins_workflow_task)
        {
            return None;
        }
        // The tasks of a write in flight have no ids yet.
        let is_committed = cached.last.as_ref().is_none_or(|ticket| ticket.is_done());
        cached.before_workflow_task.or_else(|| {
            let (key, mut state) = (&self.locked.entry.key, shard.0.queues.state.lock());
            let end = state.end();
            let last = (state.confirmations).last_task(&key.namespace_id, &key.workflow_id, end);
            is_committed.then_some(last)
        })
    }

    /// Tasks of state that is never stored: they go to their queues at once, and are gone with this process.
    fn dispatch_unsaved(&self, staged: &Staged) {
        let shard = &self.locked.shard;
        let at = shard.0.host.now();
        for task in &staged.tasks {
            let queued = QueuedTask {
                task_id: TaskId::default(),
                run: self.locked.entry.run_key(&staged.run_id),
                task: task.clone(),
                at,
            };
            let executable = Executable::volatile(shard.clone(), Arc::new(queued));
            match task.fire_at {
                Some(fire_at) => {
                    let timers = &shard.0.dispatcher.timers;
                    timers.arm(fire_at, TimerAction::Fire(executable));
                }
                None => executable.dispatch(),
            }
        }
    }

    /// State that is written behind: visible at once, its timers armed at once.
    fn keep_write_behind(&mut self, staged: Staged) {
        let shard = self.locked.shard.clone();
        let Some(at) = self.locked.loaded(&staged.run_id) else {
            return;
        };
        let slot = &mut self.locked.cached.runs[at];
        slot.ahead = true;
        let now = shard.0.host.now();
        let write_behind = slot.write_behind.get_or_insert_with(|| WriteBehind {
            since: Instant::now(),
            delta: Delta::default(),
            nodes: Vec::new(),
            tasks: Vec::new(),
            superseded: Arc::new(AtomicBool::new(false)),
        });
        write_behind.delta.merge(staged.delta);
        write_behind.nodes.extend(staged.nodes);
        shard.arm(
            &slot.mutable_state.key,
            &staged.tasks,
            now,
            &write_behind.superseded,
        );
        write_behind.tasks.extend(staged.tasks);
        shard.note_write_behind(&self.locked.entry);
    }

    /// The current pointer after everything staged, when it differs from the one before, with its guard.
    async fn pointer(&mut self, staged: &[Staged]) -> Result<Option<CurrentWrite>, ShardError> {
        // Most updates leave an open run open and need not know the pointer.
        let may_change = |s: &Staged| {
            s.delete
                || s.current != CurrentChange::Keep
                || self
                    .locked
                    .loaded(&s.run_id)
                    .is_some_and(|at| !self.locked.cached.runs[at].mutable_state.is_running())
        };
        if self.locked.cached.current.is_none() && !staged.iter().any(may_change) {
            return Ok(None);
        }
        let before = self.locked.current().await?.clone();
        let mut after = before.clone();
        for s in staged {
            let Some(at) = self.locked.loaded(&s.run_id) else {
                continue;
            };
            let slot = &self.locked.cached.runs[at];
            let is_current = after.as_ref().is_some_and(|c| c.run_id == s.run_id);
            if s.delete || s.current == CurrentChange::Vacate {
                if is_current {
                    after = None;
                }
            } else if is_current || s.current == CurrentChange::Become {
                after = Some(current_of(&slot.mutable_state));
            }
        }
        if after == before {
            return Ok(None);
        }
        let expected = match &before {
            None => CurrentExpected::Absent,
            Some(record) => CurrentExpected::Run(record.run_id.clone()),
        };
        self.locked.cached.current = Some(after.clone());
        Ok(Some(CurrentWrite {
            expected,
            record: after,
        }))
    }

    /// Gives the pointer's change to the write of the run it names, or to the first.
    fn attach(&self, pointer: Option<CurrentWrite>, runs: &mut [RunWrite]) {
        let Some(pointer) = pointer else { return };
        let named = pointer.record.as_ref().map(|r| &r.run_id);
        let holder = runs
            .iter()
            .position(|r| Some(&r.key.run_id) == named)
            .unwrap_or(0);
        if let Some(run) = runs.get_mut(holder) {
            run.current = Some(pointer);
        }
    }

    /// Makes rows of a run's state, with its write-behind state.
    fn encode(&mut self, mut staged: Staged) -> Option<RunWrite> {
        let at = self.locked.shard.0.host.now();
        let key = self.locked.entry.run_key(&staged.run_id);
        let is_behind = |at: &usize| self.locked.cached.runs[*at].write_behind.is_some();
        let loaded = self.locked.loaded(&staged.run_id);
        let is_kept = !self.touched && staged.only_moves();
        let Some(place) = loaded.filter(|at| !is_kept || is_behind(at)) else {
            // Only tasks are written; the run itself may be gone or need not be loaded.
            let mut write = RunWrite::keep(key, Expected::Any, at);
            write.tasks = staged.tasks;
            write.rescheduled = staged.rescheduled;
            write.is_deletion_of_missing = staged.delete && loaded.is_none();
            return Some(write);
        };
        if staged.delete {
            let slot = self.locked.cached.runs.swap_remove(place);
            if let Some(write_behind) = slot.write_behind {
                write_behind.superseded.store(true, Ordering::Release);
            }
            if slot.row == 0 {
                return None;
            }
            let mut write = RunWrite::keep(key, Expected::Version(slot.row), at);
            write.row = RowWrite::Delete;
            let held = self.locked.shard.slot_attempts(&slot.mutable_state);
            write.slot_attempts = held.map(|_| Vec::new());
            write.tasks = staged.tasks;
            write.progress = Some(RunProgress {
                deleted: true,
                closed: true,
                ..RunProgress::default()
            });
            return Some(write);
        }
        let slot = &mut self.locked.cached.runs[place];
        if let Some(write_behind) = slot.write_behind.take() {
            write_behind.superseded.store(true, Ordering::Release);
            let mut delta = write_behind.delta;
            delta.merge(std::mem::take(&mut staged.delta));
            staged.delta = delta;
            let mut nodes = write_behind.nodes;
            nodes.append(&mut staged.nodes);
            staged.nodes = nodes;
            // What became obsolete meanwhile is never stored.
            let mut tasks = write_behind.tasks;
            tasks.retain(|t| slot.mutable_state.is_pending(&t.kind));
            tasks.append(&mut staged.tasks);
            staged.tasks = tasks;
        }
        let expected = if slot.row == 0 {
            Expected::Absent
        } else {
            Expected::Version(slot.row)
        };
        slot.row += 1;
        let hot = record::encode_execution_info(&slot.mutable_state);
        let start = staged
            .delta
            .start
            .then(|| record::encode_start(&slot.mutable_state));
        let items = record::encode_items(&slot.mutable_state, &staged.delta);
        if start.is_some() && staged.delta.replaced {
            let is_replicated = self.namespace.is_replicated();
            slot.checksum = is_replicated.then(|| RunChecksum::new(&key));
        }
        let hot = match &mut slot.checksum {
            Some(checksum) => checksum.seal(&hot, start.as_ref(), &items, staged.delta.replaced),
            None => hot,
        };
        slot.execution_info_bytes = hot.len();
        slot.start_bytes = start.as_ref().map_or(slot.start_bytes, Bytes::len);
        slot.item_bytes = if slot.mutable_state.has_items() {
            slot.item_bytes
                + items
                    .iter()
                    .filter_map(|i| i.value.as_ref())
                    .map(Bytes::len)
                    .sum::<usize>()
        } else {
            0
        };
        let is_applied = self.mode == Mode::Replicating
            && slot.mutable_state.last_version() == self.namespace.failover_version;
        Some(RunWrite {
            expected,
            applied_from: is_applied.then(|| self.namespace.active_cluster.clone()),
            row: RowWrite::Put {
                version: slot.row,
                hot,
                start,
            },
            items,
            items_replaced: staged.overwrites || (staged.delta.replaced && slot.row > 1),
            branches: staged.branches,
            history: staged.nodes,
            tasks: staged.tasks,
            rescheduled: staged.rescheduled,
            progress: Some(RunProgress::of(&slot.mutable_state)),
            slot_attempts: self.locked.shard.slot_attempts(&slot.mutable_state),
            ..RunWrite::keep(key, Expected::Any, at)
        })
    }

    /// Looks at the namespace once more: a freeze or a failover that was published since the transaction began
    /// holds for it. What it stages is handed on while `frozen` is held.
    fn admit_still<E>(&self, frozen: &Barriers<'_>) -> Result<(), TxnError<E>> {
        if self.mode == Mode::Replicating {
            return Ok(());
        }
        let deps = &self.locked.shard.0.host.deps;
        let now = deps.registry.by_id(&self.namespace.id);
        let now = now.as_ref().unwrap_or(&self.namespace);
        let view = HostView {
            is_frozen: frozen.contains(&now.id),
            ..HostView::default()
        };
        let right = now.write_right(&deps.clusters.current_name(), view);
        if matches!(
            right,
            WriteRight::Handover | WriteRight::PausedAfterRollback
        ) {
            return Err(TxnError::Handover(now.name.clone()));
        }
        if now.failover_version != self.namespace.failover_version {
            let why = "the namespace failed over during the transaction".to_owned();
            return Err(TxnError::Shard(ShardError::Dropped(why)));
        }
        Ok(())
    }

    /// Gives the write to the lane, if it may still be made.
    fn hand_over<E>(&mut self, runs: Vec<RunWrite>) -> Result<(), TxnError<E>> {
        if runs.is_empty() {
            return Ok(());
        }
        let shard = self.locked.shard.clone();
        let host = &shard.0.host;
        let frozen = host.frozen.read();
        shard.check()?;
        self.admit_still(&frozen)?;
        let ticket = Arc::new(Ticket::default());
        self.locked.cached.last = Some(ticket.clone());
        self.locked.cached.before_workflow_task = None;
        for run in &runs {
            if matches!(run.row, RowWrite::Delete) {
                let gone = (run.key.run_id.clone(), ticket.clone());
                self.locked.cached.deleted.push(gone);
            }
            if let Some(at) = self.locked.loaded(&run.key.run_id) {
                let slot = &mut self.locked.cached.runs[at];
                slot.last = Some(ticket.clone());
                slot.ahead &= matches!(run.row, RowWrite::Keep);
            }
        }
        let write = Write {
            bytes: runs.iter().map(RunWrite::bytes).sum(),
            workflow: self.locked.entry.clone(),
            epoch: self.locked.cached.epoch,
            // The tasks of the write do not act for its caller.
            shard: shard.clone().without_caller(),
            runs,
            ticket,
            since: Instant::now(),
        };
        shard.0.lane.push(Unit::Write(Box::new(write)));
        drop(frozen);
        self.locked.prune();
        if self
            .locked
            .cached
            .runs
            .iter()
            .all(|s| s.write_behind.is_none())
        {
            shard.forget_write_behind(&self.locked.entry.key);
        }
        Ok(())
    }
}

impl Shard {
    /// Arms timers in memory that are not stored (yet); other tasks wait until they are.
    fn arm(&self, run: &RunKey, tasks: &[Task], at: Timestamp, superseded: &Arc<AtomicBool>) {
        for task in tasks.iter().filter(|t| t.fire_at.is_some()) {
            let queued = QueuedTask {
                task_id: TaskId::default(),
                run: run.clone(),
                task: task.clone(),
                at,
            };
            let fire_at = task.fire_at.unwrap_or(Timestamp::ZERO);
            let superseded = superseded.clone();
            let executable = Executable::write_behind(self.clone(), Arc::new(queued), superseded);
            let timers = &self.0.dispatcher.timers;
            timers.arm(fire_at, TimerAction::Fire(executable));
        }
    }
}

fn current_of(ms: &MutableState) -> CurrentRecord {
    CurrentRecord {
        run_id: ms.key.run_id.clone(),
        request_id: ms.start.request_id.clone(),
        status: ms.execution_info.status as i32,
        last_write_version: ms.last_version().get(),
        start_time: ms.wall_start_time(),
        first_run_id: ms.start.first_run_id.clone(),
    }
}
