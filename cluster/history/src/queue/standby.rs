//! Tasks on a standby: verified, not executed.

use proto_ids::EventId;
use proto_messages::{
    meridian::history::v1::{
        DescribeScheduleRequest, DescribeWorkflowExecutionRequest,
        RecordScheduledWorkflowClosedRequest,
    },
    temporal::api::{
        common::v1::WorkflowExecution,
        enums::v1::{ParentClosePolicy, WorkflowExecutionStatus},
        workflowservice::v1 as public,
    },
};
use tonic::{Code, Status};

use cluster_core::{MutableState, TaskKind, component::child::ChildExecutionInfo};
use cluster_rpc::HistoryClient;
use cluster_shard::{Outcome, QueuedTask, Shard};

use super::{
    outcome::{SOON, after_read},
    transfer::Closed,
};

/// Done when replicated state has the task's effect. Otherwise the task is parked, because only a
/// change of its own run can bring that effect.
pub async fn verify(shard: &Shard, task: &QueuedTask) -> Outcome {
    let kind = &task.task.kind;
    // A cluster that was just deposed refuses confirmed reads. The task would then back off, and a
    // failover wakes only parked tasks.
    match shard
        .unconfirmed()
        .read(&task.run, |ms| is_owed(ms, kind))
        .await
    {
        Ok(true) => Outcome::Park,
        Ok(false) => Outcome::Done,
        Err(error) => after_read(error),
    }
}

fn is_owed(ms: &MutableState, kind: &TaskKind) -> bool {
    match kind {
        TaskKind::UserTimer { started_event_id } => {
            ms.is_running()
                && ms
                    .timers
                    .values()
                    .any(|t| t.started_event_id == *started_event_id)
        }
        TaskKind::WorkflowTask { .. } => {
            ms.is_pending(kind) || ms.task_in_flight().is_some_and(|task| task.kind == *kind)
        }
        kind => ms.is_pending(kind),
    }
}

/// A child was started, and its first workflow task released, when both runs' states say so. One that has ended meanwhile
/// has to tell its parent: after a failover it is asked to.
pub async fn verify_child(
    history: &HistoryClient,
    shard: &Shard,
    task: &QueuedTask,
    initiated: EventId,
) -> Outcome {
    let look = |ms: &MutableState| (ms.is_running(), ms.children.get(&initiated).cloned());
    let (waits, child) = match shard.unconfirmed().read(&task.run, look).await {
        Ok((waits, Some(child))) if child.started_event_id != EventId::default() => (waits, child),
        // Also if the parent has closed: the child may exist, and only this task applies its policy.
        Ok((_, Some(_))) => return Outcome::Park,
        Ok((_, None)) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    let namespace_id = match child.namespace_id.is_empty() {
        true => task.run.namespace_id.as_str(),
        false => &child.namespace_id,
    };
    let first = match describe(history, namespace_id, first_run(&child)).await {
        Ok(first) if was_released(&first) => first,
        Ok(_) => return Outcome::Wait,
        // Not replicated yet, or deleted since.
        Err(status) if status.code() == Code::NotFound => return Outcome::Wait,
        Err(_) => return Outcome::Retry(SOON),
    };
    if !waits || is_open(&first) {
        return Outcome::Done;
    }
    let current = WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: String::new(),
    };
    match describe(history, namespace_id, current).await {
        Ok(last) if is_open(&last) && first_run_of(&last) == child.run_id.as_str() => Outcome::Done,
        Ok(_) => Outcome::Wait,
        Err(_) => Outcome::Retry(SOON),
    }
}

pub(super) fn first_run_of(found: &public::DescribeWorkflowExecutionResponse) -> &str {
    let info = found.workflow_execution_info.as_ref();
    info.map_or("", |info| &info.first_run_id)
}

pub(super) fn is_open(found: &public::DescribeWorkflowExecutionResponse) -> bool {
    let info = found.workflow_execution_info.as_ref();
    info.is_some_and(|i| is_open_status(i.status()))
}

/// Four events hold at least one workflow task, unless three signals overtook it.
fn was_released(found: &public::DescribeWorkflowExecutionResponse) -> bool {
    let info = found.workflow_execution_info.as_ref();
    found.pending_workflow_task.is_some()
        || !is_open(found)
        || info.is_some_and(|i| i.history_length >= 4)
}

/// A closed run has told its parent, and its children follow its policy, when their state says so.
pub async fn verify_close(history: &HistoryClient, closed: &Closed) -> Outcome {
    if let Some(parent) = closed.parent_to_notify() {
        let namespace = parent.key.namespace_id.as_str();
        let execution = crate::poll::execution(&parent.key);
        let initiated = parent.initiated_event_id.get();
        match describe(history, namespace, execution).await {
            Ok(found) => {
                let info = found.workflow_execution_info.as_ref();
                let is_behind = info.is_none_or(|info| info.history_length < initiated);
                let mut pending = found.pending_children.iter();
                let waits =
                    pending.any(|c| c.initiated_id == initiated && closed.is_child(&c.run_id));
                if is_behind || waits {
                    return Outcome::Wait;
                }
            }
            // Not replicated yet: after a failover it may need to be told. If it was deleted, this run's own retention ends
            // the wait.
            Err(status) if status.code() == Code::NotFound => return Outcome::Wait,
            Err(_) => return Outcome::Retry(SOON),
        }
    }
    if let Some(call) = closed.schedule_to_notify() {
        match schedule_waits(history, call).await {
            Ok(true) => return Outcome::Wait,
            Ok(false) => {}
            Err(_) => return Outcome::Retry(SOON),
        }
    }
    for child in &closed.children {
        match describe(history, &child.namespace_id, first_run(child)).await {
            Ok(found) if !follows(child.parent_close_policy, &found) => return Outcome::Wait,
            Ok(_) => {}
            Err(status) if status.code() == Code::NotFound => return Outcome::Wait,
            Err(_) => return Outcome::Retry(SOON),
        }
    }
    Outcome::Done
}

/// Whether an open run of this cluster still waits for the end of a closed one, or should have followed it. Unlike
/// [`verify_close`] this does not count on runs that may yet arrive, so it holds only for as long as the open one lives.
pub async fn is_awaited(history: &HistoryClient, closed: &Closed) -> Result<bool, Status> {
    let find = async |namespace_id: &str, run| match describe(history, namespace_id, run).await {
        Ok(found) => Ok(Some(found).filter(is_open)),
        Err(status) if matches!(status.code(), Code::NotFound | Code::DataLoss) => Ok(None),
        Err(status) => Err(status),
    };
    if let Some(parent) = closed.parent_to_notify() {
        let run = crate::poll::execution(&parent.key);
        let found = find(parent.key.namespace_id.as_str(), run).await?;
        if found
            .iter()
            .flat_map(|found| &found.pending_children)
            .any(|child| {
                child.initiated_id == parent.initiated_event_id.get()
                    && child.workflow_id == closed.key.workflow_id.as_str()
                    && closed.is_child(&child.run_id)
            })
        {
            return Ok(true);
        }
    }
    for child in &closed.children {
        let found = find(&child.namespace_id, first_run(child)).await?;
        if found.is_some_and(|found| !follows(child.parent_close_policy, &found)) {
            return Ok(true);
        }
    }
    match closed.schedule_to_notify() {
        Some(call) => schedule_waits(history, call).await,
        None => Ok(false),
    }
}

fn first_run(child: &ChildExecutionInfo) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: child.run_id.as_str().to_owned(),
    }
}

/// Whether the schedule that started a closed workflow still counts it as running.
async fn schedule_waits(
    history: &HistoryClient,
    call: RecordScheduledWorkflowClosedRequest,
) -> Result<bool, Status> {
    let describe = DescribeScheduleRequest {
        namespace_id: call.namespace_id,
        execution: call.execution,
    };
    let found = match history.describe_schedule(describe).await {
        Ok(found) => found.info.unwrap_or_default(),
        Err(status) if status.code() == Code::NotFound => return Ok(false),
        Err(status) => return Err(status),
    };
    let closed = call.closed.unwrap_or_default();
    let is_it =
        |e: &WorkflowExecution| e.workflow_id == closed.workflow_id && e.run_id == closed.run_id;
    Ok(found.running_workflows.iter().any(is_it))
}

fn is_open_status(status: WorkflowExecutionStatus) -> bool {
    use WorkflowExecutionStatus::{Paused, Running};
    matches!(status, Running | Paused)
}

fn follows(policy: ParentClosePolicy, found: &public::DescribeWorkflowExecutionResponse) -> bool {
    let extended = found.workflow_extended_info.as_ref();
    let is_asked = extended.is_some_and(|e| e.cancel_requested);
    !is_open(found) || (policy == ParentClosePolicy::RequestCancel && is_asked)
}

pub(super) async fn describe(
    history: &HistoryClient,
    namespace_id: &str,
    execution: WorkflowExecution,
) -> Result<public::DescribeWorkflowExecutionResponse, Status> {
    let request = public::DescribeWorkflowExecutionRequest {
        execution: Some(execution),
        ..Default::default()
    };
    let call = DescribeWorkflowExecutionRequest {
        namespace_id: namespace_id.to_owned(),
        request: Some(request),
    };
    history.describe_workflow_execution(call).await
}
