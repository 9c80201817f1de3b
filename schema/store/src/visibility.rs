//! Visibility: rows for list and count, written by a lane of their own, eventually consistent. A store of its own: it
//! shares no transaction with the runs, may be another product than theirs, and can be filled again from them.

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId, Timestamp, WorkflowId};
use proto_messages::attributes::TypedSearchAttributes;

use crate::error::StoreError;

pub mod query;
pub mod text;

mod position;

pub use position::Position;

/// A run's row.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VisibilityRecord {
    /// The namespace.
    pub namespace_id: NamespaceId,
    /// The workflow id.
    pub workflow_id: WorkflowId,
    /// The run; the row's key with the namespace.
    pub run_id: RunId,
    /// Rises with each write of the run; an older one changes nothing.
    pub version: i64,
    /// The type.
    pub workflow_type: String,
    /// The queue.
    pub task_queue: String,
    /// The public enum's number.
    pub status: i32,
    /// Start time.
    pub start_time: Timestamp,
    /// Execution time.
    pub execution_time: Timestamp,
    /// Close time; zero while open.
    pub close_time: Timestamp,
    /// Events; 0 while open.
    pub history_length: i64,
    /// History bytes; 0 while open.
    pub history_size: i64,
    /// Transitions; 0 while open.
    pub state_transition_count: i64,
    /// Parent's workflow id; empty for none.
    pub parent_workflow_id: String,
    /// Parent's run; empty for none.
    pub parent_run_id: String,
    /// Root's workflow id.
    pub root_workflow_id: String,
    /// Root's run.
    pub root_run_id: String,
    /// Encoded `temporal.api.common.v1.Memo`; empty for none.
    pub memo: Bytes,
    /// Those that stand in no field above.
    pub search_attributes: TypedSearchAttributes,
}

/// A write. Writes come at least once and in any order; the highest version is what counts.
#[derive(Clone, Debug)]
pub enum VisibilityWrite {
    /// Insert or replace.
    Put(Box<VisibilityRecord>),
    /// Remove. Wins over a row of the same version.
    Delete {
        /// The namespace.
        namespace_id: NamespaceId,
        /// The run.
        run_id: RunId,
        /// Its version; an older row that arrives later stays away, for [`DELETE_KEPT`] at least.
        version: i64,
    },
    /// Like `Delete`, but the store need not keep a tombstone, because every earlier `Put` of the
    /// run has succeeded. A store that can apply a write again after its success must keep one.
    /// An existing tombstone stays.
    Purge {
        /// The namespace.
        namespace_id: NamespaceId,
        /// The run.
        run_id: RunId,
        /// A row with a higher version stays.
        version: i64,
    },
}

/// How long a store remembers the version of a removal.
pub const DELETE_KEPT: Duration = Duration::from_secs(86_400);

/// A page of a list. Order: open runs first, then by close time, newest first; ties by start time, run id.
#[derive(Clone, Debug, Default)]
pub struct VisibilityPage {
    /// The rows.
    pub records: Vec<VisibilityRecord>,
    /// Where the next page begins; `None` at the end. Opaque.
    pub next: Option<Bytes>,
}

/// Counts, by group when the query groups.
#[derive(Clone, Debug, Default)]
pub struct VisibilityCount {
    /// All.
    pub total: i64,
    /// By value, when the query groups: the numbers of statuses, or the names of divisions.
    pub groups: BTreeMap<query::Value, i64>,
}

/// Visibility rows.
#[async_trait]
pub trait VisibilityStore: Send + Sync + 'static {
    /// Writes each row for itself; each run at most once. After an error some may be written: all are written again.
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError>;

    /// A page. `Invalid` for a query that groups, and for a page token that is none.
    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &query::Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError>;

    /// Counts.
    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &query::Query,
    ) -> Result<VisibilityCount, StoreError>;

    /// One row.
    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError>;

    /// Whether every run of the shard has its row, or a task that will write it. An empty store says no, and is filled
    /// from the runs.
    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError>;

    /// Notes that [`Self::visibility_is_complete`].
    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError>;

    /// Makes every finished write visible to lists and counts, in a store that delays that.
    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Deletes all rows, tombstones and marks of completeness. No server may be using the store.
    async fn visibility_clear(&self) -> Result<(), StoreError> {
        let text = "this visibility store cannot be cleared";
        Err(StoreError::Invalid(text.to_owned()))
    }

    /// Records durably that the main database may have lost runs whose rows are stored. The owner of
    /// the first shard calls it.
    async fn visibility_note_lost_runs(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Returns when the shard has to be filled from its runs. The shard's owner then writes every
    /// row and calls [`Self::visibility_set_complete`].
    async fn visibility_await_refill(&self, shard: ShardId) -> Result<(), StoreError> {
        match self.visibility_is_complete(shard).await? {
            true => std::future::pending().await,
            false => Ok(()),
        }
    }
}
