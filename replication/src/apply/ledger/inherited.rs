//! Lists the activities and workflow tasks that a cluster inherits in a forced failover.
//!
//! The old cluster stores a task's start write-behind, so it may have given the task to a worker
//! without leaving any trace. Only the new cluster knows that it hands out the same task.

use std::{sync::Arc, time::Duration};

use cluster_core::{Task, TaskKind};
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, Shard, Txn};
use proto_async_impl::async_impl;
use proto_ids::{EventId, FormatLevel};
use replication_ndc::branch;
use tonic::{Code, Status};

use super::lateness::DELAY;
use crate::apply::{context::Applier, error::ApplyError, status};

const BACKOFF: Duration = Duration::from_millis(100);

/// Stores a ledger task for each inherited task, and then passes every task to `next`.
pub(crate) struct InheritedTaskExecutor {
    applier: Applier,
    next: Arc<dyn Executor>,
}

impl InheritedTaskExecutor {
    pub(crate) fn new(applier: Applier, next: Arc<dyn Executor>) -> Self {
        Self { applier, next }
    }

    /// Returns the scheduled event, if the task dispatches work from before a forced failover.
    fn inherited_event(&self, task: &QueuedTask) -> Option<EventId> {
        let (TaskKind::WorkflowTask {
            scheduled_event_id, ..
        }
        | TaskKind::Activity {
            scheduled_event_id, ..
        }
        | TaskKind::ActivityRetry {
            scheduled_event_id, ..
        }) = task.task.kind
        else {
            return None;
        };
        let deps = self.applier.deps();
        let namespace = deps.registry.by_id(&task.run.namespace_id)?;
        let is_inherited = task.task.version < namespace.rewind_version
            && FormatLevel::V4 <= deps.clusters.format_level();
        is_inherited.then_some(scheduled_event_id)
    }
}

#[async_impl]
impl Executor for InheritedTaskExecutor {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        if mode == ExecutionMode::Active
            && let Some(scheduled) = self.inherited_event(task)
            && let Err(error) = Box::pin(store_ledger_task(shard, task, scheduled)).await
            // The next executor handles a damaged run.
            && !matches!(error.code(), Code::DataLoss | Code::InvalidArgument)
        {
            tracing::debug!(run = %task.run, %error, "cannot list an inherited task; retrying");
            return Outcome::Retry(BACKOFF);
        }
        self.next.execute(shard, task, mode).await
    }
}

async fn store_ledger_task(
    shard: &Shard,
    task: &QueuedTask,
    scheduled: EventId,
) -> Result<(), Status> {
    let (key, kind) = (&task.run, &task.task.kind);
    let stage = async |txn: &mut Txn| -> Result<(), ApplyError> {
        let rewind_version = txn.namespace().rewind_version;
        let Some(run) = txn.peek(&key.run_id).await? else {
            return Ok(());
        };
        // A request or a timeout may already have replaced a workflow task, so its history decides.
        let is_repeated = matches!(kind, TaskKind::WorkflowTask { .. }) || run.is_pending(kind);
        let version = branch::version_of(&run.versions.current().items, scheduled);
        let Some(version) = version.filter(|version| is_repeated && *version < rewind_version)
        else {
            return Ok(());
        };
        let task = Task {
            version,
            fire_at: Some(txn.decision_context().borrowed().now.plus(DELAY)),
            kind: TaskKind::Ledger {
                first_event_id: scheduled,
                last_event_id: scheduled,
                ends_local_activity: true,
            },
        };
        Ok(txn.add_tasks(&key.run_id, vec![task])?)
    };
    let staged = shard.replicate(&key.namespace_id, &key.workflow_id, stage);
    staged.await.map_err(|error| status::txn(error, key))
}
