//! The commit in flight: how long it has taken, and whether the store has failed it.

use std::{sync::atomic::Ordering, time::Duration};

use super::{Overload, nanos};

/// A single commit that takes longer means that the store is down, not that the load is high.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// How long after such a commit rejections are attributed to the work that piled up behind it.
const RECOVERY: Duration = Duration::from_secs(10);

impl Overload {
    /// A commit begins. `waited` is how long the first write in it had waited beyond the commit before.
    pub fn commit_begins(&self, waited: Duration) {
        let now = nanos(self.0.epoch.elapsed()).max(1);
        // Of several lanes the oldest counts.
        let _ = self
            .0
            .commit_since
            .compare_exchange(0, now, Ordering::Relaxed, Ordering::Relaxed);
        let waited = nanos(waited);
        self.0.commit_wait.fetch_min(waited, Ordering::Relaxed);
    }

    /// It has ended.
    pub fn commit_ended(&self) {
        if self.commit_age() > nanos(STALLED_AFTER) {
            let until = nanos(self.0.epoch.elapsed() + RECOVERY);
            self.0.recovering_until.store(until, Ordering::Relaxed);
        }
        self.0.commit_since.store(0, Ordering::Relaxed);
        self.0.commit_has_failed.store(false, Ordering::Relaxed);
    }

    /// Records that the store failed the commit in flight, which will be retried.
    pub fn commit_failed(&self) {
        self.0.commit_has_failed.store(true, Ordering::Relaxed);
    }

    /// Returns the age of the commit in flight if the store has failed it.
    pub fn store_outage(&self) -> Option<Duration> {
        let has_failed = self.0.commit_has_failed.load(Ordering::Relaxed);
        has_failed.then(|| Duration::from_nanos(self.commit_age()))
    }

    /// Whether the commit in flight has failed or stalled, or one stalled a moment ago.
    pub(super) fn is_store_at_fault(&self) -> bool {
        self.store_outage().is_some()
            || self.commit_age() > nanos(STALLED_AFTER)
            || nanos(self.0.epoch.elapsed()) < self.0.recovering_until.load(Ordering::Relaxed)
    }

    /// The age of the commit under way, in nanoseconds.
    pub(super) fn commit_age(&self) -> u64 {
        match self.0.commit_since.load(Ordering::Relaxed) {
            0 => 0,
            since => nanos(self.0.epoch.elapsed()).saturating_sub(since),
        }
    }
}
