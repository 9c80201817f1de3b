//! Finds the runs whose tasks are in a dead-letter queue.
//!
//! The scrub does not regenerate such tasks. They would fail again and add an entry on each pass.

use proto_ids::{RunKey, maps::HashSet};

use crate::{dlq::TaskDlq, error::ShardError, shard::Shard};

/// Temporal's number of the timer category.
pub(super) const TIMER: i32 = 2;
/// Temporal's number of the visibility category.
pub(super) const VISIBILITY: i32 = TaskDlq::VISIBILITY;

/// The most entries that are read.
const ENTRIES_MAX: usize = 10_000;

/// Returns the runs that have an entry in the dead-letter queue of `category`.
pub(super) async fn runs(shard: &Shard, category: i32) -> Result<HashSet<RunKey>, ShardError> {
    let deps = &shard.0.host.deps;
    let dlq = TaskDlq::new(deps.store.queue.clone(), deps.clusters.current_name());
    let entries = dlq.read(category, 0, ENTRIES_MAX).await?;
    Ok(entries.into_iter().map(|(_, entry)| entry.run).collect())
}
