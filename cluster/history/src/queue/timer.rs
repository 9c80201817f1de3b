//! Timer tasks: the run is told of each that is due, and checks whether it still applies. Callbacks are invoked.

use std::sync::Arc;

use async_trait::async_trait;

use cluster_core::{TaskKind, request::Fire};
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, Shard};

use super::{
    ExecutorDeps, callback, orphan, outcome::apply_to_run, standby::verify, transfer::delete,
};

/// Executes timer tasks.
pub struct Timer(pub Arc<ExecutorDeps>);

#[async_trait]
impl Executor for Timer {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        // Each cluster keeps closed runs as long as it was told and deletes its own copy.
        if task.task.kind == TaskKind::Retention {
            return delete::expired(shard, task).await;
        }
        if (mode, &task.task.kind) == (ExecutionMode::Active, &TaskKind::WorkflowBackoff)
            && let Some(outcome) = orphan::release(&self.0, shard, task).await
        {
            return outcome;
        }
        match (mode, &task.task.kind) {
            (ExecutionMode::Active, TaskKind::Callback { id, attempt }) => {
                callback::invoke(&self.0, shard, task, id, *attempt).await
            }
            (ExecutionMode::Active, _) => {
                let fire = Fire {
                    task: task.task.kind.clone(),
                    due: task.task.fire_at.unwrap_or_default(),
                };
                apply_to_run(shard, &task.run, fire.into()).await
            }
            (ExecutionMode::Standby, _) => verify(shard, task).await,
        }
    }
}
