//! Starts a child: the run is made first, with a request id that makes repetition harmless; then the
//! parent records it; then the child's first workflow task is released. Each step finds out by itself
//! whether it was done before.

mod missing;
mod replaced;
mod unrecorded;
mod versioning;

use proto_ids::{EventId, RunId, RunKey};
use proto_messages::{
    meridian::history::v1::{
        ParentExecution, RebuildTasksRequest, ScheduleFirstWorkflowTaskRequest,
        StartWorkflowExecutionRequest,
    },
    temporal::api::{
        common::v1::{Header, Priority, WorkflowExecution},
        enums::v1::{ParentClosePolicy, StartChildWorkflowExecutionFailedCause as Cause},
        history::v1::{
            HistoryEvent, StartChildWorkflowExecutionInitiatedEventAttributes,
            history_event::Attributes,
        },
        workflowservice::v1 as public,
    },
    temporal::server::api::history::v1::VersionHistoryItem,
};
use tonic::{Code, Status};

use cluster_core::{
    MutableState, Refusal, VersionItem,
    component::child::{ChildExecutionInfo, ChildStarted},
    version::BranchToken,
};
use cluster_rpc::status;
use cluster_shard::{Outcome, QueuedTask, Shard, UpdateError};

use super::{close, initiated, namespace_name};
use crate::{
    change, poll,
    queue::{
        ExecutorDeps, other_runs,
        outcome::{LATER, after_call, after_read, after_update, apply_to_run},
    },
};
use proto_messages::temporal::api::errordetails::v1::NamespaceNotFoundFailure;

/// The child as the parent's state has it.
struct Wanted {
    parent: RunKey,
    child: ChildExecutionInfo,
    branch: BranchToken,
    items: Vec<VersionItem>,
    root: WorkflowExecution,
    priority: Option<Priority>,
    versioning: versioning::Parent,
    is_open: bool,
    is_reset: bool,
    /// Whether a reset has replaced the parent.
    is_replaced: bool,
}

/// The child as it was started.
struct Child {
    namespace_id: String,
    run_id: String,
    header: Option<Header>,
}

/// Executes the task.
pub async fn start(deps: &ExecutorDeps, shard: &Shard, task: &QueuedTask, id: EventId) -> Outcome {
    if let Err(outcome) = other_runs::write_remote_buffer(deps, shard, task).await {
        return outcome;
    }
    let wanted = match shard.read(&task.run, |ms| look(ms, id)).await {
        Ok(Some(wanted)) => wanted,
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    if wanted.child.started_event_id.get() > 0 {
        return match missing::is_missing_from_copy(deps, &wanted).await {
            Ok(true) => missing::report_terminated(shard, wanted).await,
            Ok(false) => release(deps, task, &wanted.child, wanted.child.run_id.as_str()).await,
            Err(error) => after_call(&error, &task.run),
        };
    }
    if !wanted.is_open {
        return Box::pin(unrecorded::apply_policy(deps, task, wanted)).await;
    }
    let batch = wanted.child.initiated_batch_id;
    let event = match initiated(shard, task, &wanted.branch, batch, id).await {
        Ok(event) => event,
        Err(outcome) => return outcome,
    };
    let (namespace_id, mut call) = match call(deps, task, &wanted, event).await {
        Ok(Some(call)) => call,
        Ok(None) => return refused(shard, task, id, Cause::NamespaceNotFound).await,
        Err(outcome) => return outcome,
    };
    if let Err(cause) = wanted.versioning.pass_on(&deps.registry, &mut call).await {
        return refused(shard, task, id, cause).await;
    }
    let header = call.request.as_ref().and_then(|r| r.header.clone());
    let again = wanted.is_reset.then(|| call.clone());
    let mut started = deps.history.start_workflow_execution(call).await;
    if let (Err(error), Some(call)) = (&started, again)
        && error.code() == Code::AlreadyExists
    {
        match replaced::is_of_replaced_parent(deps, shard, &wanted.parent, &call).await {
            Ok(true) => {
                let call = replaced::regardless(call);
                started = deps.history.start_workflow_execution(call).await;
            }
            Ok(false) => {}
            Err(outcome) => return outcome,
        }
    }
    match started {
        Ok(started) => {
            let child = Child {
                namespace_id,
                // A child that a losing branch has started may have gone on in other runs; a parent knows it by its first.
                run_id: started.first_execution_run_id,
                header,
            };
            record(deps, shard, task, wanted, child).await
        }
        Err(error) => match failed_cause(&error) {
            Some(cause) => refused(shard, task, id, cause).await,
            None => after_call(&error, &task.run),
        },
    }
}

fn look(ms: &MutableState, id: EventId) -> Option<Wanted> {
    if ms.execution_info.zombie {
        return None;
    }
    let child = ms.children.get(&id)?.clone();
    Some(Wanted {
        parent: ms.key.clone(),
        child,
        branch: ms.versions.current().branch.clone(),
        items: ms.versions.current().items.clone(),
        root: ms
            .start
            .root
            .clone()
            .unwrap_or_else(|| poll::execution(&ms.key)),
        priority: ms.start.priority.clone(),
        versioning: versioning::Parent::of(ms),
        is_open: ms.is_running(),
        is_reset: ms.is_reset_run(),
        is_replaced: !ms.execution_info.reset_run_id.is_empty(),
    })
}

/// The call that starts the child; `None` when its namespace does not exist.
async fn call(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    wanted: &Wanted,
    event: HistoryEvent,
) -> Result<Option<(String, StartWorkflowExecutionRequest)>, Outcome> {
    let (version, task_repeat) = (
        event.version,
        other_runs::repeat_of_event(deps, task, &event),
    );
    let user_metadata = event.user_metadata;
    let Some(Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(attributes)) =
        event.attributes
    else {
        let text = format!("event {} does not initiate a child", event.event_id);
        return Err(Outcome::PermanentFailure(text));
    };
    let namespace_id = if wanted.child.namespace_id.is_empty() {
        wanted.parent.namespace_id.as_str().to_owned()
    } else {
        wanted.child.namespace_id.clone()
    };
    let Some(namespace) = namespace_name(deps, &wanted.parent, &namespace_id).await? else {
        return Ok(None);
    };
    let own = namespace_name(deps, &wanted.parent, wanted.parent.namespace_id.as_str()).await?;
    let parent_namespace = own.unwrap_or_default();
    let items = wanted.items.iter().map(|item| VersionHistoryItem {
        event_id: item.event_id.get(),
        version: item.version.get(),
    });
    let items = items.collect();
    let parent = ParentExecution {
        namespace_id: wanted.parent.namespace_id.as_str().to_owned(),
        namespace: parent_namespace,
        execution: Some(poll::execution(&wanted.parent)),
        initiated_event_id: wanted.child.initiated_event_id.get(),
        initiated_event_version: version,
        root_execution: Some(wanted.root.clone()),
        version_history_items: items,
        time_skipping: attributes.time_skipping_state_propagation,
        versioning: None,
    };
    let mut request = request(*attributes, namespace);
    request.request_id = wanted.child.create_request_id.clone();
    let own_id = &wanted.parent.namespace_id;
    let is_copy = deps
        .registry
        .by_id(own_id)
        .is_some_and(|it| it.copy.is_some());
    if is_copy && namespace_id != own_id.as_str() {
        // The original has used that request id, so the copy would adopt the original's child.
        request.request_id = format!("{}-{own_id}", request.request_id);
    }
    request.user_metadata = user_metadata;
    request.priority = poll::priority(wanted.priority.as_ref(), request.priority.as_ref());
    let call = StartWorkflowExecutionRequest {
        activity: None,
        operation: None,
        namespace_id: namespace_id.clone(),
        request: Some(request),
        parent: Some(parent),
        first_workflow_task_backoff: None,
        gateway_attempt: None,
        task_repeat,
    };
    Ok(Some((namespace_id, call)))
}

fn request(
    attributes: StartChildWorkflowExecutionInitiatedEventAttributes,
    namespace: String,
) -> public::StartWorkflowExecutionRequest {
    public::StartWorkflowExecutionRequest {
        namespace,
        workflow_id: attributes.workflow_id,
        workflow_type: attributes.workflow_type,
        task_queue: attributes.task_queue,
        input: attributes.input,
        workflow_execution_timeout: attributes.workflow_execution_timeout,
        workflow_run_timeout: attributes.workflow_run_timeout,
        workflow_task_timeout: attributes.workflow_task_timeout,
        workflow_id_reuse_policy: attributes.workflow_id_reuse_policy,
        retry_policy: attributes.retry_policy,
        cron_schedule: attributes.cron_schedule,
        memo: attributes.memo,
        search_attributes: attributes.search_attributes,
        header: attributes.header,
        priority: attributes.priority,
        versioning_override: attributes.versioning_override,
        time_skipping_config: attributes.time_skipping_config,
        ..Default::default()
    }
}

fn failed_cause(error: &Status) -> Option<Cause> {
    match error.code() {
        Code::AlreadyExists => Some(Cause::WorkflowAlreadyExists),
        Code::NotFound if status::decode_detail::<NamespaceNotFoundFailure>(error).is_some() => {
            Some(Cause::NamespaceNotFound)
        }
        _ => None,
    }
}

async fn refused(shard: &Shard, task: &QueuedTask, id: EventId, cause: Cause) -> Outcome {
    apply_to_run(
        shard,
        &task.run,
        ChildStarted {
            initiated_event_id: id,
            result: Err(cause),
            header: None,
        }
        .into(),
    )
    .await
}

/// The parent records the start. A parent that closed meanwhile applies its close policy to the child
/// right here: its close task could not know of it.
async fn record(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    wanted: Wanted,
    started: Child,
) -> Outcome {
    let Child {
        namespace_id,
        run_id,
        header,
    } = started;
    let result = Ok(RunId::new(&run_id));
    let id = wanted.child.initiated_event_id;
    let core_request = ChildStarted {
        initiated_event_id: id,
        result,
        header,
    };
    // The child need not wait for the standby to confirm this event. After a takeover without it,
    // this task runs again and finds the child.
    match change::apply_request(&shard.unconfirmed(), &task.run, core_request.into()).await {
        Ok(_) => release(deps, task, &wanted.child, &run_id).await,
        Err(UpdateError::Refused(Refusal::Closed(_)) | UpdateError::NotFound) => {
            // The child must not follow a close that a takeover would discard.
            if let Err(error) = shard.await_standby(&task.run).await {
                return after_read(error.into());
            }
            let mut child = wanted.child;
            child.run_id = RunId::new(&run_id);
            child.namespace_id = namespace_id;
            follow_closed_parent(deps, task, &child).await
        }
        Err(error) => after_update(error),
    }
}

/// Applies the parent close policy to a child that may still wait for its first workflow task.
async fn follow_closed_parent(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    child: &ChildExecutionInfo,
) -> Outcome {
    if child.parent_close_policy == ParentClosePolicy::Abandon {
        release(deps, task, child, child.run_id.as_str()).await
    } else {
        close::apply_policy(deps, &task.run, child).await
    }
}

async fn release(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    child: &ChildExecutionInfo,
    run_id: &str,
) -> Outcome {
    let namespace_id = if child.namespace_id.is_empty() {
        task.run.namespace_id.as_str().to_owned()
    } else {
        child.namespace_id.clone()
    };
    let execution = WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: run_id.to_owned(),
    };
    let call = ScheduleFirstWorkflowTaskRequest {
        namespace_id: namespace_id.clone(),
        execution: Some(execution.clone()),
    };
    match deps.history.schedule_first_workflow_task(call).await {
        Ok(_) => Outcome::Done,
        // It has closed already, or is gone. After a forced failover it may have told its end to a parent that was not
        // here yet, so it tells it again.
        Err(error) if error.code() == Code::NotFound => {
            request_result(deps, task, namespace_id, execution).await
        }
        Err(error) if error.code() == Code::FailedPrecondition => Outcome::Retry(LATER),
        Err(error) => after_call(&error, &task.run),
    }
}

/// Makes the last run of a child report its result again, if that run is closed.
async fn request_result(
    deps: &ExecutorDeps,
    task: &QueuedTask,
    namespace_id: String,
    first: WorkflowExecution,
) -> Outcome {
    // The first run does not lead to the last if retention deleted it, or if the child was reset to
    // a run that had continued. If the current run belongs to another chain, rebuilding its tasks
    // has no effect on this parent.
    let current = WorkflowExecution {
        workflow_id: first.workflow_id.clone(),
        run_id: String::new(),
    };
    for execution in [first, current] {
        let call = RebuildTasksRequest {
            namespace_id: namespace_id.clone(),
            execution: Some(execution),
        };
        match deps.history.rebuild_tasks(call).await {
            Ok(_) => {}
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return after_call(&error, &task.run),
        }
    }
    Outcome::Done
}
