//! The hourly slots among the timer rows, in which release 0.4.0 stored parked tasks.
//!
//! A new shard owner reads them, because a failover can make these tasks due hours before their rows.

use std::time::Duration;

use proto_ids::Timestamp;

const SLOT_NANOS: i64 = 3_600_000_000_000;
/// Keeps slots apart from the many timers that are due on the hour.
const SLOT_OFFSET_NANOS: i64 = 1;
/// Twice as far as rows were moved, because the previous owner's clock may have been ahead.
const REACH: Duration = Duration::from_secs(12 * 3_600);

/// Returns the slots after `after` that may hold rows.
pub fn slots_after(after: Timestamp) -> impl Iterator<Item = Timestamp> {
    let last = after.plus(REACH);
    std::iter::successors(Some(next_slot(after)), |slot| Some(next_slot(*slot)))
        .take_while(move |slot| *slot <= last)
}

fn next_slot(after: Timestamp) -> Timestamp {
    let index = (after.nanos() - SLOT_OFFSET_NANOS).div_euclid(SLOT_NANOS);
    Timestamp::from_nanos((index + 1) * SLOT_NANOS + SLOT_OFFSET_NANOS)
}
