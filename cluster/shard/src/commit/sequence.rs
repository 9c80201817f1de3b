//! Chooses the sequence numbers of a lane's batches.
//!
//! A store may record a batch in the slot `seq % LANE_COMMITS_KEPT`. If the record of the last stored
//! batch is overwritten, the lane concludes that the database was rolled back.

use std::collections::VecDeque;

use schema_store::execution::LANE_COMMITS_KEPT;

/// How many slots may be reserved. The others remain for new batches.
const RESERVED_MAX: usize = LANE_COMMITS_KEPT as usize / 2;

/// The latest batches whose outcome the lane did not wait for, because it lost their shards. Such a
/// batch can commit and overwrite its slot until the new owner has acquired a shard.
#[derive(Default)]
pub(super) struct Unresolved(VecDeque<i64>);

impl Unresolved {
    /// Reserves the slot of a batch.
    pub(super) fn add(&mut self, seq: i64) {
        if self.0.len() == RESERVED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(seq);
    }

    /// The first number after `seq` whose slot is neither reserved nor that of `last_stored`.
    pub(super) fn next_seq(&self, seq: i64, last_stored: Option<i64>) -> i64 {
        let is_taken = |next: i64| {
            let mut taken = self.0.iter().chain(&last_stored);
            taken.any(|other| (next - other) % LANE_COMMITS_KEPT == 0)
        };
        let mut next = seq + 1;
        while is_taken(next) {
            next += 1;
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_batch_uses_a_slot_that_a_late_commit_can_overwrite() {
        let mut unresolved = Unresolved::default();
        assert_eq!(unresolved.next_seq(20, Some(20)), 21);
        unresolved.add(5);
        assert_eq!(unresolved.next_seq(20, Some(20)), 22);
        assert_eq!(unresolved.next_seq(36, Some(22)), 39);
    }

    #[test]
    fn only_the_latest_unresolved_batches_keep_their_slots() {
        let mut unresolved = Unresolved::default();
        for seq in 1..=16 {
            unresolved.add(seq);
        }
        assert_eq!(unresolved.next_seq(16, None), 17);
        assert_eq!(unresolved.next_seq(24, Some(24)), 33);
    }
}
