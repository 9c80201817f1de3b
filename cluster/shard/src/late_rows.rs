//! Decides whether the removal of a visibility row needs a tombstone.
//!
//! One writer writes all rows of a shard, one call after another, and builds a row only while its
//! run exists. So a row can arrive after its removal only from a former owner, or from a call that
//! did not succeed. A tombstone rejects such a row for [`DELETE_KEPT`], and this bound on a write's
//! delay applies here too.

use parking_lot::Mutex;
use proto_ids::RangeId;
use schema_store::visibility::DELETE_KEPT;
use tokio::time::Instant;

/// When a write of the shard's rows was last left in flight.
pub(crate) struct LateRows(Mutex<Option<Instant>>);

impl LateRows {
    /// For a shard that was just acquired with `range`.
    pub(crate) fn new(range: RangeId) -> Self {
        let had_owner = RangeId::new(1) < range;
        Self(Mutex::new(had_owner.then(Instant::now)))
    }

    /// Records a write that failed or was cancelled, and that the store may still apply.
    pub(crate) fn record_abandoned_write(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(crate) fn may_arrive(&self) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() < DELETE_KEPT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn late_rows_are_expected_for_as_long_as_a_tombstone_lasts() {
        let rows = LateRows::new(RangeId::new(2));
        for _ in 0..2 {
            tokio::time::sleep(DELETE_KEPT / 2).await;
            assert!(rows.may_arrive());
            tokio::time::sleep(DELETE_KEPT / 2).await;
            assert!(!rows.may_arrive());
            rows.record_abandoned_write();
        }
    }
}
