//! Adds a worker check to the attempts that were already running when their namespace's worker
//! reconnect timeout was set. Later attempts get theirs when they start.
//!
//! Each shard scans the namespace once for each revision of the setting, and records that after the
//! tasks are durable. A duplicate task is harmless.

use std::time::Duration;

use cluster_core::{MutableState, TaskKind};
use cluster_runtime::retry;
use futures::future::try_join_all;
use namespaces::{Namespace, ReconnectTimeout};
use proto_ids::{FormatLevel, NamespaceId, RunKey};

use crate::{
    error::{ReadError, ShardError, TxnError},
    shard::{Shard, key_of},
    txn::{Mode, Txn},
};

/// Runs that are read concurrently.
const PAGE: usize = 64;

/// The cost of reading one run, as a share of the cost of replicating one.
const READ_COST: f64 = 0.25;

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
        let mut after = None;
        loop {
            let limit = self.background_turn(READ_COST, PAGE).await;
            // A new revision has its own scan.
            if deps.registry.by_id(id).and_then(|n| n.reconnect_timeout()) != Some(timeout) {
                return Ok(());
            }
            let execution = &deps.store.execution;
            let runs = execution.run_list_in_namespace(self.id(), id, after, limit);
            let runs = runs.await?;
            try_join_all(runs.iter().map(|run| self.add_worker_checks(run))).await?;
            if runs.len() < limit {
                return Ok(queues.queue_ack_set(&marks, &name, 1).await?);
            }
            after = runs.last().cloned();
        }
    }

    async fn add_worker_checks(&self, run: &RunKey) -> Result<(), ShardError> {
        let has_activities = |ms: &MutableState| ms.is_running() && !ms.activities.is_empty();
        match self.glance(run, has_activities).await {
            Ok(true) => {}
            // The repair of an unreadable run generates its tasks.
            Ok(false) | Err(ReadError::NotFound | ReadError::Shard(ShardError::Corrupt(_))) => {
                return Ok(());
            }
            Err(ReadError::Shard(error)) => return Err(error),
        }
        let added = async {
            let key = key_of(&run.namespace_id, &run.workflow_id);
            let mut txn = Txn::begin(self, key, Mode::Replicating).await?;
            let context = txn.decision_context();
            let found = txn.peek(&run.run_id).await.map_err(TxnError::Decided)?;
            let pending = found.map(|ms| ms.pending_tasks(context.borrowed().limits));
            let mut tasks = pending.unwrap_or_default();
            tasks.retain(|task| matches!(task.kind, TaskKind::WorkerCheck { .. }));
            if !tasks.is_empty() {
                txn.add_tasks(&run.run_id, tasks)
                    .map_err(TxnError::Decided)?;
            }
            txn.end(Ok(())).await
        };
        match added.await {
            Ok(()) | Err(TxnError::Decided(ShardError::Corrupt(_))) => Ok(()),
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}
