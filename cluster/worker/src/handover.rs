//! Undoes handovers that were not finished: when a namespace is held back past its deadline, writes resume
//! where they were. The process that runs a switchover may die at any step; this is what makes that safe.

use std::time::Duration;

use cluster_jobs::{Job, Next, Run};
use cluster_runtime::SharedClock;
use namespaces::{
    Clusters, Manager, Namespace, PacedWatch, Refusal, Registry,
    rules::{Expected, Transition, Update},
};
use proto_ids::Timestamp;

use crate::WorkerDeps;

/// Longest sleep, for a clock that jumps.
const PERIOD: Duration = Duration::from_secs(1);

/// Runs on every worker host, so that a dead host that is still in the ring prolongs no write pause.
pub(crate) struct HandoverExpiry {
    registry: Registry,
    manager: Manager,
    clusters: Clusters,
    clock: SharedClock,
    changes: PacedWatch,
}

impl HandoverExpiry {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            registry: deps.registry.clone(),
            manager: deps.manager.clone(),
            clusters: deps.clusters.clone(),
            clock: deps.clock.clone(),
            changes: deps.registry.watch_paced(),
        }
    }
}

impl Job for HandoverExpiry {
    const NAME: &'static str = "handover-reconciler";

    async fn run(&mut self, run: &Run) -> Next {
        let here = self.clusters.current_name();
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        let mut pause = PERIOD;
        for namespace in self.registry.all() {
            let namespaces::Pause::Handover { until } = namespace.pause else {
                continue;
            };
            if !namespace.is_active_in(&here) {
                continue;
            }
            let left = until.since(now);
            if left.is_zero() {
                undo(&self.manager, &namespace, run).await;
            } else {
                pause = pause.min(left);
            }
        }
        Next::WhenWokenOrAfter(pause.max(Duration::from_millis(5)))
    }

    async fn woken(&mut self) {
        self.changes.changed().await;
    }
}

async fn undo(manager: &Manager, namespace: &Namespace, run: &Run) {
    let wanted = Update::of(
        Transition::EndHandover,
        // Somebody who finished it meanwhile has won.
        Expected::Version(namespace.notification_version),
    );
    let manager = manager.acting("UndoHandover", "it was not finished in time");
    match manager.update(&namespace.name, wanted).await {
        Ok(_) => {
            tracing::warn!(namespace = %namespace.name, "handover timed out; writes resume in this cluster");
        }
        Err(Refusal::Precondition(reason)) => {
            tracing::debug!(namespace = %namespace.name, reason, "the hand-over was ended by another");
        }
        Err(refusal) => {
            tracing::warn!(namespace = %namespace.name, %refusal, "cannot end an expired handover; retrying");
            run.failed(refusal);
        }
    }
}

#[cfg(test)]
mod tests;
