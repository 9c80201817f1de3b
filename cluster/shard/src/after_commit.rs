//! The consequences of a commit in a shard: tasks go to their queues, events to the cache, notifications to the calls that wait.

use std::sync::Arc;

use cluster_core::task::Category;
use cluster_shard_state::{
    Exhausted, Ownership, Placement, QueuedTask, Rescheduled, RunChange, RunWrite, SpillKey,
    StartedAttempt, StoredChange,
};
use parking_lot::Mutex;
use proto_ids::{RunId, RunKey, ShardId, TaskId, Timestamp};
use schema_store::spill::SpillWrites;

use crate::{
    cache::Entry,
    commit::{Committed, CommittedRun, Followers, Owner, SlotCommit},
    shard::{Executable, Shard, TimerAction},
};

impl Owner for Shard {
    type Workflow = Entry;

    fn id(&self) -> ShardId {
        self.0.id
    }

    fn ownership(&self) -> &Mutex<Ownership> {
        &self.0.ownership
    }

    fn is_mine(&self) -> bool {
        Self::is_mine(self)
    }

    fn lose(&self, why: &str) {
        Self::lose(self, why);
    }

    fn failed(&self, workflow: &Arc<Entry>, runs: Vec<RunId>) {
        self.regenerate_tasks(workflow, runs);
    }
}

impl Followers for Shard {
    fn register(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        self.0.queues.register(tasks, rescheduled);
    }

    fn mark(&self, position: TaskId, change: &RunChange) -> Option<StoredChange> {
        let log = &mut self.0.queues.state.lock().change_log;
        log.mark(position.get().unsigned_abs(), change)
    }

    fn abort(&self, tasks: &[(QueuedTask, Placement)], rescheduled: &[Rescheduled]) {
        self.0.queues.abort(tasks, rescheduled);
    }

    fn plan_slots(
        &self,
        writes: Vec<(RunKey, Vec<StartedAttempt>)>,
        spill: &mut SpillWrites,
    ) -> Result<Vec<SlotCommit>, Exhausted> {
        self.plan_slot_logs(writes, spill)
    }

    fn slots_committed(&self, _: &Committed, commit: SlotCommit) {
        self.commit_slots(commit);
    }

    fn committed(&self, proof: &Committed, run: CommittedRun) {
        let shard = &self.0;
        shard
            .event_cache
            .extend(&shard.host, run.history, run.deleted);
        let is_marked = run.change.as_ref().is_some_and(|change| change.is_marked);
        let registry = &shard.host.deps.registry;
        if registry.synchronous_by_id(&run.run.namespace_id).is_some() {
            let mut tasks = run.tasks.iter().map(|(task, _)| task);
            if let Some(last) = tasks.rfind(|it| it.task.kind.category() == Category::Replication) {
                shard.queues.note_awaited(last.task_id);
            }
        }
        let (due, look_at) = shard.queues.committed(&run.run, run.change, run.tasks);
        if is_marked {
            self.mark_dirty();
        }
        let timers = &shard.dispatcher.timers;
        for task in due {
            let executable = Executable::committed(proof, self.clone(), task);
            match executable.task.task.fire_at {
                Some(at) => executable.arm(at),
                None => executable.dispatch(),
            }
        }
        if run.is_closed {
            for timeout in shard.timeouts.cancel(&run.run) {
                shard.queues.done(&timeout);
                self.mark_dirty();
            }
        }
        if let Some(at) = look_at {
            timers.arm(at, TimerAction::LoadWindow(self.clone()));
        }
        if !run.rescheduled.is_empty() {
            if let Some(at) = shard.queues.moved(run.rescheduled) {
                timers.arm(at, TimerAction::LoadWindow(self.clone()));
            }
            self.mark_dirty();
        }
        // Whatever changed, with or without tasks: what waits for the run looks again.
        self.wake(&run.run);
    }

    fn batch_committed(&self, _: &Committed) {
        self.0.queues.publish();
    }

    fn write_committed(&self, proof: &Committed, runs: &[RunWrite]) {
        for run in runs {
            if let Some(progress) = &run.progress {
                self.0.write_stats.committed(run, progress);
                self.0.watchers.notify(proof, &run.key, progress);
            }
        }
    }

    fn may_write_positions(&self) -> bool {
        // A task that counts as done may be one of those that are generated again.
        !self.is_regenerating()
    }

    fn still_trims(
        &self,
        outbox: Option<TaskId>,
        timers: Option<(Timestamp, TaskId)>,
    ) -> (Option<TaskId>, Option<(Timestamp, TaskId)>) {
        let trims = self.0.queues.still_trims(self.id(), outbox, timers);
        if trims != (outbox, timers) {
            self.mark_dirty();
        }
        trims
    }

    fn positions_written(&self, log_id: Option<u64>) {
        let mut state = self.0.queues.state.lock();
        state.change_log.note_durable_id(log_id);
    }

    fn positions_not_written(&self, trim_spill: Vec<(SpillKey, i64)>) {
        self.0.queues.forget_written(trim_spill);
        self.mark_dirty();
    }
}
