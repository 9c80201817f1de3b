//! The attempts of a workflow task: how one starts, and how it ends without a completion.

use proto_messages::temporal::api::{
    enums::v1::{TimeoutType, WorkflowTaskFailedCause},
    failure::v1::Failure,
    history::v1::{WorkflowTaskFailedEventAttributes, WorkflowTaskTimedOutEventAttributes},
    protocol::v1::Message,
};

use super::{WorkflowTask, problem::Problem};
use crate::{
    Refusal,
    decision::Decision,
    event::Attributes,
    limits::SERVER,
    message::Carry,
    task::{TaskKind, Timeout},
};

/// Why and by whom a workflow task failed.
pub(crate) struct Failed {
    pub(crate) cause: WorkflowTaskFailedCause,
    pub(crate) failure: Option<Failure>,
    pub(crate) identity: String,
    pub(crate) binary_checksum: String,
}

impl Failed {
    /// The server fails it.
    pub(crate) fn by_server(cause: WorkflowTaskFailedCause) -> Self {
        Self {
            cause,
            failure: None,
            identity: SERVER.to_owned(),
            binary_checksum: String::new(),
        }
    }
}

/// Starts the scheduled workflow task and returns the messages it carries, those that an earlier one carried in vain
/// only when `again`.
pub(super) fn start_pending(
    decision: &mut Decision<'_>,
    request_id: &str,
    identity: &str,
    again: bool,
) -> Result<Vec<Message>, Refusal> {
    let task = decision.ms.execution_info.workflow_task.as_ref();
    if task.is_some_and(WorkflowTask::is_outside_history) {
        start_outside_history(decision, request_id, identity);
    } else {
        decision.start_workflow_task(request_id, identity)?;
    }
    let carry = if again {
        Carry::Unanswered
    } else {
        Carry::Unsent
    };
    Ok(decision.ms.send_messages(carry))
}

/// Starts an attempt that history does not hold.
fn start_outside_history(decision: &mut Decision<'_>, request_id: &str, identity: &str) {
    let now = decision.now();
    let version = decision.version();
    let reasons = decision.ms.suggests_continue_as_new(decision.ctx.limits);
    decision
        .ms
        .announce_target_version(&decision.ctx.limits.deployments);
    let execution_info = &mut decision.ms.execution_info.0;
    let Some(task) = execution_info.workflow_task.as_mut() else {
        return;
    };
    task.version = version;
    task.started_event_id = task.scheduled_event_id.next();
    task.started_time = now;
    task.request_id = request_id.to_owned();
    task.identity = identity.to_owned();
    task.suggest_continue_as_new = !reasons.is_empty();
    task.suggest_continue_as_new_reasons = reasons.into_vec();
    task.history_size = execution_info.history_size;
    let kind = TaskKind::WorkflowTaskTimeout {
        scheduled_event_id: task.scheduled_event_id,
        attempt: task.attempt,
        timeout: Timeout::StartToClose,
    };
    let at = now.plus(task.timeout);
    let speculative = task.speculative;
    decision.add_task(Some(at), kind);
    if speculative {
        decision.change_in_memory();
    } else {
        decision.change();
    }
}

/// Ends the started attempt with a failure: an event for the first attempt, state alone for later ones.
pub(crate) fn end_attempt(decision: &mut Decision<'_>, failed: Failed) -> Result<(), Refusal> {
    let Some(task) = &decision.ms.execution_info.workflow_task else {
        return Ok(());
    };
    if task.attempt > 1 {
        next_transient(decision, Problem::Failed(failed.cause));
        return Ok(());
    }
    #[expect(
        deprecated,
        reason = "workers without versioning tell their build only here"
    )]
    let attributes = WorkflowTaskFailedEventAttributes {
        scheduled_event_id: task.scheduled_event_id.get(),
        started_event_id: task.started_event_id.get(),
        cause: failed.cause.into(),
        failure: failed.failure,
        identity: failed.identity,
        binary_checksum: failed.binary_checksum,
        ..Default::default()
    };
    decision
        .write(Attributes::WorkflowTaskFailedEventAttributes(attributes))
        .map(|_| ())
}

/// Moves on to another attempt without an event.
pub(super) fn next_transient(decision: &mut Decision<'_>, problem: Problem) {
    let next = decision.ms.execution_info.next_event_id;
    let (now, version, limits) = (decision.now(), decision.version(), decision.ctx.limits);
    let is_cause = |of| matches!(problem, Problem::Failed(cause) if cause == of);
    if is_cause(WorkflowTaskFailedCause::FailoverCloseCommand) || decision.ms.is_paused() {
        decision.ms.execution_info.0.workflow_task = None;
        decision.ms.execution_info.0.workflow_task_attempt = 1;
        decision.ms.execution_info.0.sticky = None;
    } else {
        decision.ms.execution_info.0.close_attempted |=
            is_cause(WorkflowTaskFailedCause::UnhandledCommand);
        if decision.ms.add_problem(problem, limits) {
            decision.add_task(None, TaskKind::Visibility);
        }
        decision
            .ms
            .next_workflow_task_attempt(next, now, version, limits);
        decision.add_workflow_task();
    }
    decision.ms.execution_info.0.workflow_task_heartbeat_since = Default::default();
    decision.change();
}

/// The server ends the pending attempt, started or not.
pub(crate) fn end_by_server(
    decision: &mut Decision<'_>,
    cause: WorkflowTaskFailedCause,
) -> Result<(), Refusal> {
    end_attempt(decision, Failed::by_server(cause))
}

/// The server takes a started workflow task away from its worker; one that was not started is left, unless it is
/// speculative.
pub(crate) fn fail_in_flight(
    decision: &mut Decision<'_>,
    cause: WorkflowTaskFailedCause,
) -> Result<(), Refusal> {
    if decision.ms.has_started_workflow_task() {
        return end_attempt(decision, Failed::by_server(cause));
    }
    decision.drop_speculative();
    Ok(())
}

/// Writes that the first attempt timed out.
pub(crate) fn write_timed_out(
    decision: &mut Decision<'_>,
    timeout_type: TimeoutType,
) -> Result<(), Refusal> {
    let Some(task) = &decision.ms.execution_info.workflow_task else {
        return Ok(());
    };
    let attributes = WorkflowTaskTimedOutEventAttributes {
        scheduled_event_id: task.scheduled_event_id.get(),
        started_event_id: task.started_event_id.get(),
        timeout_type: timeout_type.into(),
    };
    decision
        .write(Attributes::WorkflowTaskTimedOutEventAttributes(attributes))
        .map(|_| ())
}

/// A buffer over its limit is written to history, at the price of the workflow task in flight.
pub(crate) fn limit_buffer(decision: &mut Decision<'_>) -> Result<(), Refusal> {
    let limits = decision.ctx.limits;
    let buffered = &decision.ms.buffered;
    if buffered.is_empty() {
        return Ok(());
    }
    let bytes: usize = buffered.iter().map(prost::Message::encoded_len).sum();
    if buffered.len() <= limits.buffered_events_limit && bytes <= limits.buffered_events_size_limit
    {
        return Ok(());
    }
    fail_in_flight(decision, WorkflowTaskFailedCause::ForceCloseCommand)?;
    decision.flush_and_reschedule()
}
