//! A run closed: its parent or the schedule that started it is notified, and the parent-close policies of its children are
//! applied.

mod inherited;

use proto_ids::{EventId, RunId, RunKey, Timestamp};
use proto_messages::{
    meridian::{
        history::v1::{self as internal, RecordScheduledWorkflowClosedRequest},
        record::v1::ActionClosed,
    },
    schedule,
    temporal::api::{
        common::v1::WorkflowExecution,
        enums::v1::{ParentClosePolicy, WorkflowExecutionStatus},
        history::v1::{HistoryEvent, history_event::Attributes},
        workflowservice::v1 as public,
    },
};
use tonic::{Code, Status};

use cluster_core::{
    MutableState, PARENT_CLOSE_REASON,
    component::{child::ChildExecutionInfo, start::Parent},
    version::BranchToken,
};
use cluster_shard::{Outcome, ReadError, Shard};

use self::inherited::InheritedClose;
use super::namespace_name;
use crate::{
    change::{IDENTITY, RESETTER},
    events,
    metrics::CompletionMeters,
    poll,
    queue::{
        ExecutorDeps, displaced,
        outcome::{after_call, after_read},
    },
};

/// The part of a closed run that others have to know.
pub struct Closed {
    /// The run.
    pub key: RunKey,
    branch: BranchToken,
    status: WorkflowExecutionStatus,
    parent: Option<Parent>,
    first_run_id: RunId,
    scheduled_by: Option<String>,
    new_run_id: RunId,
    reset_run_id: RunId,
    /// By the wall clock.
    close_time: Timestamp,
    was_reset: bool,
    is_displaced: bool,
    is_global: bool,
    may_have_lost: bool,
    is_workflow: bool,
    /// The first event of the closing batch, and the close event.
    close_event_ids: (EventId, EventId),
    /// The event that closed it; set when another run has to be notified of it.
    event: Option<HistoryEvent>,
    /// Started children that must follow.
    pub children: Vec<ChildExecutionInfo>,
}

impl Closed {
    /// As far as its state tells; `None` while it is open.
    pub fn of(ms: &MutableState) -> Option<Self> {
        (!ms.is_running()).then(|| closed(ms))
    }

    /// Whether a parent's pending child, known by this run id, is this run's chain. A child whose
    /// start the parent has not recorded yet has an empty run id, and may be.
    pub fn is_child(&self, run_id: &str) -> bool {
        ["", self.first_run_id.as_str(), self.key.run_id.as_str()].contains(&run_id)
    }

    /// The parent, when this end is the chain's end: a run that continues, or that a reset replaced, goes
    /// on being the same child.
    pub fn parent_to_notify(&self) -> Option<&Parent> {
        self.parent.as_ref().filter(|_| !self.goes_on())
    }

    /// The schedule that started it, when this end is the chain's end, and what it has to know.
    pub fn schedule_to_notify(&self) -> Option<RecordScheduledWorkflowClosedRequest> {
        let id = self.scheduled_by.as_ref().filter(|_| !self.goes_on())?;
        let attributes = self.event.as_ref().and_then(|e| e.attributes.as_ref());
        let (result, failure) = match attributes {
            Some(Attributes::WorkflowExecutionCompletedEventAttributes(a)) => {
                (a.result.clone(), None)
            }
            Some(Attributes::WorkflowExecutionFailedEventAttributes(a)) => {
                (None, a.failure.clone())
            }
            _ => (None, None),
        };
        let execution = WorkflowExecution {
            workflow_id: schedule::workflow_id(id),
            run_id: String::new(),
        };
        Some(RecordScheduledWorkflowClosedRequest {
            namespace_id: self.key.namespace_id.to_string(),
            execution: Some(execution),
            closed: Some(ActionClosed {
                workflow_id: self.key.workflow_id.to_string(),
                run_id: self.first_run_id.to_string(),
                status: self.status.into(),
                result,
                failure,
            }),
        })
    }

    fn concerns_others(&self) -> bool {
        self.parent.is_some() || !self.children.is_empty() || self.scheduled_by.is_some()
    }

    fn goes_on(&self) -> bool {
        self.status == WorkflowExecutionStatus::ContinuedAsNew
            || !self.new_run_id.is_empty()
            || self.was_reset
    }
}

/// Looks at the run; `None` when it is open or gone, or when no other run has to be notified of its end.
pub async fn look(shard: &Shard, run: &RunKey) -> Result<Option<Closed>, Outcome> {
    match read(shard, run).await? {
        Some(closed) => with_close_event(shard, run, closed).await,
        None => Ok(None),
    }
}

async fn read(shard: &Shard, run: &RunKey) -> Result<Option<Closed>, Outcome> {
    match shard.read(run, Closed::of).await {
        Err(ReadError::NotFound) => Ok(None),
        result => result.map_err(after_read),
    }
}

/// Loads the close event. Returns `None` if no other run has to be notified.
async fn with_close_event(
    shard: &Shard,
    run: &RunKey,
    mut closed: Closed,
) -> Result<Option<Closed>, Outcome> {
    let (batch, id) = closed.close_event_ids;
    if !closed.concerns_others() {
        return Ok(None);
    }
    if closed.may_have_lost && Box::pin(displaced::is_superseded(shard, run)).await? {
        return Ok(None);
    }
    let event = events::one(shard, run, &closed.branch, batch, id).await;
    let event = event.map_err(|error| after_call(&error, run))?;
    let is_ended_by_reset = matches!(&event.attributes,
        Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a)) if a.identity == RESETTER);
    if is_ended_by_reset || has_reset_run(shard, &closed).await? {
        closed.was_reset = true;
        // The new run takes them over.
        closed.children.clear();
    }
    closed.event = Some(event);
    Ok(Some(closed))
}

/// Whether the run was reset after it had closed. A deletion or a restore repeats its close, which
/// would then end the children of the new run, and report an end that has been undone.
async fn has_reset_run(shard: &Shard, closed: &Closed) -> Result<bool, Outcome> {
    if closed.reset_run_id.is_empty() {
        return Ok(false);
    }
    // A copy can name a reset that followed its time, so the reset run must exist. If that run has
    // been deleted and restored, the current run stands for it.
    let is_successor = |run: &MutableState| {
        run.key.run_id != closed.key.run_id && run.start.first_run_id == closed.first_run_id
    };
    for run_id in [closed.reset_run_id.clone(), RunId::default()] {
        let is_named = !run_id.is_empty();
        let key = RunKey {
            run_id,
            ..closed.key.clone()
        };
        match Box::pin(shard.read(&key, is_successor)).await {
            Ok(is_successor) => return Ok(is_named || is_successor),
            Err(ReadError::NotFound) => {}
            Err(error) => return Err(after_read(error)),
        }
    }
    Ok(false)
}

fn closed(ms: &MutableState) -> Closed {
    let follow = ms.children.values().filter(|c| {
        c.started_event_id.get() > 0 && c.parent_close_policy != ParentClosePolicy::Abandon
    });
    let children = follow.cloned().map(|mut c| {
        if c.namespace_id.is_empty() {
            c.namespace_id = ms.key.namespace_id.as_str().to_owned();
        }
        c
    });
    Closed {
        key: ms.key.clone(),
        branch: ms.versions.current().branch.clone(),
        status: ms.execution_info.status,
        parent: ms.start.parent.clone(),
        first_run_id: ms.start.first_run_id.clone(),
        scheduled_by: ms.scheduled_by(),
        new_run_id: ms.execution_info.new_run_id.clone(),
        reset_run_id: ms.execution_info.reset_run_id.clone(),
        close_time: ms.wall_time(ms.execution_info.close_time),
        was_reset: false,
        is_displaced: ms.is_displaced(),
        is_global: ms.last_version().get() != 0,
        may_have_lost: displaced::may_have_lost(ms),
        is_workflow: ms.has_worker(),
        close_event_ids: (
            ms.execution_info.close_batch_first_event_id,
            ms.execution_info.close_event_id,
        ),
        event: None,
        children: children.collect(),
    }
}

/// Notifies the other runs without counting this one.
pub async fn close(deps: &ExecutorDeps, shard: &Shard, run: &RunKey) -> Outcome {
    match read(shard, run).await {
        Ok(Some(closed)) => notify_all(deps, shard, run, closed).await,
        Ok(None) => Outcome::Done,
        Err(outcome) => outcome,
    }
}

/// Executes the task, and counts the run once the task is done.
pub async fn execute(
    deps: &ExecutorDeps,
    meters: &CompletionMeters,
    shard: &Shard,
    run: &RunKey,
) -> Outcome {
    let closed = match read(shard, run).await {
        Ok(Some(closed)) => closed,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    let status = closed.is_workflow.then_some(closed.status);
    let outcome = match closed.concerns_others() {
        true => Box::pin(notify_all(deps, shard, run, closed)).await,
        false => Outcome::Done,
    };
    if let (Outcome::Done, Some(status)) = (&outcome, status)
        && let Some(namespace) = deps.registry.by_id(&run.namespace_id)
    {
        meters.count(namespace.name.as_str(), status);
    }
    outcome
}

async fn notify_all(deps: &ExecutorDeps, shard: &Shard, run: &RunKey, closed: Closed) -> Outcome {
    let mut closed = match with_close_event(shard, run, closed).await {
        Ok(Some(closed)) => closed,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    // The clean-up of a canceled child would run after the resume, and undo the original's work.
    let namespace = deps.registry.by_id(&run.namespace_id);
    if namespace.is_some_and(|it| it.is_inert_copy()) && InheritedClose::of(deps, &closed).is_none()
    {
        for child in &mut closed.children {
            child.parent_close_policy = ParentClosePolicy::Terminate;
        }
    }
    let mut outcome = Outcome::Done;
    if let Some(parent) = closed.parent_to_notify() {
        outcome = notify_parent(deps, &closed, parent).await;
    }
    if let Some(call) = closed.schedule_to_notify() {
        let told = notify_schedule(deps, &closed, call).await;
        if !matches!(told, Outcome::Done) {
            outcome = told;
        }
    }
    // A child that cannot be reached must not keep the others waiting.
    for child in &closed.children {
        let is_due = match InheritedClose::of(deps, &closed) {
            Some(inherited) => Box::pin(inherited.is_policy_due(deps, child)).await,
            None => Ok(true),
        };
        let applied = match is_due {
            Ok(true) => apply_policy(deps, &closed.key, child).await,
            Ok(false) => Outcome::Done,
            Err(error) => after_call(&error, run),
        };
        if !matches!(applied, Outcome::Done) {
            outcome = applied;
        }
    }
    outcome
}

async fn notify_parent(deps: &ExecutorDeps, closed: &Closed, parent: &Parent) -> Outcome {
    let key = &closed.key;
    match namespace_name(deps, key, parent.key.namespace_id.as_str()).await {
        Ok(Some(_)) => {}
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    }
    let call = internal::RecordChildExecutionCompletedRequest {
        namespace_id: parent.key.namespace_id.as_str().to_owned(),
        parent_execution: Some(poll::execution(&parent.key)),
        parent_initiated_event_id: parent.initiated_event_id.get(),
        parent_initiated_event_version: parent.initiated_event_version,
        child_execution: Some(poll::execution(key)),
        completion_event: closed.event.clone(),
        // Two children can have one initiated event after a fork of the parent's history, or if
        // the parent has been reset since a close that a copy repeats.
        child_first_run_id: if closed.is_global || InheritedClose::of(deps, closed).is_some() {
            closed.first_run_id.to_string()
        } else {
            String::new()
        },
        child_is_displaced: closed.is_displaced,
    };
    let told = deps.history.record_child_execution_completed(call).await;
    tracing::debug!(run = %key, parent = %parent.key, ?told, "a closed run tells its parent");
    match told {
        Ok(_) => Outcome::Done,
        Err(error) if error.code() == Code::NotFound => Outcome::Done,
        Err(error) => after_call(&error, key),
    }
}

async fn notify_schedule(
    deps: &ExecutorDeps,
    closed: &Closed,
    call: RecordScheduledWorkflowClosedRequest,
) -> Outcome {
    match deps.history.record_scheduled_workflow_closed(call).await {
        Ok(_) => Outcome::Done,
        // It was deleted, or the client that set the attribute made it up.
        Err(error) if matches!(error.code(), Code::NotFound | Code::InvalidArgument) => {
            Outcome::Done
        }
        Err(error) => after_call(&error, &closed.key),
    }
}

/// Makes one child follow its policy. The first run of the child's chain is named, so that any later run
/// of the chain follows and an unrelated run with the same id does not.
pub async fn apply_policy(
    deps: &ExecutorDeps,
    parent: &RunKey,
    child: &ChildExecutionInfo,
) -> Outcome {
    let namespace = match namespace_name(deps, parent, &child.namespace_id).await {
        Ok(Some(namespace)) => namespace,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    let done = match child.parent_close_policy {
        ParentClosePolicy::Abandon => return Outcome::Done,
        ParentClosePolicy::RequestCancel => request_cancel(deps, parent, child, namespace).await,
        _ => terminate(deps, parent, child, namespace).await,
    };
    match done {
        Ok(()) => Outcome::Done,
        Err(error) if error.code() == Code::NotFound => Outcome::Done,
        Err(error) => after_call(&error, parent),
    }
}

async fn terminate(
    deps: &ExecutorDeps,
    parent: &RunKey,
    child: &ChildExecutionInfo,
    namespace: String,
) -> Result<(), Status> {
    let call = internal::TerminateWorkflowExecutionRequest {
        namespace_id: child.namespace_id.clone(),
        request: Some(public::TerminateWorkflowExecutionRequest {
            namespace,
            workflow_execution: Some(current_run(child)),
            reason: PARENT_CLOSE_REASON.to_owned(),
            identity: IDENTITY.to_owned(),
            first_execution_run_id: child.run_id.as_str().to_owned(),
            ..Default::default()
        }),
        external_execution: Some(poll::execution(parent)),
        child_workflow_only: true,
        gateway_attempt: None,
    };
    deps.history
        .terminate_workflow_execution(call)
        .await
        .map(drop)
}

async fn request_cancel(
    deps: &ExecutorDeps,
    parent: &RunKey,
    child: &ChildExecutionInfo,
    namespace: String,
) -> Result<(), Status> {
    let call = internal::RequestCancelWorkflowExecutionRequest {
        namespace_id: child.namespace_id.clone(),
        request: Some(public::RequestCancelWorkflowExecutionRequest {
            namespace,
            workflow_execution: Some(current_run(child)),
            identity: IDENTITY.to_owned(),
            request_id: child.create_request_id.clone(),
            first_execution_run_id: child.run_id.as_str().to_owned(),
            ..Default::default()
        }),
        external_execution: Some(poll::execution(parent)),
        child_workflow_only: true,
        ..Default::default()
    };
    deps.history
        .request_cancel_workflow_execution(call)
        .await
        .map(drop)
}

fn current_run(child: &ChildExecutionInfo) -> WorkflowExecution {
    WorkflowExecution {
        workflow_id: child.workflow_id.clone(),
        run_id: String::new(),
    }
}
