//! Hands a scheduled workflow task to matching: to the worker that has the run in its cache, if there is
//! one and it lives. After a takeover, reschedules the task that the previous cluster had started.

use namespaces::Namespace;
use proto_ids::EventId;
use proto_messages::{
    meridian::matching::v1::AddTaskRequest,
    time::{duration_to_proto, to_proto},
};
use tonic::{Code, Status};

use cluster_core::{
    MutableState, TaskKind,
    component::workflow_task::{MoveToNormalQueue, TakeOverWorkflowTask, WorkflowTask},
};
use cluster_rpc::status;
use cluster_shard::{Outcome, QueuedTask, Shard};

use crate::{
    poll,
    queue::{
        ExecutorDeps,
        outcome::{after_call, after_read, apply_to_run},
    },
};

/// The request to matching.
struct Wanted {
    request: AddTaskRequest,
    /// The queue to fall back to when the sticky one is not served.
    normal: String,
    sticky: bool,
}

/// Dispatches the task.
pub async fn dispatch(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask) -> Outcome {
    let namespace = deps.registry.by_id(&task.run.namespace_id);
    let look = |ms: &MutableState| {
        let (namespace, started) = (namespace.as_deref(), ms.task_in_flight());
        let is_inherited = (started.zip(namespace))
            .is_some_and(|(started, namespace)| started.version < namespace.failover_version);
        (wanted(ms, &task.task.kind, namespace), is_inherited)
    };
    // The start waits for the standby. If this read did too, the waits would follow each other.
    let wanted = match shard.unconfirmed().read(&task.run, look).await {
        Ok((Some(wanted), _)) => wanted,
        Ok((None, true)) => {
            return Box::pin(apply_to_run(shard, &task.run, TakeOverWorkflowTask.into())).await;
        }
        Ok((None, false)) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    let mut request = wanted.request;
    request.range_id = shard.range().get();
    request.inherited_at_version = deps.inherited_at_version(task);
    if wanted.sticky {
        match deps.matching.add_workflow_task(request.clone()).await {
            Ok(_) => return Outcome::Done,
            Err(refused) if status::is_sticky_worker_stopped(&refused) => {
                let scheduled_event_id = EventId::new(request.scheduled_event_id);
                let moved = MoveToNormalQueue { scheduled_event_id };
                return apply_to_run(shard, &task.run, moved.into()).await;
            }
            Err(refused) if status::is_sticky_worker_unavailable(&refused) => {}
            Err(status) => return ended(&status, task),
        }
        request.task_queue = Some(poll::normal_queue(&wanted.normal));
        request.schedule_to_start_timeout = None;
    }
    match deps.matching.add_workflow_task(request).await {
        Ok(_) => Outcome::Done,
        Err(status) => ended(&status, task),
    }
}

fn wanted(ms: &MutableState, kind: &TaskKind, namespace: Option<&Namespace>) -> Option<Wanted> {
    let task = ms
        .execution_info
        .workflow_task
        .as_ref()
        .filter(|_| ms.is_pending(kind) && !ms.execution_info.zombie)?;
    let stays = namespace.is_none_or(|namespace| ms.stays_on_version(&namespace.deployments));
    let sticky = ms
        .execution_info
        .sticky
        .as_ref()
        .filter(|_| task.sticky && stays);
    let normal = ms.start.task_queue.clone();
    let queue = match sticky {
        Some(sticky) => poll::sticky_queue(&sticky.task_queue, &normal),
        None => poll::normal_queue(&normal),
    };
    let timeout = sticky
        .map(|s| s.schedule_to_start_timeout)
        .filter(|t| !t.is_zero());
    let request = AddTaskRequest {
        task_queue: Some(queue),
        schedule_to_start_timeout: timeout.map(duration_to_proto),
        ..request(ms, task)
    };
    Some(Wanted {
        request,
        normal,
        sticky: sticky.is_some(),
    })
}

fn request(ms: &MutableState, task: &WorkflowTask) -> AddTaskRequest {
    AddTaskRequest {
        namespace_id: ms.key.namespace_id.as_str().to_owned(),
        execution: Some(poll::execution(&ms.key)),
        scheduled_event_id: task.scheduled_event_id.get(),
        attempt: task.attempt,
        directive: ms.version_directive().map(Box::new),
        created_time: Some(to_proto(ms.wall_time(task.scheduled_time))),
        // Said even when there is none, so that a change of it is noticed.
        priority: Some(ms.start.priority.clone().unwrap_or_default()),
        ..Default::default()
    }
}

/// NOT_FOUND says that the task became obsolete on its way.
fn ended(status: &Status, task: &QueuedTask) -> Outcome {
    match status.code() {
        Code::NotFound => Outcome::Done,
        _ => after_call(status, &task.run),
    }
}
