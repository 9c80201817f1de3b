//! One batch: ids for its tasks, rows for its outbox, and what follows once it is stored.

use std::collections::BTreeMap;

use cluster_core::Task;
use cluster_shard_state::{MergedRun, Placement, QueuedTask};
use proto_ids::{TaskId, Timestamp};
use schema_store::{
    execution::{CommitBatch, Fence, OutboxRow, RowWrite, ShardProgress, TimerRow},
    spill::SpillPosition,
};

use super::{
    advance::Advance,
    change::CommittedChange,
    port::{CommittedRun, Followers, Owner, SlotCommit},
    ticket::Committed,
    write::{Progress, QueueWrite, Write},
};
use crate::record;

/// A batch with what follows when it is stored.
pub(super) struct Prepared<S> {
    pub(super) batch: CommitBatch,
    pub(super) shards: Vec<S>,
    /// The consequences for each run: given out only with the proof that the batch is stored.
    effects: Vec<(S, CommittedRun)>,
    slot_commits: Vec<(S, SlotCommit)>,
    pub(super) count: usize,
}

impl<S: Owner + Followers> Prepared<S> {
    /// Gives tasks their ids and builds the batch; those due later than `near` get timer rows. Fails with the shard
    /// whose range has no more ids.
    pub(super) fn new(
        lane: &str,
        seq: i64,
        near: Timestamp,
        writes: &[Write<S>],
        parts: Vec<MergedRun>,
        progress: &[Progress<S>],
    ) -> Result<Self, S> {
        let mut prepared = Self {
            batch: CommitBatch {
                lane: lane.to_owned(),
                seq,
                ..CommitBatch::default()
            },
            shards: Vec::new(),
            effects: Vec::with_capacity(parts.len()),
            slot_commits: Vec::new(),
            count: parts.len(),
        };
        let mut slot_writes = BTreeMap::<_, Vec<_>>::new();
        for mut part in parts {
            let shard = &writes[part.write].shard;
            if let Some(attempts) = part.slot_attempts.take() {
                let of_shard = slot_writes.entry(shard.id()).or_default();
                of_shard.push((part.update.key.clone(), attempts));
            }
            // A change without an outbox row of tasks needs an id for its position.
            let is_far = |(task, _): &(Task, _)| task.fire_at.is_some_and(|at| at > near);
            let needs_id = part.change.is_some() && part.tasks.iter().all(is_far);
            let ids = part.tasks.len() + usize::from(needs_id);
            let taken = shard.ownership().lock().take(ids);
            let Ok(first) = taken else {
                prepared.abort();
                return Err(shard.clone());
            };
            prepared.add(shard, part, first, near);
        }
        for p in progress {
            prepared.fence(&p.shard);
            match &p.write {
                QueueWrite::Positions(advance) => prepared.positions(&p.shard, advance),
                QueueWrite::Pages(pages, _) => prepared.batch.spill.pages.extend_from_slice(pages),
                QueueWrite::SlotLogs => {}
            }
        }
        for shard in &prepared.shards {
            let writes = slot_writes.remove(&shard.id()).unwrap_or_default();
            let Ok(commits) = shard.plan_slots(writes, &mut prepared.batch.spill) else {
                prepared.abort();
                return Err(shard.clone());
            };
            let commits = commits.into_iter().map(|commit| (shard.clone(), commit));
            prepared.slot_commits.extend(commits);
        }
        Ok(prepared)
    }

    /// Adds one run's part; its tasks get ids from `first` on, and rows where they belong: those due later
    /// than `near` as timer rows, the others together as one outbox row.
    fn add(&mut self, shard: &S, mut part: MergedRun, first: TaskId, near: Timestamp) {
        self.fence(shard);
        let mut tasks = Vec::with_capacity(part.tasks.len());
        for (n, (task, at)) in part.tasks.into_iter().enumerate() {
            let task_id = TaskId::new(first.get() + n as i64);
            let far = task.fire_at.filter(|fire_at| *fire_at > near);
            let queued = QueuedTask {
                task_id,
                run: part.update.key.clone(),
                task,
                at,
            };
            let placement = match far {
                Some(fire_at) => {
                    let data = record::encode_tasks(&queued.run, &[&queued]);
                    part.update.timers.push(TimerRow {
                        fire_at,
                        task_id,
                        data,
                    });
                    Placement::TimerRow(fire_at)
                }
                None => Placement::Outbox,
            };
            tasks.push((queued, placement));
        }
        let in_outbox = tasks
            .iter()
            .filter(|(_, placement)| *placement == Placement::Outbox);
        let outbox: Vec<_> = in_outbox.map(|(queued, _)| queued).collect();
        let own_id = TaskId::new(first.get() + tasks.len() as i64);
        let position = outbox.last().map_or(own_id, |task| task.task_id);
        let mark = (part.change.as_ref()).and_then(|change| shard.mark(position, change));
        if !outbox.is_empty() || mark.is_some() {
            part.update.outbox.push(OutboxRow {
                first_task_id: outbox.first().map_or(own_id, |task| task.task_id),
                last_task_id: position,
                data: record::encode_outbox_row(&part.update.key, &outbox, mark),
            });
        }
        for moved in &part.rescheduled {
            part.update.timers.push(TimerRow {
                fire_at: moved.fire_at,
                task_id: moved.task.task_id,
                data: record::encode_tasks(&moved.task.run, &[moved.task.as_ref()]),
            });
        }
        shard.register(&tasks, &part.rescheduled);
        let effect = CommittedRun {
            run: part.update.key.clone(),
            tasks,
            rescheduled: part.rescheduled,
            history: part.update.history.clone(),
            deleted: matches!(part.update.row, RowWrite::Delete),
            is_closed: part.is_closed,
            change: part.change.map(|change| CommittedChange {
                position,
                change,
                is_marked: mark.is_some(),
            }),
        };
        self.effects.push((shard.clone(), effect));
        self.batch.updates.push(part.update);
    }

    /// Adds a shard's positions and what they allow to trim; every task of the batch is registered by now. Of
    /// two for one shard the later positions count, and what either of them trims.
    fn positions(&mut self, shard: &S, p: &Advance) {
        let trims = p.trim_spill.iter().map(|(key, position)| SpillPosition {
            shard: shard.id(),
            queue: key.name(),
            position: *position,
        });
        self.batch.spill.trims.extend(trims);
        let (trim_outbox, trim_timers) = shard.still_trims(p.trim_outbox, p.trim_timers);
        let progress = &mut self.batch.progress;
        match progress.iter_mut().find(|known| known.shard == shard.id()) {
            Some(known) => {
                known.state = p.state.clone();
                known.trim_outbox = known.trim_outbox.max(trim_outbox);
                known.trim_timers = known.trim_timers.max(trim_timers);
            }
            None => progress.push(ShardProgress {
                shard: shard.id(),
                state: p.state.clone(),
                trim_outbox,
                trim_timers,
            }),
        }
    }

    fn fence(&mut self, shard: &S) {
        if self.shards.iter().any(|s| s.id() == shard.id()) {
            return;
        }
        let fence = Fence {
            shard: shard.id(),
            range: shard.range(),
        };
        self.batch.fences.push(fence);
        self.shards.push(shard.clone());
    }

    /// The batch is stored: what follows from it may go its ways.
    pub(super) fn follow(self, proof: &Committed) {
        for (shard, commit) in self.slot_commits {
            shard.slots_committed(proof, commit);
        }
        for (shard, effect) in self.effects {
            shard.committed(proof, effect);
        }
        for shard in &self.shards {
            shard.batch_committed(proof);
        }
    }

    /// The batch is not stored: ids that were registered are free.
    pub(super) fn abort(&self) {
        for (shard, effect) in &self.effects {
            shard.abort(&effect.tasks, &effect.rescheduled);
        }
    }
}
