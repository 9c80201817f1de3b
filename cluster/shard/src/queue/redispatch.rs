//! Sends scheduled workflow tasks and activities to matching again after the database has changed.
//!
//! Until a matching host learns of a rollback, it deletes backlog rows that it has delivered, even
//! though their runs went back and wait for them again. A promotion can also lose backlog rows whose
//! transfer tasks are done. History ignores a task that is delivered twice.
//!
//! The visibility rows of open runs are rewritten too. Their writes are not fenced, so a row may show
//! a state that the database has lost. The store itself removes the rows of lost runs.

use std::time::Duration;

use cluster_core::{Task, TaskKind};
use cluster_runtime::retry;
use futures::future::try_join_all;
use proto_ids::RunKey;

use crate::{
    error::{ShardError, TxnError},
    shard::{Shard, key_of},
    txn::{Mode, Txn},
};

/// Runs that are read at once.
const PAGE: usize = 64;

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(10));

impl Shard {
    /// Scans the runs in the background, unless an owner has completed that for this `occasion`.
    pub(crate) fn start_redispatch(&self, occasion: String) {
        let (shard, tasks) = (self.clone(), &self.0.host.deps.tasks);
        let marks = format!("tasks-redispatched/{occasion}");
        tasks.spawn_restarting(
            cluster_runtime::TaskKind::Background,
            "redispatch",
            move || {
                let (shard, marks) = (shard.clone(), marks.clone());
                async move {
                    let may_retry =
                        |error: &_| shard.may_retry(error, "cannot dispatch tasks again; retrying");
                    // The next owner continues if the shard is lost.
                    let _ = retry::retry(&PAUSES, may_retry, || shard.redispatch_all(&marks)).await;
                }
            },
        );
    }

    async fn redispatch_all(&self, marks: &str) -> Result<(), ShardError> {
        let (queues, name) = (&self.0.host.deps.store.queue, self.id().to_string());
        if queues.queue_ack_get(marks, &name).await?.is_some() {
            return Ok(());
        }
        // A promotion without a rollback has lost no run.
        if self.id().get() == 1 && self.0.epoch > 0 {
            let visibility = &self.0.host.deps.store.visibility;
            visibility.visibility_note_lost_runs().await?;
        }
        let mut after = None;
        loop {
            let limit = self.background_turn(1.0, PAGE).await;
            let runs = self.runs(after, limit).await?;
            after = runs.last().cloned();
            if runs.is_empty() {
                return Ok(queues.queue_ack_set(marks, &name, 1).await?);
            }
            try_join_all(runs.into_iter().map(|run| self.redispatch(run))).await?;
        }
    }

    async fn redispatch(&self, run: RunKey) -> Result<(), ShardError> {
        let deps = &self.0.host.deps;
        let namespace = deps.registry.by_id(&run.namespace_id);
        let Some(namespace) = namespace else {
            return Ok(());
        };
        let is_active = namespace.is_active_in(&deps.clusters.current_name());
        let added = async {
            let key = key_of(&run.namespace_id, &run.workflow_id);
            let mut txn = Txn::begin(self, key, Mode::Replicating).await?;
            let context = txn.decision_context();
            let found = txn.peek(&run.run_id).await.map_err(TxnError::Decided)?;
            let open = found.filter(|state| state.is_running());
            let pending = open.map(|state| state.pending_tasks(context.borrowed().limits));
            let mut tasks = pending.unwrap_or_default();
            tasks.retain(|task| {
                is_active
                    && matches!(
                        task.kind,
                        TaskKind::WorkflowTask { .. } | TaskKind::Activity { .. }
                    )
            });
            tasks.extend(open.map(|state| Task {
                version: state.last_version(),
                fire_at: None,
                kind: TaskKind::Visibility,
            }));
            if !tasks.is_empty() {
                txn.add_tasks(&run.run_id, tasks)
                    .map_err(TxnError::Decided)?;
            }
            txn.end(Ok(())).await
        };
        match added.await {
            // The repair of an unreadable run generates its tasks.
            Ok(()) | Err(TxnError::Decided(ShardError::Corrupt(_))) => Ok(()),
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}
