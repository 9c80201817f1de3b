//! Moves a namespace to another cluster.
//!
//! - [`Failovers`] is the gRPC service for preflight checks, readiness, and for stored operations: switchovers
//!   and forced failovers. It also serves the ledger of the writes that those left behind, and
//!   runs plans, which move many namespaces.
//! - [`Switchovers`] is the protocol that the active cluster runs. It pauses writes, waits until the
//!   target has every run, and makes the target active.
//! - [`Extension`] is the gRPC service for replication status, comparisons and that protocol.
//! - A job advances synchronous namespaces to their guarantee, which preflight reports.
//! - Another job fails such namespaces over automatically, with a witness.
//! - [`watermark`] stores how far a standby is, for the time when the active cluster is down.
//! - [`webhook`] announces failovers.
//!
//! The crate reaches shards only through [`cluster_rpc::ReplicationClient`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod automatic;
mod context;
mod durability;
mod error;
mod extension;
mod ledger;
mod operation;
mod peer;
mod peer_serving;
mod plan;
mod preflight;
mod readiness;
mod records;
mod retention;
mod service;
mod serving;
mod settings;
mod switchover;
pub mod watermark;
pub mod webhook;

pub use context::{ArchivalFailures, FailoverDeps, TargetCheck};
pub use extension::{Extension, ExtensionDeps};
pub use ledger::coverage::CoverageStore;
pub use operation::log::OperationLog;
pub use plan::store::PlanStore;
pub use preflight::{
    finding::Finding, polled_queues::PolledQueues, worker_versions::worker_versions_check,
};
pub use service::Failovers;
pub use settings::SETTINGS;
pub use switchover::Switchovers;
