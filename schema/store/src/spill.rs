//! Spill queues: the due tasks that a shard's owner does not keep in memory.
//!
//! A queue is a log of pages. They are written and trimmed in commit batches, so a former owner or a
//! database that went back in time cannot trim a page whose tasks have had no effect.

use bytes::Bytes;
use proto_ids::ShardId;

/// The changes of spill queues in one commit batch. Pages are written before trims are applied.
#[derive(Clone, Debug, Default)]
pub struct SpillWrites {
    /// At most one for each key. A page that exists is replaced.
    pub pages: Vec<(SpillPosition, Bytes)>,
    /// The pages of each queue up to and including this position are deleted.
    pub trims: Vec<SpillPosition>,
}

/// A position in a spill queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpillPosition {
    /// The shard.
    pub shard: ShardId,
    /// The queue's name, of at most 160 bytes.
    pub queue: String,
    /// The position.
    pub position: i64,
}

/// A queue that has pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpillExtent {
    /// Its name.
    pub queue: String,
    /// The position of its first page.
    pub first: i64,
    /// The position of its last page.
    pub last: i64,
}

impl SpillWrites {
    /// Whether there is no change.
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.trims.is_empty()
    }

    /// The shard of each change.
    pub(crate) fn shards(&self) -> impl Iterator<Item = ShardId> {
        let pages = self.pages.iter().map(|(key, _)| key);
        pages.chain(&self.trims).map(|key| key.shard)
    }
}
