//! What every part of replication needs to work with another cluster. Nothing here touches a shard.
//!
//! - [`remotes`]: clients of other clusters.
//! - [`tally`]: detects a cluster that runs on a stale database.
//! - [`last_task`]: shows a sender that its database lost a task that it had sent.
//! - [`releases`]: tracks which release each cluster runs.
//! - [`contact`]: stores when each cluster last responded.
//! - [`wire`]: converts and validates the messages of Temporal's replication protocol.
//! - [`route`]: identifies streams and maps shards between clusters.
//! - [`digest`]: digests of histories, for comparing two clusters.
//! - [`comparison`]: compares runs with another cluster's copies.
//! - [`dlq`]: the dead-letter queues of replication tasks.
//! - [`dropped_fields`]: reports the fields of received events that this release does not know.
//! - [`replaced`]: the copies of runs that repairs replaced.
//! - [`ledger`]: what became of the writes that forced failovers left behind.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod comparison;
pub mod contact;
pub mod digest;
pub mod dlq;
pub mod dropped_fields;
pub mod last_task;
pub mod ledger;
pub mod releases;
pub mod remotes;
pub mod replaced;
pub mod route;
pub mod tally;
pub mod wire;
pub mod write_sample;

/// The live settings of this crate.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] =
    &[&remotes::SEPARATE_FLAG, &remotes::PING_INTERVAL];
