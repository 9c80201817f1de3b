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

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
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

use context::{Context, ScopedTask};

/// How often the verifiers of this host are matched with the cluster list.
const RECONCILE_EVERY: Duration = Duration::from_secs(10);

/// Keeps one verifier running for each remote cluster that the ring assigns to this host.
struct Reconciler {
    context: Arc<Context>,
    directory: watch::Receiver<u64>,
    running: BTreeMap<ClusterName, ScopedTask>,
}

/// Starts the standing verification.
pub fn start(deps: ResyncDeps, jobs: &Jobs) {
    let context = Arc::new(Context::new(deps));
    jobs.spawn(move || Reconciler {
        context: context.clone(),
        directory: context.deps.remotes.clusters().watch(),
        running: BTreeMap::new(),
    });
}

impl Job for Reconciler {
    const NAME: &'static str = "resync";
    const WAKES_ON_RING_CHANGE: bool = true;

    async fn run(&mut self, run: &Run) -> Next {
        let context = &self.context;
        let running = &mut self.running;
        let deps = &context.deps;
        let clusters = deps.remotes.clusters();
        let removed = running.keys().filter(|name| clusters.get(name).is_none());
        for cluster in removed.cloned().collect::<Vec<_>>() {
            running.remove(&cluster);
            context.meters.clear(cluster.as_str());
            if let Err(error) = deps.store.delete(&cluster).await {
                run.failed(format!("cannot delete the record of {cluster}: {error}"));
            }
        }
        running.retain(|_, task| !task.is_finished());
        for remote in clusters.remotes() {
            let name = &remote.name;
            if !run.owns(&format!("verify/{name}")) {
                running.remove(name);
                context.meters.clear(name.as_str());
            } else if !running.contains_key(name) {
                let verify = schedule::verify_forever(context.clone(), name.clone());
                running.insert(
                    name.clone(),
                    context.spawn(format!("verify-{name}"), verify),
                );
            }
        }
        Next::WhenWokenOrAfter(RECONCILE_EVERY)
    }

    async fn woken(&mut self) {
        changed(&mut self.directory).await;
    }
}
