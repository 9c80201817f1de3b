//! The positions of a shard's queues in the outbox.

use std::collections::{BTreeMap, BTreeSet};

use cluster_core::task::Category;
use proto_ids::TaskId;

use crate::{change_log::StoredLog, replication::Reader};

/// Per category the highest id up to which everything is done, how each replication reader stands, and the
/// highest replication task that may have been trimmed. Timer rows have no position: the rows that are left are
/// the ones that are not done, and a fire time of one host's clock says nothing about the rows of another's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AckLevels {
    /// Of the transfer queue.
    pub transfer: TaskId,
    /// Of the timers that have no row of their own.
    pub timer: TaskId,
    /// Of the visibility queue.
    pub visibility: TaskId,
    /// Of the replication queue: every cluster with a copy has what is below.
    pub replication: TaskId,
    /// Readers of the replication queue by name.
    pub readers: BTreeMap<String, Reader>,
    /// The highest replication task that may have been trimmed.
    pub dropped: TaskId,
    /// The change log, which reads the outbox too.
    pub change_log: Option<StoredLog>,
}

/// The tasks of one category in the outbox that are not done.
#[derive(Default)]
pub(crate) struct AckTracker(pub(crate) BTreeSet<TaskId>);

impl AckLevels {
    /// Outbox rows up to here are not needed any more.
    pub fn trim(&self) -> TaskId {
        let kept = self
            .change_log
            .as_ref()
            .and_then(StoredLog::keeps_rows_after);
        let kept = kept.map_or(i64::MAX, u64::cast_signed);
        self.done().min(TaskId::new(kept))
    }

    /// Every task in the outbox up to here is done.
    pub fn done(&self) -> TaskId {
        self.transfer
            .min(self.timer)
            .min(self.visibility)
            .min(self.replication)
    }

    /// The level of a category.
    pub fn of(&self, category: Category) -> TaskId {
        match category {
            Category::Transfer => self.transfer,
            Category::Timer => self.timer,
            Category::Visibility => self.visibility,
            Category::Replication => self.replication,
        }
    }
}

impl AckTracker {
    /// The acknowledgement level: everything up to here is done. What is registered beyond `committed` may never come.
    pub(crate) fn level(&self, committed: TaskId) -> TaskId {
        let first = self.0.first();
        first.map_or(committed, |id| committed.min(TaskId::new(id.get() - 1)))
    }
}
