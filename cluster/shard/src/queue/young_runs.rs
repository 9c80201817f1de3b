//! Holds back the visibility rows of runs that have just started. A short run closes meanwhile, and
//! then needs one write instead of two. Its tasks stay pending, so a crash loses nothing.

use std::time::Duration;

use proto_ids::{RunKey, maps::HashMap};
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus;
use schema_store::visibility::VisibilityRecord;
use tokio::time::Instant;

use crate::{dispatcher::WantedRow, host::Host, limits::VISIBILITY_DELAY, shard::Shard};

/// Bounds the rows in memory, and the waits for visibility to catch up.
const DELAY_MAX: Duration = Duration::from_secs(2);

type Wanted = (RunKey, WantedRow<Shard>);

/// The held rows of one visibility writer.
#[derive(Default)]
pub(super) struct YoungRuns(HashMap<RunKey, WantedRow<Shard>>);

/// Returns whether the row should wait for its run to close. The end of that wait is fixed once, so
/// a wall clock that is set back cannot prolong it.
pub(super) fn must_wait(
    host: &Host,
    row: &VisibilityRecord,
    wanted: &mut WantedRow<Shard>,
) -> bool {
    let now = host.now();
    // A start in the future comes from another clock, or from skipped time.
    if row.status != WorkflowExecutionStatus::Running as i32 || now < row.start_time {
        return false;
    }
    let until = wanted.held_until.get_or_insert_with(|| {
        let delay = host.deps.settings.get(&VISIBILITY_DELAY).min(DELAY_MAX);
        Instant::now() + delay.saturating_sub(now.since(row.start_time))
    });
    Instant::now() < *until
}

impl YoungRuns {
    /// Holds a row that [`Self::release`] has seen, so that its run has no other row here.
    pub(super) fn hold(&mut self, key: RunKey, wanted: WantedRow<Shard>) {
        let other = self.0.insert(key, wanted);
        debug_assert!(other.is_none(), "a run has two held visibility rows");
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.0.values().filter_map(|held| held.held_until).min()
    }

    /// Adds the held tasks of the runs in `batch` to it, and then up to `most` rows that are due.
    pub(super) fn release(&mut self, batch: &mut Vec<Wanted>, most: usize) {
        for (key, wanted) in batch.iter_mut() {
            if let Some(mut held) = self.0.remove(key) {
                wanted.tasks.append(&mut held.tasks);
                wanted.held_until = held.held_until;
            }
        }
        let now = Some(Instant::now());
        batch.extend(
            self.0
                .extract_if(|_, held| held.held_until <= now)
                .take(most),
        );
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Wanted> {
        self.0.drain()
    }
}
