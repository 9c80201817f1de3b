//! Continuous backups of namespaces, and copies of a namespace as of a time.
//!
//! A **backup** follows the shards' change logs, and writes the changed runs to files or a bucket.
//! A **copy** is a new local namespace that is filled from a backup or from this cluster's store. A
//! restore is a copy that an operator resumes, and a rehearsal is one that test workers replay.
//!
//! The worker service runs both, and derives what to do from the namespaces' rows. Frontends serve
//! the operators' calls. This crate reaches shards only through the RPC client.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod backup;
mod copy;
mod cursor;
mod deps;
mod error;
mod in_place;
mod listing;
mod outline;
mod record;
mod requests;
mod scan;
mod service;
mod settings;

pub use deps::BackupDeps;
pub use service::Backups;
pub use settings::SETTINGS;

/// Starts the jobs of the worker service.
pub fn start_jobs(
    deps: &BackupDeps,
    metrics: &cluster_runtime::Metrics,
    jobs: &cluster_jobs::Jobs,
) {
    backup::start(deps, metrics, jobs);
    copy::start(deps, jobs);
}
