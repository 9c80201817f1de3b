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

use cluster_membership::{Membership, Role};
use cluster_rpc::HistoryClient;
use cluster_runtime::{
    Settings,
    clock::SharedClock,
    task::{TaskKind, Tasks},
};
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
    /// Assigns each scan to one worker host.
    pub membership: Membership,
}

impl WorkerDeps {
    /// Whether the ring assigns `job` to this host. Two hosts can both own it while the ring changes.
    fn owns(&self, job: &str) -> bool {
        let ring = self.membership.ring(Role::Worker);
        (ring.owner(job)).is_some_and(|owner| self.membership.is_me(owner))
    }
}

/// Starts all jobs; they end with the task group.
pub fn start(deps: WorkerDeps, tasks: &Tasks) {
    let own = deps.clone();
    tasks.spawn_restarting(TaskKind::Background, "handover-reconciler", move || {
        handover::run(own.clone())
    });
    let own = deps.clone();
    tasks.spawn_restarting(TaskKind::Background, "nexus-endpoints", move || {
        endpoints::run(own.clone())
    });
    let own = deps.clone();
    tasks.spawn_restarting(TaskKind::Background, "callback-keys", move || {
        callback_keys::run(own.clone())
    });
    let own = deps.clone();
    tasks.spawn_restarting(TaskKind::Background, "deployment-sweep", move || {
        deployment_sweep::run(own.clone())
    });
    if deps.store.execution.capabilities().atomicity == Atomicity::Partition {
        let own = deps.clone();
        tasks.spawn_restarting(TaskKind::Background, "history-sweep", move || {
            history_sweep::run(own.clone())
        });
    }
    tasks.spawn_restarting(TaskKind::Background, "namespace-deletion", move || {
        deletion::run(deps.clone())
    });
}
