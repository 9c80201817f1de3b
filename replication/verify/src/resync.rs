//! The standing verification. For each remote cluster, one worker host continuously checks that the
//! cluster has everything that this cluster has of their shared namespaces, and stores the result.
//!
//! - Every few seconds, a *round* compares the runs that the shards have logged as changed.
//! - Between rounds, *passes* scan all runs: quickly for a new namespace, for a shard whose changes
//!   are unknown and on an operator's request; slowly and periodically to check stored bytes.
//! - A run that differs is *pending* until a comparison succeeds. It is reported and repaired only
//!   if the difference outlasts the replication lag.
//! - A cluster that is partial, has lost its disk or is missing many runs is *backfilled* first. A
//!   standby does the same for an active cluster that was made active before it was filled.

use std::sync::Arc;

use cluster_jobs::{Jobs, KeyedJob, Placement, Run, changed};
use proto_ids::ClusterName;
use tokio::sync::watch;

mod backfill;
mod context;
mod meters;
mod repairs;
mod round;
mod schedule;
mod standing;

pub use context::ResyncDeps;

use context::Context;
use schedule::VerifierTask;

/// Has one verifier for each remote cluster.
struct ResyncJob {
    context: Arc<Context>,
    directory: watch::Receiver<u64>,
}

/// Starts the standing verification.
pub fn start(deps: ResyncDeps, jobs: &Jobs) {
    let context = Arc::new(Context::new(deps));
    let create = {
        let context = context.clone();
        move || ResyncJob {
            context: context.clone(),
            directory: context.deps.remotes.clusters().watch(),
        }
    };
    jobs.spawn_keyed(create, move |cluster| {
        VerifierTask::new(context.clone(), cluster.clone())
    });
}

impl KeyedJob for ResyncJob {
    type Key = ClusterName;

    const NAME: &'static str = "resync";
    const PLACEMENT: Placement<ClusterName> =
        Placement::ByKey(|cluster| format!("verify/{cluster}"));

    async fn keys(&mut self, _: &Run) -> Option<Vec<ClusterName>> {
        let remotes = self.context.deps.remotes.clusters().remotes();
        Some(remotes.iter().map(|remote| remote.name.clone()).collect())
    }

    async fn woken(&mut self) {
        changed(&mut self.directory).await;
    }

    async fn stopped(&mut self, cluster: &ClusterName, run: &Run) {
        self.context.meters.clear(cluster.as_str());
        let deps = &self.context.deps;
        if deps.remotes.clusters().get(cluster).is_none()
            && let Err(error) = deps.store.delete(cluster).await
        {
            run.failed(format!("cannot delete the record of {cluster}: {error}"));
        }
    }
}
