//! Moves a namespace to another cluster without data loss.
//!
//! A switchover ([`Switchovers`]) forecasts the write pause, pauses writes, waits until the target
//! has every run, and makes the target active. [`Extension`] is the gRPC service on frontends
//! through which operators and other clusters request switchovers, comparisons and replication
//! status.
//!
//! The crate reaches shards only through [`cluster_rpc::ReplicationClient`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod extension;
mod switchover;

pub use extension::{Extension, ExtensionDeps};
pub use switchover::Switchovers;
