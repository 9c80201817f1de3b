//! Moves a namespace to another cluster.
//!
//! - [`Failovers`] is the gRPC service for preflight checks, readiness, and for stored operations: switchovers
//!   and forced failovers. It also serves the ledger of the writes that those left behind, and
//!   runs plans, which move many namespaces.
//! - The module `machine` carries out every move, in the order that [`replication_failover_rules`] gives.
//! - [`Monitor`] observes whether each cluster is up.
//! - [`Extension`] is the gRPC service for replication status, comparisons and handovers.
//! - A job advances synchronous namespaces to their guarantee, which preflight reports.
//! - Another job fails such namespaces over automatically, with a witness.
//! - [`watermark`] stores how far a standby is, for the time when the active cluster is down.
//! - [`Routing`] reports to gateways where each namespace is active.
//! - [`webhook`] announces failovers.
//!
//! The crate reaches shards only through [`cluster_rpc::ReplicationClient`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod access;
mod automatic;
mod context;
mod durability;
mod error;
mod extension;
mod gateways;
mod host_files;
mod ledger;
mod local;
mod machine;
mod monitor;
mod operation;
mod pair_record;
mod peer;
mod plan;
mod preflight;
mod readiness;
mod records;
mod replicas;
mod retention;
mod routing;
mod service;
mod settings;
mod status;
pub mod watermark;
pub mod webhook;

pub use context::{ArchivalFailures, FailoverDeps, TargetCheck};
pub use extension::{Extension, ExtensionDeps};
pub use host_files::HostFilesPublisher;
pub use ledger::coverage::CoverageStore;
pub use local::LocalCluster;
pub use monitor::{Monitor, forwarding::ForwardingRoute};
pub use operation::log::OperationLog;
pub use plan::store::PlanStore;
pub use preflight::{
    finding::Finding, polled_queues::PolledQueues, worker_versions::worker_versions_check,
};
pub use routing::Routing;
pub use service::Failovers;
pub use settings::SETTINGS;
