//! Transfer tasks: what has to reach matching or another run at once.

mod activity;
mod batch;
mod cancel_external;
mod close;
pub mod delete;
mod schedule;
mod signal_external;
mod start_child;
mod worker_check;
mod workflow_task;

pub use close::Closed;

use std::sync::Arc;

use proto_async_impl::async_impl;
use proto_ids::{EventId, NamespaceId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;

use cluster_archive::Trigger;
use cluster_core::{TaskKind, version::BranchToken};
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, Shard};

use super::{
    ExecutorDeps,
    outcome::{LATER, after_call},
    standby::{verify, verify_child, verify_close},
};
use crate::{attempts::AttemptMeters, events, metrics::CompletionMeters};

/// Executes transfer tasks.
pub struct Transfer {
    /// What executors depend on.
    pub deps: Arc<ExecutorDeps>,
    /// Metrics of closed runs.
    pub completions: CompletionMeters,
    /// Metrics of activities.
    pub attempts: Arc<AttemptMeters>,
}

#[async_impl]
impl Executor for Transfer {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        // Rare tasks are boxed, here and in `act`: this future is allocated and copied for every task.
        let outcome = match (&task.task.kind, mode) {
            (TaskKind::DeleteExecution, _) => {
                Box::pin(delete::requested(&self.deps, shard, task, mode)).await
            }
            (TaskKind::InheritDeletion, _) => {
                Box::pin(delete::inherited(&self.deps, shard, task, mode)).await
            }
            (
                &TaskKind::WorkerCheck {
                    scheduled_event_id, ..
                },
                _,
            ) => {
                Box::pin(worker_check::execute(
                    &self.deps,
                    &self.attempts,
                    shard,
                    task,
                    scheduled_event_id,
                    mode,
                ))
                .await
            }
            (TaskKind::Close, ExecutionMode::Standby) => {
                Box::pin(self.verify_close(shard, task)).await
            }
            (TaskKind::StartChild { initiated_event_id }, ExecutionMode::Standby) => {
                Box::pin(verify_child(
                    &self.deps.history,
                    shard,
                    task,
                    *initiated_event_id,
                ))
                .await
            }
            (_, ExecutionMode::Standby) => verify(shard, task).await,
            (_, ExecutionMode::Active) => self.act(shard, task).await,
        };
        if let (TaskKind::Close, Outcome::Done) = (&task.task.kind, &outcome) {
            return self
                .deps
                .archiver
                .enqueue(shard, &task.run, Trigger::Closed)
                .await
                .unwrap_or(outcome);
        }
        outcome
    }
}

impl Transfer {
    async fn verify_close(&self, shard: &Shard, task: &QueuedTask) -> Outcome {
        match close::look(shard, &task.run).await {
            Ok(Some(closed)) => verify_close(&self.deps.history, &closed).await,
            Ok(None) => Outcome::Done,
            Err(outcome) => outcome,
        }
    }

    async fn act(&self, shard: &Shard, task: &QueuedTask) -> Outcome {
        let deps = &*self.deps;
        match task.task.kind {
            TaskKind::WorkflowTask { .. } => workflow_task::dispatch(deps, shard, task).await,
            TaskKind::Activity {
                scheduled_event_id, ..
            } => activity::dispatch(deps, shard, task, scheduled_event_id).await,
            TaskKind::StartChild { initiated_event_id } => {
                Box::pin(start_child::start(deps, shard, task, initiated_event_id)).await
            }
            TaskKind::SignalExternal { initiated_event_id } => {
                Box::pin(signal_external::signal(
                    deps,
                    shard,
                    task,
                    initiated_event_id,
                ))
                .await
            }
            TaskKind::CancelExternal { initiated_event_id } => {
                Box::pin(cancel_external::cancel(
                    deps,
                    shard,
                    task,
                    initiated_event_id,
                ))
                .await
            }
            TaskKind::ScheduleActions { event_id } => {
                Box::pin(schedule::act(deps, shard, task, event_id)).await
            }
            TaskKind::BatchStep { event_id } => {
                Box::pin(batch::act(deps, shard, task, event_id)).await
            }
            TaskKind::Close => close::execute(deps, &self.completions, shard, &task.run).await,
            ref kind => Outcome::PermanentFailure(format!("not a transfer task: {kind:?}")),
        }
    }
}

/// Reads the event a task is about, which holds what state does not keep.
async fn initiated(
    shard: &Shard,
    task: &QueuedTask,
    branch: &BranchToken,
    batch_first: EventId,
    id: EventId,
) -> Result<HistoryEvent, Outcome> {
    let event = events::one(shard, &task.run, branch, batch_first, id).await;
    event.map_err(|status| after_call(&status, &task.run))
}

/// The name of a namespace that a run acts on; `None` when there is none with this id that it may act on.
///
/// Commands are checked for where they act, but events also come from other clusters. So a run reaches only namespaces that
/// every cluster which could have written its history shares anyway. A paused copy reaches no other namespace.
pub async fn namespace_name(
    deps: &ExecutorDeps,
    run: &RunKey,
    id: &str,
) -> Result<Option<String>, Outcome> {
    let find = async |id: &NamespaceId| {
        deps.registry.resolve_id(id).await.map_err(|error| {
            tracing::debug!(namespace = %id, %error, "a namespace cannot be looked up now");
            Outcome::Retry(LATER)
        })
    };
    let found = (find(&run.namespace_id).await?).zip(find(&NamespaceId::new(id)).await?);
    let reached = found.filter(|(own, other)| {
        own.clusters.iter().all(|c| other.clusters.contains(c))
            && (own.id == other.id || !own.is_inert_copy())
    });
    Ok(reached.map(|(_, other)| other.name.to_string()))
}
