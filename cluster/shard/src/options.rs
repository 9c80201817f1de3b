//! Sizes and delays of the kernel, with their defaults.

use std::time::Duration;

use cluster_runtime::Random;
use schema_store::Atomicity;

/// The configuration of the kernel, fixed at start.
#[derive(Clone, Debug)]
pub struct ShardsOptions {
    /// Shards of the cluster; fixed when the cluster is created.
    pub shard_count: i32,
    /// Commit lanes: 1 for a store with one writer or where two cores do everything; more fill the time of a
    /// database's flush elsewhere.
    pub lanes: usize,
    /// Most run updates in one batch.
    pub batch_updates: usize,
    /// Most bytes in one batch; a single larger write goes alone.
    pub batch_bytes: usize,
    /// Writes that may wait for one lane before new ones are refused.
    pub lane_capacity: usize,
    /// Bytes that may wait for one lane before new ones are refused.
    pub lane_capacity_bytes: usize,
    /// Cached workflow state, over all shards.
    pub cache_bytes: usize,
    /// Event cache, over all shards.
    pub event_cache_bytes: usize,
    /// Timers due within this stay in the outbox and get no timer row.
    pub near_timer: Duration,
    /// Timer rows due within this are held in memory.
    pub timer_window: Duration,
    /// State written behind is stored when it is this old (and at the next flush).
    pub write_behind_after: Duration,
    /// Queue positions are written at most this often.
    pub progress_every: Duration,
    /// Concurrent transfer tasks, shared equally between the namespaces that have some.
    pub transfer_workers: usize,
    /// The same for timer tasks.
    pub timer_workers: usize,
    /// Due tasks of one class that wait for their turn in memory, over all namespaces. More are spilled.
    pub due_tasks: usize,
    /// Tasks that wait in memory for a retry or a change, over all namespaces. More are spilled.
    pub waiting_tasks: usize,
    /// With this many timers in memory, timer rows are read only when they are due.
    pub armed_timers: usize,
    /// Concurrent visibility writes. Each shard uses one writer, which keeps a run's rows in order.
    pub visibility_writers: usize,
    /// Most rows in one visibility write.
    pub visibility_batch: usize,
    /// How long visibility rows are collected; up to ten times as long while writing them takes much time.
    pub visibility_lag: Duration,
    /// A waiting task is executed again after this, and then more rarely. A parked one is spilled.
    pub wait_delay: Duration,
    /// Longest pause between attempts of a task.
    pub retry_max: Duration,
    /// A task whose executor panicked more often than this goes to the dead-letter queue.
    pub panics_max: u32,
    /// Replication tasks kept in memory, per shard.
    pub replication_ring: usize,
    /// A task that is not done after this is rescheduled from the outbox to a timer row, so that trimming goes on.
    pub reschedule_after: Duration,
    /// How often the store is asked whether the shards are still this process's.
    pub confirm_every: Duration,
}

impl ShardsOptions {
    /// Sizes and delays for a simulated process: some of them are drawn so small that a short run meets them, and what
    /// they are there for happens all the time.
    #[must_use]
    pub fn cramped(mut self, random: &Random) -> Self {
        // Not by the processors of the machine: a seed does the same everywhere.
        (self.lanes, self.visibility_writers) = (1, 1);
        let is_drawn = || random.number().is_multiple_of(3);
        if is_drawn() {
            self.near_timer = Duration::from_millis(100);
            self.timer_window = Duration::from_secs(2);
        }
        if is_drawn() {
            self.cache_bytes = 64 << 10;
            self.event_cache_bytes = 16 << 10;
        }
        if is_drawn() {
            self.replication_ring = 8;
        }
        if is_drawn() {
            self.batch_updates = 2;
        }
        if is_drawn() {
            self.progress_every = Duration::from_millis(100);
        }
        if is_drawn() {
            self.reschedule_after = Duration::from_secs(2);
        }
        // Derived from the draws above, so that a seed's other random choices do not depend on these.
        if self.replication_ring == 8 {
            (self.lanes, self.visibility_writers) = (8, 3);
        }
        if self.batch_updates == 2 {
            (self.due_tasks, self.armed_timers) = (0, 0);
        }
        if self.reschedule_after < Self::default().reschedule_after {
            self.wait_delay = Duration::from_millis(500);
            self.waiting_tasks = 4;
        }
        self
    }

    /// Returns how long a shard that has written `tasks` tasks waits before it stores its queue
    /// positions again. With many shards, that would otherwise add a write to nearly every task.
    pub(crate) fn progress_interval(&self, tasks: i64) -> Duration {
        match tasks {
            ..1_000 => self.progress_every * (self.shard_count.unsigned_abs() / 64).clamp(1, 10),
            _ => self.progress_every,
        }
    }

    /// Returns how many unacknowledged replication tasks a shard keeps in memory. The outage of a
    /// peer fills the rings of all shards, so many shards get smaller ones.
    pub(crate) fn ring_capacity(&self) -> usize {
        const CLUSTER_TASKS: u32 = 131_072;
        let share = CLUSTER_TASKS / self.shard_count.unsigned_abs().max(1);
        self.replication_ring.min(share.max(64) as usize)
    }

    /// Gives each shard a lane of its own where the store commits shard by shard: no batch spans two then, and no
    /// shard waits for another. The bytes that may wait stay what they are for the process.
    pub(crate) fn for_store(mut self, atomicity: Atomicity) -> Self {
        let lanes = match atomicity {
            Atomicity::Database => return self,
            Atomicity::Shard | Atomicity::Partition => {
                usize::try_from(self.shard_count).unwrap_or(1).max(1)
            }
        };
        let waiting = self.lane_capacity_bytes.saturating_mul(self.lanes.max(1));
        self.lane_capacity_bytes = (waiting / lanes).max(self.batch_bytes);
        self.lanes = lanes;
        self
    }
}

impl Default for ShardsOptions {
    fn default() -> Self {
        Self {
            shard_count: 4,
            lanes: 1,
            batch_updates: 256,
            batch_bytes: 4 << 20,
            lane_capacity: 4_096,
            lane_capacity_bytes: 64 << 20,
            cache_bytes: 128 << 20,
            event_cache_bytes: 32 << 20,
            // Covers the default timeouts of a workflow task, which are almost always cancelled.
            near_timer: Duration::from_secs(11),
            timer_window: Duration::from_secs(60),
            write_behind_after: Duration::from_millis(250),
            progress_every: Duration::from_secs(1),
            transfer_workers: 128,
            timer_workers: 64,
            due_tasks: 8_192,
            waiting_tasks: 16_384,
            armed_timers: 65_536,
            visibility_writers: 1,
            visibility_batch: 512,
            visibility_lag: Duration::from_millis(40),
            wait_delay: Duration::from_secs(10),
            retry_max: Duration::from_secs(10),
            panics_max: 70,
            replication_ring: 4_096,
            reschedule_after: Duration::from_secs(120),
            confirm_every: Duration::from_secs(30),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_shards_have_smaller_rings() {
        let options = [4, 512, 16_384].map(|shard_count| ShardsOptions {
            shard_count,
            ..ShardsOptions::default()
        });
        assert_eq!(options.map(|o| o.ring_capacity()), [4_096, 256, 64]);
    }

    #[test]
    fn only_the_quiet_ones_of_many_shards_store_their_positions_less_often() {
        let seconds = |shard_count, tasks| {
            let options = ShardsOptions {
                shard_count,
                ..ShardsOptions::default()
            };
            options.progress_interval(tasks).as_secs()
        };
        assert_eq!(
            [4, 512, 4_096].map(|shards| seconds(shards, 999)),
            [1, 8, 10]
        );
        assert_eq!(seconds(4_096, 1_000), 1);
    }
}
