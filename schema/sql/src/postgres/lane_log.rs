//! Decides when to trim a lane's rows in `lane_commit`.
//!
//! Each batch appends a row. Reusing a few rows, as the other stores do, would make a commit pass
//! all their old versions while a snapshot is open.

use std::{collections::BTreeMap, ops::RangeInclusive};

use parking_lot::Mutex;
use schema_store::execution::{CommitBatch, LANE_COMMITS_KEPT};

/// A trim waits for this many rows, so that most commits need no statement for it.
const TRIM_ROWS_MIN: i64 = 64;

/// The first sequence number that is not trimmed, for each lane of this process.
#[derive(Default)]
pub(super) struct LaneLog(Mutex<BTreeMap<String, i64>>);

impl LaneLog {
    /// Returns the sequence numbers that the batch should trim.
    pub(super) fn due_trim(&self, batch: &CommitBatch) -> Option<RangeInclusive<i64>> {
        let first = self.0.lock().get(&batch.lane).copied().unwrap_or(0);
        // If the lane never learns that this batch is stored, its next batch follows the same one.
        // That row must stay however old it is, or the lane would report a rollback.
        let last = batch.follows.unwrap_or(batch.seq) - LANE_COMMITS_KEPT;
        (first + TRIM_ROWS_MIN <= last).then_some(first..=last)
    }

    /// Records that a trim is stored.
    pub(super) fn record_trim(&self, lane: &str, trim: RangeInclusive<i64>) {
        self.0.lock().insert(lane.to_owned(), trim.end() + 1);
    }
}
