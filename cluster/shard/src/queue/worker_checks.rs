//! Adds a worker check to the attempts that were already running when their namespace's worker
//! reconnect timeout was set. Later attempts get theirs when they start.
//!
//! Each shard scans the namespace once for each revision of the setting, and records that after the
//! tasks are durable. A duplicate task is harmless.

use std::time::Duration;

use cluster_core::{MutableState, TaskKind};
use cluster_runtime::retry;
use namespaces::{Namespace, ReconnectTimeout};
use proto_ids::{FormatLevel, NamespaceId, RunKey};

use super::namespace_scan::Scan;
use crate::{error::ShardError, shard::Shard};

const BACKOFF: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(10));

impl Shard {
    /// Starts the scan in the background, if the namespace has the timeout.
    pub(crate) fn start_worker_check_backfill(&self, namespace: &Namespace) {
        let Some(timeout) = namespace.reconnect_timeout() else {
            return;
        };
        let shard = self.clone();
        let id = namespace.id.clone();
        let kind = cluster_runtime::TaskKind::Background;
        let tasks = &self.0.host.deps.tasks;
        tasks.spawn_restarting(kind, "worker-check-backfill", move || {
            let shard = shard.clone();
            let id = id.clone();
            async move {
                let may_retry = |error: &_| {
                    shard.may_retry(error, "cannot add worker checks to activities; retrying")
                };
                let backfill = || shard.backfill_worker_checks(&id, timeout);
                // The next owner repeats the scan if the shard is lost.
                tokio::select! {
                    biased;
                    () = shard.lost() => {}
                    _ = retry::retry(&BACKOFF, may_retry, backfill) => {}
                }
            }
        });
    }

    async fn backfill_worker_checks(
        &self,
        id: &NamespaceId,
        timeout: ReconnectTimeout,
    ) -> Result<(), ShardError> {
        let deps = &self.0.host.deps;
        // A cluster that joined the namespace later can still have hosts that cannot decode the task.
        let mut directory = deps.clusters.watch();
        while deps.clusters.format_level() < FormatLevel::V6 {
            if directory.changed().await.is_err() {
                return Ok(());
            }
        }
        let marks = format!("worker-check-backfill/{id}/{}", timeout.revision);
        let name = self.id().to_string();
        let queues = &deps.store.queue;
        if queues.queue_ack_get(&marks, &name).await?.is_some() {
            return Ok(());
        }
        // A new revision has its own scan.
        let is_wanted =
            || deps.registry.by_id(id).and_then(|n| n.reconnect_timeout()) == Some(timeout);
        let scan = self.scan_namespace(id, is_wanted, |run| self.add_worker_checks(run));
        if scan.await? == Scan::Complete {
            queues.queue_ack_set(&marks, &name, 1).await?;
        }
        Ok(())
    }

    async fn add_worker_checks(&self, run: RunKey) -> Result<(), ShardError> {
        let has_activities = |ms: &MutableState| ms.is_running() && !ms.activities.is_empty();
        let added = self.rewrite_run(&run, has_activities, |ms, limits| {
            let mut tasks = ms.pending_tasks(limits);
            tasks.retain(|task| matches!(task.kind, TaskKind::WorkerCheck { .. }));
            (!tasks.is_empty()).then_some(tasks)
        });
        added.await
    }
}
