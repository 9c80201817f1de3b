//! The times of the timer rows in which parked tasks are stored.
//!
//! Timer rows can only be deleted in order, so a task that waits for long must move to a later row
//! whenever its row is due. Distant rows keep these moves rare. They all lie on hourly *slots*, so
//! that a new shard owner finds them without reading the ordinary timers in between.

use std::time::Duration;

use proto_ids::{TaskId, Timestamp};

const SLOT_NANOS: i64 = 3_600_000_000_000;
/// Keeps slots apart from the many timers that are due on the hour.
const SLOT_OFFSET_NANOS: i64 = 1;
const AWAY_MIN: Duration = Duration::from_secs(30 * 60);
/// The row of a finished task is stored until it is due, and each new owner checks the task again.
const AWAY_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The interval between two rechecks in a shard when a slot is due.
const RECHECK_SPACING: Duration = Duration::from_millis(2);
/// No timer row is trimmed until the rechecks have ended.
const RECHECK_SPREAD_MAX: Duration = Duration::from_secs(600);

/// Returns the slot for a task that was created at `created`. Older tasks move further.
pub fn slot_for(created: Timestamp, now: Timestamp) -> Timestamp {
    next_slot(now.plus(now.since(created).clamp(AWAY_MIN, AWAY_MAX)))
}

/// Returns the slots after `after` that may hold rows. They reach about twice as far as
/// [`slot_for`], because the previous owner's clock may have been ahead.
pub fn slots_after(after: Timestamp) -> impl Iterator<Item = Timestamp> {
    let last = after.plus(2 * AWAY_MAX);
    std::iter::successors(Some(next_slot(after)), |slot| Some(next_slot(*slot)))
        .take_while(move |slot| *slot <= last)
}

/// Whether a row with this time lies on a slot.
pub fn is_slot(at: Timestamp) -> bool {
    at.nanos().rem_euclid(SLOT_NANOS) == SLOT_OFFSET_NANOS
}

/// Returns how long after its row is due a task is rechecked, if `waiting` tasks wait in its shard.
/// Rechecking a whole slot at the same time would delay the tasks of active namespaces.
pub fn recheck_delay(id: TaskId, waiting: usize) -> Duration {
    let waiting = u32::try_from(waiting).unwrap_or(u32::MAX);
    let spread = (RECHECK_SPACING * waiting).min(RECHECK_SPREAD_MAX);
    // Fibonacci hashing spreads consecutive ids evenly.
    let hash = id.get().unsigned_abs().wrapping_mul(0x9e37_79b9_7f4a_7c15);
    spread.mul_f64(hash as f64 / u64::MAX as f64)
}

fn next_slot(after: Timestamp) -> Timestamp {
    let index = (after.nanos() - SLOT_OFFSET_NANOS).div_euclid(SLOT_NANOS);
    Timestamp::from_nanos((index + 1) * SLOT_NANOS + SLOT_OFFSET_NANOS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_new_owner_whose_clock_is_behind_reads_every_slot_in_use() {
        let now = Timestamp::ZERO.plus(1_000 * HOUR + HOUR / 3);
        for (age_hours, away_hours) in [(0, 0), (2, 2), (6, 6), (500, 6)] {
            let slot = slot_for(now.minus(age_hours * HOUR), now);
            assert!(is_slot(slot));
            assert_eq!(slot.since(now).as_secs() / 3_600, away_hours);
            assert!(slots_after(now.minus(5 * HOUR)).any(|read| read == slot));
        }
        assert_eq!(slots_after(now).count(), 12);
    }

    #[test]
    fn rechecks_are_spread_evenly_and_only_if_they_are_many() {
        let mut per_minute = [0; 10];
        for id in (0..30_000).step_by(3) {
            let delay = recheck_delay(TaskId::new(id), 1_000_000);
            per_minute[delay.as_secs() as usize / 60] += 1;
            assert!(recheck_delay(TaskId::new(id), 10) <= Duration::from_millis(20));
        }
        assert!(per_minute.iter().all(|n| (900..1_100).contains(n)));
    }
}
