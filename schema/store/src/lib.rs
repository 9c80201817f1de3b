//! The store: traits by transaction, the records they carry, fences and errors; and a complete
//! memory store. Every backend passes `schema-conformance`. Records and blobs only: what a blob means
//! is known by the crates that write it.
//!
//! # Fencing
//!
//! Every write to a shard's data names the shard's range id. The store compares it, inside the same
//! transaction and under a lock that conflicts with [`shard::ShardStore::shard_acquire`], with the range id
//! it holds; a mismatch aborts the whole transaction. An owner that lost its shard can therefore never
//! write again, however late its statement arrives.
//!
//! # Rollback
//!
//! A database can go back in time, for example when an asynchronous replica is promoted. A backend
//! reports that in two ways: a commit fails if the batch that it
//! [`follows`](execution::CommitBatch::follows) is missing, and
//! [`cluster_timeline`](cluster::ClusterStore::cluster_timeline) changes with every promotion.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod audit;
pub mod capability;
pub mod cluster;
pub mod error;
pub mod execution;
pub mod history;
pub mod memory;
pub mod namespace;
pub mod observed;
pub mod queue;
pub mod record;
pub mod shard;
pub mod spill;
pub mod task_queue;
pub mod visibility;

use std::sync::Arc;

pub use capability::{Atomicity, Capabilities};
pub use error::{CommitError, StoreError};

/// A handle per trait. Runs, history and shards share transactions, and so do namespaces and durable queues. Visibility and
/// task queues share none with anything: each may be another database.
#[derive(Clone)]
pub struct Store {
    /// Runs, current pointers, history appends, outbox and timers: the commit lane's transaction.
    pub execution: Arc<dyn execution::ExecutionStore>,
    /// Reading and deleting history branches.
    pub history: Arc<dyn history::HistoryStore>,
    /// Shard ownership.
    pub shard: Arc<dyn shard::ShardStore>,
    /// Matching's backlog.
    pub task_queue: Arc<dyn task_queue::TaskQueueStore>,
    /// Namespaces.
    pub namespace: Arc<dyn namespace::NamespaceStore>,
    /// Cluster directory and gossip contacts.
    pub cluster: Arc<dyn cluster::ClusterStore>,
    /// Durable queues: namespace replication, dead letters.
    pub queue: Arc<dyn queue::QueueStore>,
    /// Keyed records.
    pub record: Arc<dyn record::RecordStore>,
    /// The audit log.
    pub audit: Arc<dyn audit::AuditStore>,
    /// Visibility.
    pub visibility: Arc<dyn visibility::VisibilityStore>,
}
