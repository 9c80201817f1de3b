//! The worker service's system jobs, as reconcilers: each compares what is wanted with what is, acts, and
//! reports; woken by a signal or a period, without arguments, by the same path in calm and in disaster. They
//! may run on several nodes at once: every action is a compare-and-set. Replication pullers run on the same
//! nodes, but belong to the replication crate.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod callback_keys;
mod deletion;
mod deployment_sweep;
mod endpoints;
#[cfg(test)]
mod fixture;
mod handover;
mod history_sweep;

use cluster_jobs::{Job, Jobs};
use cluster_rpc::HistoryClient;
use cluster_runtime::{Settings, clock::SharedClock};
use namespaces::{Clusters, Manager, Registry};
use schema_store::{Atomicity, Store};

pub use history_sweep::SETTINGS;

/// The dependencies of the jobs.
#[derive(Clone)]
pub struct WorkerDeps {
    /// Namespaces as they are.
    pub registry: Registry,
    /// Changes them.
    pub manager: Manager,
    /// Which cluster this is.
    pub clusters: Clusters,
    /// The clock.
    pub clock: SharedClock,
    /// Live settings.
    pub settings: Settings,
    /// What there is to be removed.
    pub store: Store,
    /// Removes runs.
    pub history: HistoryClient,
}

/// Starts all jobs.
pub fn start(deps: &WorkerDeps, jobs: &Jobs) {
    spawn(jobs, deps, handover::HandoverExpiry::new);
    spawn(jobs, deps, endpoints::EndpointCleanup::new);
    spawn(jobs, deps, callback_keys::CallbackKeys::new);
    spawn(jobs, deps, deployment_sweep::DeploymentSweep::new);
    if deps.store.execution.capabilities().atomicity == Atomicity::Partition {
        spawn(jobs, deps, history_sweep::HistorySweep::new);
    }
    spawn(jobs, deps, deletion::NamespaceDeletion::new);
}

fn spawn<J: Job>(jobs: &Jobs, deps: &WorkerDeps, create: fn(&WorkerDeps) -> J) {
    let deps = deps.clone();
    jobs.spawn(move || create(&deps));
}
