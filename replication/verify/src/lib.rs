//! Checks that another cluster has every run of a namespace, and repairs what differs.
//!
//! - [`completeness`]: compares the runs of a namespace with those of a target cluster.
//! - [`compared`]: runs one comparison for an operator and streams its progress.
//! - [`lacking`]: the target's side of a comparison.
//! - [`resync`]: the standing verification, a background job on worker hosts.
//! - [`results`]: the stored results of the standing verification.
//! - [`basis`]: the states of the other cluster's shards on which a result rests.
//! - [`progress`]: reads how far the shards have replicated to another cluster.
//!
//! The crate reaches shards only through [`cluster_rpc::ReplicationClient`], so it can run on any
//! host. It selects runs and keeps results; the shard owners compare the runs, with
//! [`replication_peer::comparison`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod basis;
pub mod compared;
pub mod completeness;
pub mod lacking;
pub mod progress;
pub mod results;
pub mod resync;
mod scan;
mod settings;

/// The live settings of this crate.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] = &[
    &settings::RUNS_PER_SECOND,
    &settings::PASS_INTERVAL,
    &settings::ROUND_INTERVAL,
    &settings::SCRUB_RUNS_PER_SECOND,
    &settings::REPLACEMENTS_PER_MINUTE,
    &settings::MIN_RUNS,
];
