//! Checks that each pending timer of a run has a stored task, and regenerates the missing tasks.
//!
//! Most timers are in the timer row at their fire time. The others are in the outbox, or were
//! rescheduled to a later row because they could not be executed yet. One scan per page finds
//! those. Retention timers are not checked: their time depends on the namespace's retention when
//! the run closed, which is not stored.

use std::{collections::BTreeMap, time::Duration};

use cluster_core::{Limits, MutableState, Task, TaskKind, task::Timeout};
use cluster_shard_state::{QueuedTask, SpillKey};
use proto_ids::{RunKey, TaskId, Timestamp, maps::HashMap};

use super::dead_letters;
use crate::{error::ShardError, flush::RESCHEDULED_FOR_MAX, record, shard::Shard, txn::Txn};

/// A timer that was due more recently than this is probably being executed, and is not checked.
const OVERDUE_AFTER: Duration = Duration::from_secs(30);

/// Rows per read.
const PAGE: usize = 512;
/// The most pages of one search. A search that needs more has no result.
const PAGES_MAX: usize = 200;
/// The cost of a read, relative to sending a run to another cluster.
const READ_COST: f64 = 0.1;

/// A timer that the stored state of a run requires.
pub(super) struct ExpectedTimer {
    run: RunKey,
    kind: TaskKind,
    /// The fire time that its task was created with.
    armed_at: Timestamp,
    /// The latest fire time that is in time.
    deadline: Timestamp,
}

/// The timers for which no stored task has been found yet, by run.
#[derive(Default)]
struct Unmatched(HashMap<RunKey, Vec<ExpectedTimer>>);

/// Reads the stored tasks of one shard.
struct TaskSearch<'a> {
    shard: &'a Shard,
    yields: bool,
}

/// Returns the timers of `run` that can be checked now.
pub(super) fn expected(shard: &Shard, run: &MutableState, limits: &Limits) -> Vec<ExpectedTimer> {
    let host = &shard.0.host;
    let now = host.now();
    let about_to_fire = now.minus(OVERDUE_AFTER)..=now.plus(host.options.near_timer);
    let expected = |task: Task| {
        let deadline = task.fire_at?;
        let mut armed_at = deadline;
        match task.kind {
            TaskKind::Retention => return None,
            // After its timer has fired, the attempt waits in matching.
            TaskKind::ActivityRetry { .. } if deadline <= now => return None,
            TaskKind::ActivityTimeout {
                scheduled_event_id,
                timeout,
                ..
            } => {
                let armed = run.activities.get(&scheduled_event_id)?.armed;
                match timeout {
                    // Later heartbeats do not move the task.
                    Timeout::Heartbeat if armed.heartbeat => {
                        armed_at = run.wall_time(armed.heartbeat_at);
                    }
                    // The heartbeat task arms this timeout when it fires.
                    Timeout::StartToClose if armed.heartbeat && !armed.start_to_close => {
                        return None;
                    }
                    _ => {}
                }
            }
            _ => {}
        }
        (!about_to_fire.contains(&armed_at)).then(|| ExpectedTimer {
            run: run.key.clone(),
            kind: task.kind,
            armed_at,
            deadline: deadline.max(armed_at),
        })
    };
    let tasks = run.pending_tasks(limits).into_iter();
    tasks.filter_map(expected).collect()
}

/// Regenerates those of `timers` that have no stored task and are still pending.
///
/// The caller must have read the runs before this call. A task that is done by the time of the
/// search has then changed its run, and is no longer pending.
pub(super) async fn repair(
    shard: &Shard,
    timers: Vec<ExpectedTimer>,
    yields: bool,
) -> Result<(), ShardError> {
    let search = TaskSearch { shard, yields };
    let mut by_time: BTreeMap<Timestamp, Unmatched> = BTreeMap::new();
    for timer in timers {
        by_time.entry(timer.armed_at).or_default().add(timer);
    }
    let mut missing = Unmatched::default();
    for (at, mut unmatched) in by_time {
        if search.timer_rows(at, at, &mut unmatched).await? {
            let timers = unmatched.0.into_values().flatten();
            timers.for_each(|timer| missing.add(timer));
        }
    }
    // A task moves only from the outbox to a row, or to a later row, so this order misses none.
    let rescheduled_for = RESCHEDULED_FOR_MAX.max(shard.0.host.options.reschedule_after);
    let (first, until) = (
        Timestamp::ZERO,
        shard.0.host.now().plus(2 * rescheduled_for),
    );
    let is_complete =
        search.outbox(&mut missing).await? && search.timer_rows(first, until, &mut missing).await?;
    if !is_complete || missing.0.is_empty() || shard.is_regenerating() {
        return Ok(());
    }
    let dead = dead_letters::runs(shard, dead_letters::TIMER).await?;
    let now = shard.0.host.now();
    for (run, mut timers) in missing.0 {
        // A timer that was due may be in a spill queue, which is too long to search.
        let is_own = |key: &SpillKey| key.namespace_id == run.namespace_id;
        if shard.0.queues.state.lock().spill.may_have(is_own) {
            timers.retain(|timer| !timer.may_have_been_due(now));
        }
        if !timers.is_empty() && !dead.contains(&run) {
            regenerate(shard, &run, &timers).await?;
        }
    }
    Ok(())
}

async fn regenerate(
    shard: &Shard,
    key: &RunKey,
    missing: &[ExpectedTimer],
) -> Result<(), ShardError> {
    let mut txn = Txn::begin_settled(shard, key).await?;
    let context = txn.decision_context();
    let Some(run) = txn.peek(&key.run_id).await? else {
        return Ok(());
    };
    let mut tasks = run.pending_tasks(context.borrowed().limits);
    tasks.retain(|task| missing.iter().any(|timer| timer.kind == task.kind));
    let Some(first) = tasks.first().map(|task| task.kind.task_type()) else {
        return Ok(());
    };
    let count = tasks.len() as u64;
    txn.add_tasks(&key.run_id, tasks)?;
    txn.commit().await?;
    tracing::warn!(shard = %shard.id(), run = %key, count, ?first,
        "the scrub regenerated missing timer tasks");
    let repairs = &shard.0.host.meters.scrub_repairs;
    repairs.with_label_values(&["timer"]).inc_by(count);
    Ok(())
}

impl ExpectedTimer {
    /// A standby moves a Nexus call's time to that of the active cluster's next attempt, and keeps
    /// the task of the first attempt.
    fn may_have_been_due(&self, now: Timestamp) -> bool {
        self.armed_at <= now || matches!(self.kind, TaskKind::NexusCall { .. })
    }

    fn is_served_by(&self, stored: &Task) -> bool {
        let scheduled_to_close = |kind: &TaskKind| match kind {
            // It is armed once for all attempts.
            TaskKind::ActivityTimeout {
                scheduled_event_id,
                timeout: Timeout::ScheduleToClose,
                ..
            } => Some(*scheduled_event_id),
            _ => None,
        };
        let is_same = match scheduled_to_close(&self.kind) {
            Some(activity) => scheduled_to_close(&stored.kind) == Some(activity),
            None => self.kind == stored.kind,
        };
        is_same && stored.fire_at.is_some_and(|at| at <= self.deadline)
    }
}

impl Unmatched {
    fn add(&mut self, timer: ExpectedTimer) {
        self.0.entry(timer.run.clone()).or_default().push(timer);
    }

    /// Removes the timers that a task of `row` serves. A row that cannot be decoded serves none.
    fn match_row(&mut self, row: &[u8]) {
        for QueuedTask { run, task, .. } in record::decode_tasks(row).unwrap_or_default() {
            let Some(timers) = self.0.get_mut(&run) else {
                continue;
            };
            timers.retain(|timer| !timer.is_served_by(&task));
            if timers.is_empty() {
                self.0.remove(&run);
            }
        }
    }
}

impl TaskSearch<'_> {
    /// Matches the timer rows due from `first` to `last`. Returns false if there are too many.
    async fn timer_rows(
        &self,
        first: Timestamp,
        last: Timestamp,
        unmatched: &mut Unmatched,
    ) -> Result<bool, ShardError> {
        let store = &self.shard.0.host.deps.store.execution;
        let mut after = (first, TaskId::default());
        for _ in 0..PAGES_MAX {
            if unmatched.0.is_empty() {
                return Ok(true);
            }
            self.wait_for_turn().await;
            let rows = store.timer_read(self.shard.id(), after, last, PAGE).await?;
            for row in &rows {
                after = (row.fire_at, row.task_id);
                unmatched.match_row(&row.data);
            }
            if rows.len() < PAGE {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Matches the outbox rows that may have pending timers. Returns false if there are too many.
    async fn outbox(&self, unmatched: &mut Unmatched) -> Result<bool, ShardError> {
        let store = &self.shard.0.host.deps.store.execution;
        let mut after = self.shard.0.queues.state.lock().timer_level();
        for _ in 0..PAGES_MAX {
            if unmatched.0.is_empty() {
                return Ok(true);
            }
            self.wait_for_turn().await;
            let rows = store.outbox_read(self.shard.id(), after, PAGE).await?;
            for row in &rows {
                after = row.last_task_id;
                unmatched.match_row(&row.data);
            }
            if rows.len() < PAGE {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn wait_for_turn(&self) {
        if self.yields {
            self.shard.background_turn(READ_COST, 1).await;
        }
    }
}
