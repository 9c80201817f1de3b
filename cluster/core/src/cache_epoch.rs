//! Tells whether a worker's cached copy of a run can be trusted.
//!
//! A history normally only grows, so whatever a worker has cached is a prefix of it. After a forced
//! failover, a database rollback, a branch switch or a repair, a worker may have cached events that
//! the history no longer has. Each of these changes the run's [`CacheEpoch`].

use proto_ids::{FailoverVersion, Timestamp};

/// The last point at which all histories of a namespace may have gone backwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewind {
    /// Runs that began under a lower failover version are affected.
    pub version: FailoverVersion,
    /// Runs that began earlier are affected. For rollbacks that raise no failover version.
    pub time: Timestamp,
}

/// Names a period in which a run's history only grew. Epochs have no order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CacheEpoch(u64);

impl CacheEpoch {
    /// The history has never gone backwards, so every cached copy is valid.
    pub const INITIAL: Self = Self(0);

    /// Reads the number in a record or message.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}
