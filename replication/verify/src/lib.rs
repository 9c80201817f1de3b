//! Checks that another cluster has every run of a namespace, and resends the missing runs.
//!
//! - [`completeness`]: compares the runs of a namespace with those of a target cluster.
//! - [`compared`]: runs one comparison for an operator and streams its progress.
//! - [`lacking`]: the target's side of a comparison.
//! - [`resync`]: the background job on worker hosts that compares and resends.
//!
//! The crate reaches shards only through [`cluster_rpc::ReplicationClient`], so it can run on any
//! host.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod compared;
pub mod completeness;
pub mod lacking;
pub mod resync;

/// The live settings of this crate.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] = &[&resync::RUNS_PER_SECOND, &resync::EVERY];
