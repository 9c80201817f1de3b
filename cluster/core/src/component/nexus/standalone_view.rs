//! Describes a standalone Nexus operation from its run's state and events.

use proto_ids::Timestamp;
use proto_messages::{
    standalone_operation,
    temporal::api::{
        enums::v1::PendingNexusOperationState as State,
        failure::v1::{Failure, TerminatedFailureInfo, failure::FailureInfo},
        history::v1::HistoryEvent,
        nexus::v1::{NexusOperationExecutionCancellationInfo, NexusOperationExecutionInfo},
        workflow::v1::PendingNexusOperationInfo,
        workflowservice::v1::{
            DescribeNexusOperationExecutionResponse as Description,
            describe_nexus_operation_execution_response::Outcome,
        },
    },
    time::duration_from_proto,
};

use super::{answer::is_report, describe};
use crate::{
    MutableState,
    component::marker,
    event::Attributes as A,
    view::{at, lasting},
};

impl MutableState {
    /// Describes a standalone operation, given all events of its run. The result has the input and
    /// the outcome, no long poll token, and search attributes by their stored names.
    pub fn describe_operation(&self, events: Vec<HistoryEvent>, now: Timestamp) -> Description {
        let recorded = events.iter().find_map(|event| match &event.attributes {
            Some(A::MarkerRecordedEventAttributes(a)) => marker::detail(event, a).ok(),
            _ => None,
        });
        let pending = || Some(describe::told(self.nexus_operations.values().next()?, now));
        let mut description = Description {
            run_id: self.key.run_id.to_string(),
            info: Some(self.operation_info(recorded.or_else(pending).unwrap_or_default(), now)),
            ..Default::default()
        };
        for event in events {
            add_event(&mut description, event);
        }
        if let Some(info) = description.info.as_mut().filter(|_| !self.is_running()) {
            info.set_state(State::Unspecified);
            info.next_attempt_schedule_time = None;
        }
        description
    }

    fn operation_info(
        &self,
        state: PendingNexusOperationInfo,
        now: Timestamp,
    ) -> NexusOperationExecutionInfo {
        let (start, run) = (&self.start, &self.execution_info);
        let timeout = duration_from_proto(state.schedule_to_close_timeout.as_ref());
        let end = if self.is_running() {
            now
        } else {
            run.close_time
        };
        // Unlike a workflow's description, this one counts the attempt in flight.
        let in_flight = i32::from(state.state() == State::Scheduled);
        let cancellation_info =
            state
                .cancellation_info
                .map(|info| NexusOperationExecutionCancellationInfo {
                    requested_time: info.requested_time,
                    state: info.state,
                    attempt: info.attempt,
                    last_attempt_complete_time: info.last_attempt_complete_time,
                    last_attempt_failure: info.last_attempt_failure,
                    next_attempt_schedule_time: info.next_attempt_schedule_time,
                    ..Default::default()
                });
        NexusOperationExecutionInfo {
            operation_id: self
                .key
                .workflow_id
                .operation_id()
                .unwrap_or_default()
                .to_owned(),
            run_id: self.key.run_id.to_string(),
            endpoint: state.endpoint,
            service: state.service,
            operation: state.operation,
            status: standalone_operation::status(run.status).into(),
            state: state.state,
            schedule_to_close_timeout: state.schedule_to_close_timeout,
            schedule_to_start_timeout: state.schedule_to_start_timeout,
            start_to_close_timeout: state.start_to_close_timeout,
            attempt: state.attempt.saturating_add(in_flight),
            last_attempt_complete_time: state.last_attempt_complete_time,
            last_attempt_failure: state.last_attempt_failure,
            next_attempt_schedule_time: state.next_attempt_schedule_time,
            cancellation_info,
            schedule_time: at(start.start_time),
            expiration_time: at(start.start_time.plus(timeout)).filter(|_| !timeout.is_zero()),
            close_time: at(run.close_time),
            execution_duration: lasting(end.since(start.start_time)),
            state_transition_count: run.state_transition_count,
            state_size_bytes: run.history_size,
            search_attributes: Some(standalone_operation::own_attributes(
                run.search_attributes.clone(),
            )),
            user_metadata: start.user_metadata.clone(),
            identity: start.identity.clone(),
            ..Default::default()
        }
    }
}

fn add_event(description: &mut Description, mut event: HistoryEvent) {
    let info = description.info.get_or_insert_default();
    info.links.append(&mut event.links);
    let outcome = event.attributes.as_ref().and_then(outcome_of);
    // The handler's first report ends the attempt that the recorded state shows as in flight.
    if is_report(&event) && info.state() != State::Started {
        info.set_state(State::Started);
        info.last_attempt_complete_time = event.event_time;
        info.last_attempt_failure = match &outcome {
            Some(Outcome::Failure(failure)) => Some(failure.clone()),
            _ => None,
        };
    }
    description.outcome = outcome.or(description.outcome.take());
    match event.attributes {
        Some(A::NexusOperationScheduledEventAttributes(a)) => {
            (info.request_id, info.nexus_header) = (a.request_id, a.nexus_header);
            description.input = a.input;
        }
        Some(A::NexusOperationStartedEventAttributes(a)) => {
            info.operation_token = a.operation_token
        }
        Some(A::WorkflowExecutionCancelRequestedEventAttributes(a)) => {
            info.cancellation_info.get_or_insert_default().reason = a.cause;
        }
        _ => {}
    }
}

fn outcome_of(attributes: &A) -> Option<Outcome> {
    // Events wrap the handler's failure in one that names the operation.
    let cause = |failure: &Option<Failure>| Some(Outcome::Failure(*failure.clone()?.cause?));
    match attributes {
        A::NexusOperationCompletedEventAttributes(a) => {
            Some(Outcome::Result(a.result.clone().unwrap_or_default()))
        }
        A::NexusOperationFailedEventAttributes(a) => cause(&a.failure),
        A::NexusOperationCanceledEventAttributes(a) => cause(&a.failure),
        A::NexusOperationTimedOutEventAttributes(a) => cause(&a.failure),
        A::WorkflowExecutionTerminatedEventAttributes(a) => Some(Outcome::Failure(Failure {
            message: a.reason.clone(),
            failure_info: Some(FailureInfo::TerminatedFailureInfo(TerminatedFailureInfo {
                identity: a.identity.clone(),
            })),
            ..Default::default()
        })),
        _ => None,
    }
}
