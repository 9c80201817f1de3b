//! Decides whether a worker's cached copy of a run can be trusted.
//!
//! A history normally only grows, so whatever a worker has cached is a prefix of it. After a forced
//! failover, a database rollback, a branch switch or a repair, a worker may have cached events that
//! the history no longer has. Each of these changes the run's [`CacheEpoch`].

use proto_ids::{FailoverVersion, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use crate::MutableState;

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

impl MutableState {
    /// Returns the run's epoch. A copy that a worker cached in another epoch may be stale.
    pub fn cache_epoch(&self, rewind: Rewind) -> CacheEpoch {
        let first = self.versions.current().items.first();
        let is_older_version = first.is_some_and(|item| item.version < rewind.version);
        // Time skipping only moves a run's clock forwards, so this errs towards eviction.
        let is_older =
            !rewind.time.is_zero() && self.wall_time(self.start.start_time) < rewind.time;
        let causes = [
            i64::from(is_older_version) * rewind.version.get(),
            i64::from(is_older) * rewind.time.nanos(),
            // Workers may have run a losing branch, also one that was never current here.
            self.versions.histories.len().saturating_sub(1) as i64,
            self.execution_info.repair_time.nanos(),
        ];
        if causes == [0; 4] {
            return CacheEpoch::INITIAL;
        }
        CacheEpoch(xxh3_64(causes.map(i64::to_le_bytes).as_flattened()).max(1))
    }
}
