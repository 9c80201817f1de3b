//! CheckTask: matching asks whether a stored task is still needed, without starting it.

use std::cmp::Ordering;

use cluster_core::{MutableState, component::activity::is_same_priority};
use cluster_rpc::status;
use namespaces::Namespace;
use proto_ids::EventId;
use proto_messages::meridian::history::v1::{CheckTaskRequest, Empty};
use tonic::Status;

use crate::{api, engine::Engine, error};

/// Returns NOT_FOUND if the task's run, workflow task or activity has ended, or another task has
/// replaced it. A start would return the same. A task that is only paused counts as needed. So does a
/// started one, whose start may not be stored yet, unless it holds a slot.
pub async fn check_task(engine: &Engine, request: CheckTaskRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_since(&key, request.range_id).await?;
    let namespace = engine.deps.registry.by_id(&key.namespace_id);
    let read = shard.read(&key, |ms| is_needed(ms, &request, namespace.as_deref()));
    match read.await {
        Ok(true) => Ok(Empty {}),
        Ok(false) => Err(status::not_found("the task is obsolete")),
        Err(failure) => Err(error::status(failure.into(), &key)),
    }
}

fn is_needed(ms: &MutableState, task: &CheckTaskRequest, namespace: Option<&Namespace>) -> bool {
    if !ms.is_running() {
        return false;
    }
    let scheduled = EventId::new(task.scheduled_event_id);
    if let Some(activity) = ms.activities.get(&scheduled) {
        let is_limited = |it: &Namespace| it.concurrency_limits(&activity.task_queue).is_some();
        let holds_slot = activity.is_started() && namespace.is_some_and(is_limited);
        return match (activity.stamp, activity.attempt).cmp(&(task.stamp, task.attempt)) {
            Ordering::Less => true,
            Ordering::Equal => !holds_slot,
            Ordering::Greater => false,
        };
    }
    let pending = ms.execution_info.workflow_task.as_ref();
    let priority = ms.start.priority.clone().unwrap_or_default();
    let queued_with = task.priority.as_ref();
    pending.is_some_and(|pending| pending.scheduled_event_id == scheduled)
        && queued_with.is_none_or(|queued| is_same_priority(Some(queued), Some(&priority)))
}
