//! Rows that are written together, and how the one at fault is found when that fails: it must stop no other.

/// A batch that fails this often, for whatever reason, is split: perhaps one of its rows is the reason.
const SPLIT_AFTER: u32 = 5;

/// A row that fails alone this often while others are written is taken for the reason itself.
const ALONE_MAX: u32 = 20;

/// This many of those failures must follow a successful write, so that a row is not blamed for an
/// outage that has just ended.
const AFTER_OTHERS_MIN: u32 = 10;

/// Rows that are written together.
#[derive(Debug)]
pub struct RowBatch<R> {
    /// The rows.
    pub rows: Vec<R>,
    attempts: u32,
    /// Rows that had been written when it failed first.
    written_before: u64,
    /// Failures since another row was first written.
    failures_after_others: u32,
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
            failures_after_others: 0,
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
        if self.rows.len() != 1 {
            if !is_refused && self.attempts < SPLIT_AFTER {
                return FailedBatch::Again(self);
            }
            let later = self.rows.split_off(self.rows.len() / 2);
            return FailedBatch::Split([Self::new(self.rows), Self::new(later)]);
        }
        self.failures_after_others += u32::from(written > self.written_before);
        let fails_alone =
            self.attempts >= ALONE_MAX && self.failures_after_others >= AFTER_OTHERS_MIN;
        if is_refused || fails_alone {
            return FailedBatch::AtFault(self);
        }
        FailedBatch::Again(self)
    }
}
