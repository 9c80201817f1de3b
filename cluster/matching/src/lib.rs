//! The matching service: brings tasks and polls together.
//!
//! A waiting poller gets a task without a database write. A task without a waiting poller goes to a durable
//! backlog in a shared, batched transaction. Whether a task still means anything is asked of history when a
//! poller has it in hand; delivery is at least once. Sticky queues have no durable part.
//!
//! [`matcher`] is pure; `queue` holds one queue's state under one lock and never waits inside it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod answers;
mod backlog;
mod catch_up;
mod engine;
mod eviction;
mod fairness;
pub mod matcher;
mod metrics;
mod open_polls;
mod pace;
mod partition;
mod polls;
mod queue;
mod quota;
mod service;
mod slot_count;
mod slots;
mod task;
mod turns;
mod workers;

use cluster_runtime::AnyKey;
pub use engine::MatchingDeps;
pub use service::MatchingService;

/// The settings of this service that may change while it runs.
pub fn settings() -> impl Iterator<Item = &'static dyn AnyKey> {
    let fairness: &'static dyn AnyKey = &turns::ENABLED;
    let others = queue::SETTINGS
        .iter()
        .chain(workers::SETTINGS)
        .chain(partition::SETTINGS)
        .chain(polls::SETTINGS)
        .chain(quota::SETTINGS);
    others.copied().chain([fairness])
}
