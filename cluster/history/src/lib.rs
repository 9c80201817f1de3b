//! The history service: requests and queue tasks about workflow runs, over the shard kernel.
//!
//! A request looks up its shard, lets the pure core decide under the run's lock, and answers from memory
//! once the commit has happened. Queue executors carry out the tasks of commits: tasks to matching, children,
//! signals and cancels between runs, timers, ends. No workflow rule is here, and nothing is known of other
//! clusters: replication is another driver over the same kernel.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod admin;
mod api;
mod attempts;
mod change;
mod completion_pages;
mod deliveries;
mod engine;
mod error;
mod events;
mod expected_updates;
mod message_waiters;
mod metrics;
mod once;
mod poll;
mod query_registry;
mod queue;
mod repeats;
mod service;
mod settings;
mod token;

pub use admin::HostAdmin;
pub use engine::HistoryDeps;
pub use queue::{
    Archiver, Batches, ExecutorDeps, Outbound, OutboundDeps, ScheduledStarts, executors,
};
pub use service::HistoryService;
pub use settings::SETTINGS;
