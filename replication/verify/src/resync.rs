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

use cluster_membership::Role;
use cluster_runtime::TaskKind;
use proto_ids::ClusterName;

mod backfill;
mod backoff;
mod context;
mod differences;
mod lag;
mod meters;
mod namespace_check;
mod passes;
mod pending;
mod repairs;
mod round;
mod schedule;
mod settings_diff;
mod state;

pub use context::ResyncDeps;

use context::{Context, Job};

/// How often the verifiers of this host are matched with the cluster list.
const RECONCILE_EVERY: Duration = Duration::from_secs(10);

/// Starts the standing verification as a task of `deps.tasks`.
pub fn start(deps: ResyncDeps) {
    let tasks = deps.tasks.clone();
    let context = Arc::new(Context::new(deps));
    tasks.spawn_restarting(TaskKind::Background, "resync", move || {
        reconcile_forever(context.clone())
    });
}

/// Keeps one verifier running for each remote cluster that the ring assigns to this host.
async fn reconcile_forever(context: Arc<Context>) {
    let deps = &context.deps;
    let clusters = deps.remotes.clusters();
    let (mut ring, mut directory) = (deps.membership.watch(Role::Worker), clusters.watch());
    let mut running: BTreeMap<ClusterName, Job> = BTreeMap::new();
    loop {
        let removed = running.keys().filter(|name| clusters.get(name).is_none());
        for cluster in removed.cloned().collect::<Vec<_>>() {
            running.remove(&cluster);
            context.meters.clear(cluster.as_str());
            if let Err(error) = deps.store.delete(&cluster).await {
                tracing::debug!(remote_cluster = %cluster, %error, "cannot delete the verification record of a removed cluster");
            }
        }
        running.retain(|_, job| !job.is_finished());
        for remote in clusters.remotes() {
            let name = &remote.name;
            if !is_assigned_here(deps, name) {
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
        tokio::select! {
            biased;
            Ok(()) = ring.changed() => {}
            Ok(()) = directory.changed() => {}
            () = tokio::time::sleep(RECONCILE_EVERY) => {}
        }
    }
}

fn is_assigned_here(deps: &ResyncDeps, cluster: &ClusterName) -> bool {
    let ring = deps.membership.ring(Role::Worker);
    let owner = ring.owner(&format!("verify/{cluster}"));
    owner.is_some_and(|owner| deps.membership.is_me(owner))
}
