//! The entry that a commit adds to a shard's change log.

use cluster_shard_state::RunChange;
use proto_ids::TaskId;

/// A run's entry in the change log.
pub(crate) struct CommittedChange {
    pub(crate) position: TaskId,
    pub(crate) change: RunChange,
    /// Whether an outbox row that ends at `position` has its mark.
    pub(crate) is_marked: bool,
}
