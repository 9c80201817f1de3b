//! Derives a run's cache epoch from its state.

use xxhash_rust::xxh3::xxh3_64;

use crate::{CacheEpoch, MutableState, Rewind};

impl MutableState {
    /// Returns the run's epoch. A copy that a worker cached in another epoch may be stale.
    pub fn cache_epoch(&self, rewind: Rewind) -> CacheEpoch {
        let first = self.versions.current().items.first();
        let is_older_version = first.is_some_and(|item| item.version < rewind.version);
        let is_older = !rewind.time.is_zero() && self.wall_start_time() < rewind.time;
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
        CacheEpoch::new(xxh3_64(causes.map(i64::to_le_bytes).as_flattened()).max(1))
    }
}
