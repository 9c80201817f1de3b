//! What a store of runs can do beyond the contract that all of them keep. The rest of the server reads it in one place
//! only: a commit lane never puts more into a batch than one transaction of the store can span.
//!
//! # Who relies on which scope
//!
//! | write | must be whole within | beyond that |
//! | --- | --- | --- |
//! | commit batch | a shard: runs, items, current pointers, outbox, timers, spill queues, queue positions, the lane's number | lanes group shards as [`Atomicity`] allows |
//! | its history | one node | written before the rest, at the latest with it; what no stored state names is never read |
//! | namespace, counter and replication message | the directory of namespaces | - |
//! | append to task queues | one task queue | each queue may end differently; an append may be repeated |
//! | visibility rows | one row | each row may end differently; versions make repeating harmless |
//! | cluster, member, message of a durable queue | one row | - |
//! | line of the audit log | one row, if its number follows the newest | - |

use crate::{error::CommitError, execution::CommitBatch};

/// Every store accepts a history node or an item of this size. MariaDB's default packet holds 16 MiB
/// of hexadecimal text.
pub const ROW_BYTES_MAX: usize = 7 << 20;

/// Every store accepts a commit with this much state, beside any amount of history. Cassandra's
/// mutations hold 16 MiB.
pub const STATE_BYTES_MAX: usize = 14 << 20;

/// What an [`ExecutionStore`](crate::execution::ExecutionStore) declares about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// What one commit batch can span.
    pub atomicity: Atomicity,
    /// Whether what is trimmed is gone with the commit that trims it. Elsewhere it may be read for a while.
    pub range_delete: bool,
}

/// What one transaction can span; a wider scope includes the narrower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Atomicity {
    /// The rows of one shard without its history, which is kept under keys of its own. A batch writes it first, each
    /// node under the number of its write (range, then the batch's number), so that one of an old owner, or of a
    /// batch that failed, never replaces a newer one. It may stay behind where the batch fails.
    Partition,
    /// The rows of one shard. A batch with two fences is refused.
    Shard,
    /// The whole database: a batch holds writes of all shards of the process.
    Database,
}

impl Capabilities {
    /// Those of an SQL database.
    pub const SQL: Self = Self {
        atomicity: Atomicity::Database,
        range_delete: true,
    };

    /// The least that the server works with.
    pub const WEAKEST: Self = Self {
        atomicity: Atomicity::Partition,
        range_delete: false,
    };

    /// Refuses a batch that spans more than a transaction can.
    pub fn check(&self, batch: &CommitBatch) -> Result<(), CommitError> {
        if self.atomicity < Atomicity::Database && batch.fences.len() > 1 {
            let shards = batch.fences.len();
            return Err(CommitError::Refused(format!(
                "the batch spans {shards} shards, but the store commits only one shard at a time"
            )));
        }
        Ok(())
    }
}
