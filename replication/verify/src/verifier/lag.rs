//! Tracks up to which time one direction of replication has drained. It compares task ids, so the
//! clocks of the two clusters do not matter.

use std::time::Duration;

use proto_replication::meridian::replication::v1::ShardProgress;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// A time, and the end of each shard's tasks shortly after it.
    barrier: Option<(Instant, Vec<i64>)>,
    /// Every task from before this time is acknowledged.
    drained: Option<Instant>,
    /// Whether the last observation found tasks from before the barrier unacknowledged.
    pub is_behind: bool,
    /// Whether the sender has dropped tasks that the receiver did not have.
    pub needs_resync: bool,
}

impl Lag {
    /// Records the progress of the sender's shards, which was read after `before`.
    pub fn observe(&mut self, shards: &[ShardProgress], before: Instant) {
        self.needs_resync = shards.iter().any(|shard| shard.needs_resync);
        if let Some((time, ends)) = &self.barrier
            && ends.len() == shards.len()
        {
            // The end can fall when a database is restored.
            let mut pairs = shards.iter().zip(ends);
            self.is_behind = pairs.any(|(now, end)| now.acked_task_id < now.end_task_id.min(*end));
            if self.is_behind {
                return;
            }
            self.drained = Some(*time);
        }
        self.barrier = Some((before, shards.iter().map(|s| s.end_task_id).collect()));
    }

    /// Whether a task has been unacknowledged for longer than `limit`. `None` until that is known.
    pub fn exceeds(&self, limit: Duration, now: Instant) -> Option<bool> {
        let (since, _) = self.barrier.as_ref()?;
        let exceeds = self.is_behind && *since + limit < now;
        (exceeds || self.drained.is_some()).then_some(exceeds)
    }

    /// Whether every task from before `time` is acknowledged.
    pub fn has_drained(&self, time: Instant) -> bool {
        self.drained.is_some_and(|drained| time <= drained)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_drains_under_constant_load_but_not_while_one_shard_is_stuck() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let shard = |(acked_task_id, end_task_id)| ShardProgress {
            acked_task_id,
            end_task_id,
            ..Default::default()
        };
        let mut lag = Lag::default();
        lag.observe(&[(5, 10), (5, 10)].map(shard), at(1));
        lag.observe(&[(15, 20), (9, 20)].map(shard), at(2));
        assert!(lag.is_behind && !lag.has_drained(at(0)));
        lag.observe(&[(25, 30), (10, 30)].map(shard), at(3));
        assert!(lag.has_drained(at(1)) && !lag.has_drained(at(2)));
    }
}
