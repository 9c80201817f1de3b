//! The rate limits of the matching service. They count the calls that name a task queue: tasks, polls, queries, descriptions.

use cluster_rpc::quota::{Priority, ServiceQuota};
use cluster_runtime::{AnyKey, Key};
use namespaces::Registry;
use tonic::Status;

use crate::MatchingDeps;

static HOST: Key<f64> = Key::new(
    "matching.rps",
    0.0,
    "Requests per second per matching host. 0 means no limit.",
);
static NAMESPACE: Key<f64> = Key::new(
    "matching.namespaceRPS",
    0.0,
    "Requests per second per namespace and matching host. 0 means no limit.",
)
.per_namespace();

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&HOST, &NAMESPACE];

pub(crate) struct Quota {
    rates: ServiceQuota,
    registry: Registry,
}

impl Quota {
    pub(crate) fn new(deps: &MatchingDeps) -> Self {
        Self {
            rates: ServiceQuota::new(
                deps.settings.clone(),
                deps.env.clock.clone(),
                &HOST,
                &NAMESPACE,
            ),
            registry: deps.registry.clone(),
        }
    }

    /// Tasks and polls need one another, so neither goes first.
    pub(crate) fn admit(&self, namespace_id: &str) -> Result<(), Status> {
        let name = || {
            self.registry
                .by_id(&namespace_id.into())
                .map(|n| n.name.clone())
        };
        self.rates.admit(Priority::Progress, name)
    }
}
