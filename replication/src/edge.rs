//! Services of a frontend for replication beside the shard-bound calls: the dead letters.

mod dlq;
mod task_dlq;

pub use dlq::{DlqService, DlqServiceDeps};
