//! Timer tasks: the run is told of each that is due, and checks whether it still applies. Callbacks are invoked, and Nexus
//! handlers called.

use std::sync::Arc;

use proto_async_impl::async_impl;
use proto_ids::RunKey;

use cluster_core::{
    Durability, TaskKind, Transition, component::activity::FireTimeoutsAfterOutage, request::Fire,
};
use cluster_shard::{ExecutionMode, Executor, Outcome, QueuedTask, Shard};

use super::{
    ExecutorDeps, callback, nexus, orphan,
    outcome::{after_read, after_update, apply_to_run},
    standby::verify,
    transfer::delete,
};
use crate::{
    attempts::{self, Attempt, AttemptMeters},
    change,
};

/// Executes timer tasks.
pub struct Timer {
    /// What executors depend on.
    pub deps: Arc<ExecutorDeps>,
    /// Metrics of activities.
    pub attempts: Arc<AttemptMeters>,
}

impl Timer {
    /// One task ends all attempts of its run whose time is over.
    async fn time_out(&self, shard: &Shard, run: &RunKey, fire: Fire) -> Outcome {
        // A worker sends no heartbeat while its last one waits for the standby. If that wait is long,
        // it ends in an outage, which extends the timeout.
        if self
            .deps
            .registry
            .synchronous_by_id(&run.namespace_id)
            .is_some()
            && let Err(error) = Box::pin(shard.read(run, |_| ())).await
        {
            return after_read(error);
        }
        let updated = change::update(shard, run, |ms, ctx| {
            // Most timers outlive their activity. The other activities have timers of their own.
            if let TaskKind::ActivityTimeout {
                scheduled_event_id, ..
            } = &fire.task
                && !ms.activities.contains_key(scheduled_event_id)
            {
                let unchanged = Transition {
                    durability: Durability::None,
                    ..Transition::default()
                };
                return Ok((unchanged, Vec::new()));
            }
            let due = ms.activities.values().filter(|activity| {
                activity
                    .deadlines()
                    .first()
                    .is_some_and(|(at, _)| *at <= ms.own_time(ctx.now))
            });
            let due: Vec<_> = due.map(Attempt::of).collect();
            let request = match shard.last_outage_end(&run.namespace_id) {
                // `Fire` refuses a task that is early, so that it is retried.
                Some(outage_end) if fire.due <= ctx.now => {
                    FireTimeoutsAfterOutage { outage_end }.into()
                }
                _ => fire.into(),
            };
            attempts::handle(ms, ctx, request, due)
        });
        match updated.await {
            Ok(updated) => {
                for ended in &updated.value {
                    self.attempts.count(ended);
                }
                Outcome::Done
            }
            Err(error) => after_update(error),
        }
    }
}

#[async_impl]
impl Executor for Timer {
    async fn execute(&self, shard: &Shard, task: &QueuedTask, mode: ExecutionMode) -> Outcome {
        // Rare tasks are boxed: this future is allocated and copied for every task.
        // Each cluster keeps closed runs as long as it was told and deletes its own copy.
        if task.task.kind == TaskKind::Retention {
            return Box::pin(delete::expired(&self.deps, shard, task, mode)).await;
        }
        if (mode, &task.task.kind) == (ExecutionMode::Active, &TaskKind::WorkflowBackoff)
            && let Some(outcome) = Box::pin(orphan::release(&self.deps, shard, task)).await
        {
            return outcome;
        }
        match (mode, &task.task.kind) {
            (ExecutionMode::Active, TaskKind::Callback { id, attempt }) => {
                Box::pin(callback::invoke(&self.deps, shard, &task.run, id, *attempt)).await
            }
            (
                ExecutionMode::Active,
                TaskKind::NexusCall {
                    scheduled_event_id, ..
                },
            ) => Box::pin(nexus::call(&self.deps, shard, task, *scheduled_event_id)).await,
            (ExecutionMode::Active, kind) => {
                let fire = Fire {
                    task: kind.clone(),
                    due: task.task.fire_at.unwrap_or_default(),
                };
                match kind {
                    TaskKind::ActivityTimeout { .. } => self.time_out(shard, &task.run, fire).await,
                    _ => apply_to_run(shard, &task.run, fire.into()).await,
                }
            }
            (ExecutionMode::Standby, _) => verify(shard, task).await,
        }
    }
}
