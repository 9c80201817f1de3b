//! The time up to which a standby has every write of a namespace.
//!
//! Each second, the standby requests a sample from the active cluster: the end of each shard's
//! replication queue and of the queue of namespace changes, and for each namespace a time before which every acknowledged write has a task
//! in those queues. Once the standby has acknowledged all those tasks, it stores that time.
//! A shard that is missing from a sample is filled in from a later one.
//!
//! The times on the replication stream cannot serve as a watermark. A signal that arrives during a
//! workflow task is acknowledged immediately, but enters the history only when that task ends. It
//! counts as unreplicated until then, although the standby normally has a copy of the buffer.

mod metrics;
mod pending;
mod poller;
pub(crate) mod source;
mod store;
mod tracker;

pub use poller::WatermarkPoller;
pub use store::WatermarkStore;
pub(crate) use store::{rules_out_rollback, window};
