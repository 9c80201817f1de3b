//! Services of a frontend for replication beside the shard-bound calls: the dead letters, and the extension
//! service that Temporal's own protocol has no words for.

mod dlq;
mod extension;
mod task_dlq;

pub use dlq::{DlqService, DlqServiceDeps};
pub use extension::{Extension, ExtensionDeps};
