//! Reacts to a namespace's failover, handover or change of durability, reconnect timeout or
//! concurrency limits on all owned shards.

use namespaces::ReconnectTimeout;
use proto_ids::{FailoverVersion, NamespaceId, maps::HashMap};

use super::Shards;
use crate::shard::TimerAction;

impl Shards {
    /// Workflow tasks that were made under an earlier version belong to workers of the side that was active
    /// before. Their timeouts are made due at once, so that the new side times them out now instead of after
    /// the rest of the timeout.
    fn time_out_predecessors(
        &self,
        before: &HashMap<NamespaceId, (FailoverVersion, bool)>,
        now: &HashMap<NamespaceId, (FailoverVersion, bool)>,
    ) {
        let deps = &self.0.host.deps;
        let here = deps.clusters.current_name();
        let taken: HashMap<NamespaceId, FailoverVersion> = now
            .iter()
            .filter(|(id, (version, _))| before.get(*id).is_some_and(|(old, _)| old < version))
            .filter(|(id, _)| {
                deps.registry
                    .by_id(id)
                    .is_some_and(|n| n.is_active_in(&here))
            })
            .map(|(id, (version, _))| (id.clone(), *version))
            .collect();
        if taken.is_empty() {
            return;
        }
        let is_theirs = |action: &TimerAction| {
            let TimerAction::Fire(executable) = action else {
                return false;
            };
            let queued = &executable.task;
            let version = taken.get(&queued.run.namespace_id);
            matches!(
                queued.task.kind,
                cluster_core::TaskKind::WorkflowTaskTimeout { .. }
            ) && version.is_some_and(|v| queued.task.version < *v)
        };
        let now = self.0.host.now();
        let fired = self.0.dispatcher.timers.fire_now(now, is_theirs);
        if fired > 0 {
            tracing::info!(
                timers = fired,
                "firing the previously active cluster's workflow task timers early; some are for tasks that have ended"
            );
        }
    }

    /// Starts the scans for the reconnect timeouts that differ from `known`, and updates it. A shard
    /// that is acquired later starts its own.
    fn follow_reconnect_timeouts(&self, known: &mut HashMap<NamespaceId, ReconnectTimeout>) {
        let before = std::mem::take(known);
        for namespace in self.0.host.deps.registry.all() {
            let Some(timeout) = namespace.reconnect_timeout() else {
                continue;
            };
            if before.get(&namespace.id) != Some(&timeout) {
                for shard in self.owned() {
                    shard.start_worker_check_backfill(&namespace);
                }
            }
            known.insert(namespace.id.clone(), timeout);
        }
    }

    fn follow_concurrency_limits(&self) {
        let with_limits = self.0.host.with_concurrency_limits();
        for shard in self.owned() {
            shard.follow_all_concurrency_limits(&with_limits);
        }
    }

    /// Wakes waiting tasks of namespaces that may have become active or standby here, or asynchronous.
    pub(super) async fn follow_namespaces(self) {
        let registry = self.0.host.deps.registry.clone();
        let mut changed = registry.watch_paced();
        let mut known: HashMap<NamespaceId, (FailoverVersion, bool)> = HashMap::default();
        let mut known_standbys = HashMap::default();
        let mut known_stages = HashMap::default();
        let mut known_timeouts = HashMap::default();
        loop {
            let synchronous = registry.synchronous();
            let standbys =
                (synchronous.iter()).map(|(id, n)| (id.clone(), n.confirming_standby().cloned()));
            let standbys: HashMap<_, _> = standbys.collect();
            let all = registry.all();
            let stages = (all.iter()).filter_map(|n| Some((n.id.clone(), n.copy.as_ref()?.stage)));
            let stages: HashMap<_, _> = stages.collect();
            let now: HashMap<_, _> = all
                .into_iter()
                .map(|n| {
                    (
                        n.id.clone(),
                        (n.failover_version, n.pause.is_on() || n.holds_tasks()),
                    )
                })
                .collect();
            for shard in self.owned() {
                shard.wake_namespaces(|id| {
                    known.get(id) != now.get(id)
                        || known_standbys.get(id) != standbys.get(id)
                        || known_stages.get(id) != stages.get(id)
                });
            }
            self.time_out_predecessors(&known, &now);
            self.follow_reconnect_timeouts(&mut known_timeouts);
            self.follow_concurrency_limits();
            (known, known_standbys, known_stages) = (now, standbys, stages);
            changed.changed().await;
        }
    }
}
