//! The executors of the transfer queue and the timer queue. The kernel calls these right after the commit that
//! made a task, and again until they say that it is done. Tasks are idempotent: each looks at the run first and
//! does nothing when its reason has gone.
//!
//! A task asks at run time whether the namespace is active here. Active means act; standby means look whether
//! replicated state has got as far as the task would have brought it, and wait until then, so that a failover
//! finds every pending task waiting.

mod archival;
mod batches;
mod callback;
mod displaced;
mod nexus;
mod orphan;
mod other_runs;
mod outbound;
mod outcome;
mod scheduled_starts;
mod standby;
mod timer;
mod transfer;

use std::sync::Arc;

use cluster_rpc::{HistoryClient, MatchingClient};
use cluster_runtime::{Metrics, SharedClock};
use cluster_shard::{Executors, QueuedTask};
use namespaces::{ReconnectedWorkers, Registry};

use crate::{attempts::AttemptMeters, metrics::CompletionMeters};

pub use self::{
    archival::Archiver,
    batches::Batches,
    outbound::{Outbound, OutboundDeps},
    scheduled_starts::ScheduledStarts,
};

/// The dependencies of executors.
#[derive(Clone)]
pub struct ExecutorDeps {
    /// The namespaces.
    pub registry: Registry,
    /// The workers that have called this cluster since a takeover.
    pub reconnected_workers: Arc<ReconnectedWorkers>,
    /// The matching service, wherever it is.
    pub matching: MatchingClient,
    /// The history service of other runs' shards.
    pub history: HistoryClient,
    /// How fast schedules start workflows.
    pub scheduled_starts: ScheduledStarts,
    /// The lists that batch jobs go by, and their pace.
    pub batches: Batches,
    /// How Nexus handlers and the targets of callbacks are called.
    pub outbound: Outbound,
    /// Archives closed runs.
    pub archiver: Archiver,
    /// The wall clock.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub metrics: Metrics,
}

impl ExecutorDeps {
    /// Returns the namespace's failover version, if the task was made under an earlier one.
    fn inherited_at_version(&self, task: &QueuedTask) -> Option<i64> {
        let current = self
            .registry
            .by_id(&task.run.namespace_id)?
            .failover_version;
        (task.task.version < current).then_some(current.get())
    }
}

/// The executors the kernel is started with.
pub fn executors(deps: ExecutorDeps) -> Executors {
    let deps = Arc::new(deps);
    let attempts = Arc::new(AttemptMeters::new(&deps.metrics));
    Executors {
        transfer: Arc::new(transfer::Transfer {
            deps: deps.clone(),
            completions: CompletionMeters::new(&deps.metrics),
            attempts: attempts.clone(),
        }),
        timer: Arc::new(timer::Timer { deps, attempts }),
    }
}
