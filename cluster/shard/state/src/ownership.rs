//! Ownership of a shard as the store knows it, and the task ids that follow from it: the ids of a range
//! begin at `range << 20`, so they rise across owners without being stored. So do the numbers of decisions,
//! which order what is written before it has task ids.

use proto_ids::{RangeId, TaskId};

/// Task ids one range holds, as a power of two.
const RANGE_BITS: u32 = 20;

/// Decisions one range can number, as a power of two; a range runs out of task ids long before.
const CLOCK_BITS: u32 = 32;

/// Numbers one decision uses: its own, and that of a run that continues the one it decides on.
const CLOCK_STEP: i64 = 2;

/// How an owner stands to its shard. It only ever goes down this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Transactions are taken.
    Owned,
    /// No new transactions: it is being handed over in good order.
    Closing,
    /// It is gone, and what is in memory of it is worthless.
    Lost,
}

/// The range a shard holds, the numbers given out of it, and whether it is still to be used.
#[derive(Debug)]
pub struct Ownership {
    stage: Stage,
    range: RangeId,
    next: i64,
    clock: i64,
}

/// The range's ids are used up: a new range has to be taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exhausted;

/// Another process had the shard between two ranges of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken;

impl Ownership {
    /// Ownership of a shard that was just acquired.
    pub fn new(range: RangeId) -> Self {
        Self {
            stage: Stage::Owned,
            range,
            next: first(range),
            clock: 0,
        }
    }

    /// How the owner stands to the shard.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// The range its writes name.
    pub fn range(&self) -> RangeId {
        self.range
    }

    /// Takes `n` ids in a row; the first is returned.
    pub fn take(&mut self, n: usize) -> Result<TaskId, Exhausted> {
        let n = i64::try_from(n).unwrap_or(i64::MAX);
        if n > first(self.range.next()) - self.next {
            return Err(Exhausted);
        }
        let id = self.next;
        self.next += n;
        Ok(TaskId::new(id))
    }

    /// The id the next task will get, or a lower bound of it.
    pub fn next(&self) -> TaskId {
        TaskId::new(self.next)
    }

    /// Takes the number of the next decision: higher than those of all decisions before, also by other owners.
    pub fn tick(&mut self) -> i64 {
        self.clock = (self.clock + CLOCK_STEP).max(self.range.get() << CLOCK_BITS);
        self.clock
    }

    /// Goes on with the range that the store gave when the shard was acquired anew; ids rise. A range that does
    /// not follow the one before was preceded by another owner's.
    pub fn renew(&mut self, range: RangeId) -> Result<(), Taken> {
        if range != self.range.next() {
            return Err(Taken);
        }
        self.range = range;
        self.next = self.next.max(first(range));
        Ok(())
    }

    /// Ends new transactions.
    pub fn close(&mut self) {
        self.stage = self.stage.max(Stage::Closing);
    }

    /// Gives the shard up; returns how it stood before.
    pub fn lose(&mut self) -> Stage {
        std::mem::replace(&mut self.stage, Stage::Lost)
    }
}

fn first(range: RangeId) -> i64 {
    range.get() << RANGE_BITS
}

/// The first task id after the range that contains `id`.
pub(crate) fn range_end(id: u64) -> u64 {
    ((id >> RANGE_BITS) + 1) << RANGE_BITS
}
