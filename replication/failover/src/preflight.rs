//! Checks whether a namespace can move to another cluster.
//!
//! Each cluster reports [`facts`] about itself. The addressed cluster collects them as
//! [`evidence`] ([`gather`], [`loss`]), and the [`checks`] are pure functions of that evidence.
//! So is the [`verdict`] that follows from their results.

pub(crate) mod checks;
mod concurrency;
pub(crate) mod durability;
mod event_fields;
pub(crate) mod evidence;
pub(crate) mod facts;
pub(crate) mod finding;
pub(crate) mod gather;
pub(crate) mod loss;
pub(crate) mod names;
pub(crate) mod polled_queues;
pub(crate) mod stock_failover;
pub(crate) mod switchover;
pub(crate) mod verdict;
pub(crate) mod worker_versions;
