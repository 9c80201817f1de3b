//! Checks that another cluster has every run of a namespace, and repairs what differs.
//!
//! One pure machine (`verifier`) decides what to compare, and one `driver` makes its calls. They serve
//! both the standing verification and commands.
//!
//! - [`completeness`]: a command's request to verify a namespace up to now.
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
mod driver;
mod error;
mod key;
pub mod lacking;
pub mod progress;
mod replicas;
pub mod results;
pub mod resync;
mod scan;
mod settings;
mod verifier;

/// The live settings of this crate.
pub static SETTINGS: &[&dyn cluster_runtime::AnyKey] = &[
    &settings::RUNS_PER_SECOND,
    &settings::PASS_INTERVAL,
    &settings::ROUND_INTERVAL,
    &settings::SCRUB_RUNS_PER_SECOND,
    &settings::REPLACEMENTS_PER_MINUTE,
    &settings::MIN_RUNS,
];
