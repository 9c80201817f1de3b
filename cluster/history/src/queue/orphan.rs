//! Children that nobody releases. A child gets its first workflow task from its parent, and a parent that initiated it on a branch
//! that lost gives it none: it would stay open for ever, and keep its id. So it begins by itself, as the other children of a losing
//! branch go on.
//!
//! Every cluster has a timer for such a child from its start. The timer waits for a failover, and is then armed once more under the
//! new version: the parent's time is counted by one clock, from when it could act.

use std::time::Duration;

use cluster_core::{
    Durability, MutableState, Task, Transition,
    component::{start::Parent, workflow_task::ScheduleFirstWorkflowTask},
};
use cluster_shard::{Outcome, QueuedTask, Shard};
use tonic::{Code, Status};

use super::{
    ExecutorDeps,
    outcome::{LATER, after_call, after_read, after_update, apply_to_run},
    standby::{describe, is_open},
};
use crate::poll;

/// How long the parent that won has to release the child or to replace it.
const LEFT_TO_PARENT: Duration = Duration::from_secs(60);

/// Executes the timer before a run's first workflow task; `None` when the run does not wait for a parent.
pub async fn release(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask) -> Option<Outcome> {
    let look = |ms: &MutableState| {
        let parent = ms.awaited_parent()?.clone();
        Some((parent, ms.first_version(), ms.execution_info.zombie))
    };
    let (parent, started_under) = match shard.read(&task.run, look).await {
        Ok(None) => return None,
        Ok(Some((.., true))) => return Some(Outcome::Done),
        Ok(Some((parent, version, false))) => (parent, version),
        Err(error) => return Some(after_read(error)),
    };
    let Some(namespace) = deps.registry.by_id(&task.run.namespace_id) else {
        return Some(Outcome::Retry(LATER));
    };
    if namespace.failover_version <= started_under {
        return Some(Outcome::Wait);
    }
    if task.task.version < namespace.failover_version {
        return Some(arm_again(shard, task).await);
    }
    Some(match is_being_started(deps, &parent, task).await {
        Ok(true) => Outcome::Wait,
        Ok(false) => apply_to_run(shard, &task.run, ScheduleFirstWorkflowTask.into()).await,
        Err(error) => after_call(&error, &task.run),
    })
}

async fn arm_again(shard: &Shard, task: &QueuedTask) -> Outcome {
    let armed = shard.update(&task.run, |_, ctx| {
        let timer = Task {
            version: ctx.version,
            fire_at: Some(ctx.now.plus(LEFT_TO_PARENT)),
            kind: task.task.kind.clone(),
        };
        let transition = Transition {
            tasks: vec![timer],
            durability: Durability::Durable,
            ..Transition::default()
        };
        Ok((transition, ()))
    });
    armed.await.map_or_else(after_update, |_| Outcome::Done)
}

/// Whether the parent is about to start a child of this id. It takes this one or replaces it, and can do neither with one that ran.
async fn is_being_started(
    deps: &ExecutorDeps,
    parent: &Parent,
    task: &QueuedTask,
) -> Result<bool, Status> {
    let (namespace, execution) = (&parent.key.namespace_id, poll::execution(&parent.key));
    let found = match describe(&deps.history, namespace.as_str(), execution).await {
        Err(error) if error.code() == Code::NotFound => return Ok(false),
        found => found?,
    };
    let id = task.run.workflow_id.as_str();
    let mut children = found.pending_children.iter();
    Ok(is_open(&found) && children.any(|c| c.workflow_id == id && c.run_id.is_empty()))
}
