//! Nexus operations as DescribeWorkflowExecution shows them. Attempts are counted when they have ended, the one that was answered, too.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    enums::v1::{
        NexusOperationCancellationState as Canceling, PendingNexusOperationState as State,
    },
    workflow::v1::{NexusOperationCancellationInfo, PendingNexusOperationInfo},
    workflowservice::v1::DescribeWorkflowExecutionResponse,
};

use super::{Cancellation, NexusOperationInfo};
use crate::{MutableState, view::at};

pub(super) fn describe(
    ms: &MutableState,
    now: Timestamp,
    response: &mut DescribeWorkflowExecutionResponse,
) {
    response.pending_nexus_operations = ms
        .nexus_operations
        .values()
        .map(|operation| told(operation, now))
        .collect();
}

#[expect(deprecated, reason = "older clients read the token there")]
pub(super) fn told(operation: &NexusOperationInfo, now: Timestamp) -> PendingNexusOperationInfo {
    let (attempts, started) = (&operation.start, operation.started_time);
    let state = match started {
        Some(_) => State::Started,
        None if now < attempts.next => State::BackingOff,
        None => State::Scheduled,
    };
    PendingNexusOperationInfo {
        endpoint: operation.endpoint.clone(),
        service: operation.service.clone(),
        operation: operation.operation.clone(),
        operation_id: operation.operation_token.clone(),
        operation_token: operation.operation_token.clone(),
        scheduled_event_id: operation.scheduled_event_id.get(),
        scheduled_time: at(operation.scheduled_time),
        schedule_to_close_timeout: operation.schedule_to_close_timeout,
        schedule_to_start_timeout: operation.schedule_to_start_timeout,
        start_to_close_timeout: operation.start_to_close_timeout,
        state: state.into(),
        attempt: attempts.failures.saturating_add(started.is_some().into()),
        last_attempt_complete_time: at(started.unwrap_or(attempts.last)),
        last_attempt_failure: attempts.last_failure.clone().filter(|_| started.is_none()),
        next_attempt_schedule_time: at(attempts.next).filter(|_| state == State::BackingOff),
        cancellation_info: operation
            .cancellation
            .as_ref()
            .map(|c| cancellation(c, started, now)),
        ..PendingNexusOperationInfo::default()
    }
}

fn cancellation(
    of: &Cancellation,
    started: Option<Timestamp>,
    now: Timestamp,
) -> NexusOperationCancellationInfo {
    let (attempts, answered) = (&of.attempts, of.answered_time);
    let state = match (answered, &of.refusal) {
        (Some(_), None) => Canceling::Succeeded,
        (Some(_), Some(_)) => Canceling::Failed,
        _ if started.is_none() => Canceling::Unspecified,
        _ if now < attempts.next => Canceling::BackingOff,
        _ => Canceling::Scheduled,
    };
    NexusOperationCancellationInfo {
        requested_time: at(of.requested_time),
        state: state.into(),
        attempt: attempts.failures.saturating_add(answered.is_some().into()),
        last_attempt_complete_time: at(answered.unwrap_or(attempts.last)),
        last_attempt_failure: if answered.is_some() {
            &of.refusal
        } else {
            &attempts.last_failure
        }
        .clone(),
        next_attempt_schedule_time: at(attempts.next).filter(|_| state == Canceling::BackingOff),
        ..NexusOperationCancellationInfo::default()
    }
}
