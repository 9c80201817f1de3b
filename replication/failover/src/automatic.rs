//! Automatic failover: one frontend of each cluster writes the heartbeat, and carries out the steps
//! that [`replication_witness_rules::decide`] returns. The status and its gauge come from the same
//! function, as the standby evaluates it.

mod contact;
mod controller;
pub(crate) mod deps;
mod explain;
mod heartbeat;
pub(crate) mod member;
mod metrics;
mod outages;
mod runner;
pub(crate) mod standby;
pub(crate) mod status;
pub(crate) mod warning;

use std::sync::Arc;

use cluster_jobs::Jobs;
use cluster_runtime::Metrics;
use deps::AutomaticDeps;

/// Starts the controller, and the jobs that call the peers and export the status.
pub(crate) fn start(deps: AutomaticDeps, metrics: &Metrics, jobs: &Jobs) {
    let deps = Arc::new(deps);
    controller::start(deps.clone(), metrics, jobs);
    contact::start(deps.clone(), jobs);
    metrics::start(deps, metrics, jobs);
}
