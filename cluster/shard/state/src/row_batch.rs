//! Rows that are written together, and how a failed write is retried. One bad row must stop no
//! other, and an outage must neither blame a row nor multiply the requests.

/// A batch that fails this often, for whatever reason, is split: perhaps one of its rows is the reason.
const SPLIT_AFTER: u32 = 5;

/// Rows that are written together.
#[derive(Debug)]
pub struct RowBatch<R> {
    /// The rows.
    pub rows: Vec<R>,
    attempts: u32,
    /// Rows that had been written when it failed first.
    written_before: u64,
}

/// The next step after a batch that could not be written.
#[derive(Debug)]
pub enum FailedBatch<R> {
    /// Write its halves, as if they had never been tried.
    Split([RowBatch<R>; 2]),
    /// Set its only row aside.
    AtFault(RowBatch<R>),
    /// Write it again after a pause.
    Again(RowBatch<R>),
}

impl<R> RowBatch<R> {
    /// Rows that were not tried yet.
    pub fn new(rows: Vec<R>) -> Self {
        Self {
            rows,
            attempts: 0,
            written_before: 0,
        }
    }

    /// How often it could not be written.
    pub fn attempts(&self) -> u32 {
        self.attempts
    }

    /// Judges a failure. `is_refused` says that the store refuses something in it, rather than being unable to write
    /// now; `written` counts all rows that were written so far.
    pub fn failed(mut self, is_refused: bool, written: u64) -> FailedBatch<R> {
        self.attempts += 1;
        if self.attempts == 1 {
            self.written_before = written;
        }
        match self.rows.len() {
            1 if is_refused => FailedBatch::AtFault(self),
            count @ 2.. if is_refused || SPLIT_AFTER <= self.attempts => {
                let later = self.rows.split_off(count / 2);
                FailedBatch::Split([Self::new(self.rows), Self::new(later)])
            }
            _ => FailedBatch::Again(self),
        }
    }

    /// Moves the rows of `other` into this batch, if both have failed and no row was written since.
    /// The store is then at fault. Returns false if that is not so, or if `rows_max` would be exceeded.
    pub fn merge(&mut self, other: &mut Self, written: u64, rows_max: usize) -> bool {
        let is_in_outage = |batch: &Self| batch.attempts > 0 && batch.written_before == written;
        let can_merge = is_in_outage(self)
            && is_in_outage(other)
            && self.rows.len() + other.rows.len() <= rows_max;
        if can_merge {
            self.rows.append(&mut other.rows);
        }
        can_merge
    }
}
