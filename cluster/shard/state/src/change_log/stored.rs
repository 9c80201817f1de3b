//! The durable form of a change log: marked outbox rows, and a record beside the queue positions.

use std::collections::BTreeSet;

use proto_ids::ClusterName;

use super::{entries::RunCount, lineage::LogPosition};

/// The mark in the outbox row of a commit that changed a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredChange {
    /// The change in the number of runs.
    pub count: RunCount,
    /// The run was deleted.
    pub is_deletion: bool,
    /// The shard was removing something that other clusters may keep.
    pub is_during_removal: bool,
}

/// The state from which the next owner continues the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredLog {
    /// The database's rollback epoch. The state is void in any other epoch.
    pub epoch: i64,
    /// Each owner's log id and last position, newest first. The first entry is that of the writer,
    /// whose later positions are in the outbox.
    pub owners: Vec<LogPosition>,
    /// The same for the instance ids under which the shard has lost no run. Empty during a removal.
    pub instances: Vec<LogPosition>,
    /// Positions from this one on may belong to a later owner.
    pub range_end: u64,
    /// The outbox has a row for every change after this position.
    pub complete_after: u64,
    /// The clusters for which the log is read.
    pub readers: BTreeSet<ClusterName>,
}

impl StoredLog {
    /// The writer's last position when it stored this state.
    pub(super) fn last(&self) -> u64 {
        self.owners.first().map_or(0, |end| end.position)
    }

    /// The position after which outbox rows must be kept, if any change lies beyond it.
    pub(crate) fn keeps_rows_after(&self) -> Option<u64> {
        (self.complete_after < self.last()).then_some(self.complete_after)
    }
}
