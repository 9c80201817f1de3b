//! The queues of a shard: transfer queue, timer queue, visibility queue, replication queue. Right after the
//! commit that stored them tasks go to workers in memory; rows are read only when a shard is taken over, when
//! timers come near, and for the tasks that were spilled. What is done is tracked per category, so that rows can be trimmed behind a contiguous
//! prefix.

pub(crate) mod attribute_backfill;
mod closed_workflows;
mod copy;
mod executor;
mod namespace_scan;
mod recover;
mod redispatch;
mod refill;
mod remove;
mod replication;
mod slot_upkeep;
mod spill;
pub(crate) mod timer;
mod transfer;
pub(crate) mod visibility;
pub(crate) mod visibility_row;
mod wait_list;
mod worker_checks;
pub(crate) mod workers;
mod young_runs;

pub use executor::{Executor, Executors};
pub use remove::Removal;
