//! Gives the trims of a commit batch their lower bounds, on PostgreSQL and MySQL.
//!
//! While a snapshot is open, these databases keep deleted rows, and a trim from the start of a queue
//! would pass all of them. So the store remembers each queue's *floor*, below which it has no row.
//!
//! A floor is valid for one range id. The fence ensures that only this process writes under that id,
//! and the shard's lane sends one batch at a time. The first trim under a range id is unbounded.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use proto_ids::{RangeId, ShardId, TaskId, Timestamp};
use schema_store::execution::CommitBatch;

const TASK_ID_MIN: TaskId = TaskId::new(i64::MIN);
const TIMER_KEY_MIN: TimerKey = (Timestamp::from_nanos(i64::MIN), TASK_ID_MIN);

type TimerKey = (Timestamp, TaskId);

/// The rows to delete from one queue, including both bounds.
pub(crate) struct Trim<Key> {
    pub(crate) shard: ShardId,
    pub(crate) first: Key,
    pub(crate) last: Key,
}

/// The trims of one batch.
#[derive(Default)]
pub(crate) struct Trims<'a> {
    pub(crate) outbox: Vec<Trim<TaskId>>,
    pub(crate) timers: Vec<Trim<TimerKey>>,
    /// With the name of each queue.
    pub(crate) spill: Vec<(&'a str, Trim<i64>)>,
}

/// The floors of the shards that this process has written.
#[derive(Default)]
pub(crate) struct Floors(Mutex<BTreeMap<ShardId, ShardFloors>>);

struct ShardFloors {
    range: RangeId,
    outbox: TaskId,
    timers: TimerKey,
    spill: BTreeMap<String, i64>,
}

impl Floors {
    /// Returns the trims of a batch that is about to be sent.
    pub(crate) fn bound<'a>(&self, batch: &'a CommitBatch) -> Trims<'a> {
        let mut trims = Trims::default();
        self.for_each_shard(batch, |shard, floors| {
            floors.lower(shard, batch);
            for progress in batch.progress.iter().filter(|p| p.shard == shard) {
                if let Some(last) = progress.trim_outbox {
                    let first = floors.outbox;
                    trims.outbox.push(Trim { shard, first, last });
                }
                if let Some(last) = progress.trim_timers {
                    let first = floors.timers;
                    trims.timers.push(Trim { shard, first, last });
                }
            }
            for trim in batch.spill.trims.iter().filter(|t| t.shard == shard) {
                let first = floors.spill.get(&trim.queue).copied().unwrap_or(i64::MIN);
                let last = trim.position;
                trims.spill.push((&trim.queue, Trim { shard, first, last }));
            }
        });
        trims
    }

    /// Raises the floors to the trims of a stored batch. After any other outcome they stay, so the
    /// next trim covers the same rows.
    pub(crate) fn raise(&self, stored: &CommitBatch) {
        self.for_each_shard(stored, |shard, floors| {
            for progress in stored.progress.iter().filter(|p| p.shard == shard) {
                if let Some(last) = progress.trim_outbox {
                    floors.outbox = floors.outbox.max(last);
                }
                if let Some(last) = progress.trim_timers {
                    floors.timers = floors.timers.max(last);
                }
            }
            for trim in stored.spill.trims.iter().filter(|t| t.shard == shard) {
                floors.spill.insert(trim.queue.clone(), trim.position);
            }
        });
    }

    fn for_each_shard(
        &self,
        batch: &CommitBatch,
        mut visit: impl FnMut(ShardId, &mut ShardFloors),
    ) {
        let mut shards = self.0.lock();
        for fence in &batch.fences {
            let unknown = || ShardFloors::unknown(fence.range);
            let floors = shards.entry(fence.shard).or_insert_with(unknown);
            // Another owner may have written rows in between, or a restore brought rows back.
            if floors.range != fence.range {
                *floors = unknown();
            }
            visit(fence.shard, floors);
        }
    }
}

impl ShardFloors {
    fn unknown(range: RangeId) -> Self {
        Self {
            range,
            outbox: TASK_ID_MIN,
            timers: TIMER_KEY_MIN,
            spill: BTreeMap::new(),
        }
    }

    /// Lowers the floors to the batch's new rows. A trim of timers often reaches into the future, so
    /// a new timer can be due before it.
    fn lower(&mut self, shard: ShardId, batch: &CommitBatch) {
        for update in batch.updates.iter().filter(|u| u.shard == shard) {
            for row in &update.outbox {
                self.outbox = self.outbox.min(row.last_task_id);
            }
            for row in &update.timers {
                self.timers = self.timers.min((row.fire_at, row.task_id));
            }
        }
        for (page, _) in &batch.spill.pages {
            if page.shard == shard
                && let Some(floor) = self.spill.get_mut(&page.queue)
            {
                *floor = page.position.min(*floor);
            }
        }
    }
}
