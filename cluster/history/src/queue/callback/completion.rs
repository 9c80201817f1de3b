//! How a workflow, an update or a standalone activity has ended, as the completion of a Nexus operation. Why a workflow was terminated is nobody's business outside.

use cluster_core::component::update::UpdateStage;
use cluster_nexus::{failure::in_state, link};
use proto_ids::RunKey;
use proto_messages::{
    meridian::nexus::v1::Completion,
    temporal::api::{
        activity::v1::{ActivityExecutionOutcome, activity_execution_outcome},
        common::v1::Payloads,
        enums::v1::EventType,
        failure::v1::{CanceledFailureInfo, Failure, failure::FailureInfo},
        history::v1::{HistoryEvent, history_event::Attributes as A},
        update::v1::outcome::Value,
    },
    time,
};

use super::Call;
use crate::api::update::abandoned;

/// A result, or why there is none.
type End = Result<Option<Payloads>, Box<Failure>>;

/// The completion. The event is the one that closed the run; `None` when it is no such event.
pub(super) fn of(
    run: &RunKey,
    namespace: &str,
    call: &Call,
    closed: HistoryEvent,
) -> Option<Completion> {
    // Where history tells of the operation's beginning: the run's first event, or the event with the request id.
    let begun = match (call.request_id.as_str(), &call.update) {
        _ if call.activity_outcome.is_some() => link::to_activity(namespace, run),
        ("", _) => link::to_event(namespace, run, EventType::WorkflowExecutionStarted, 1),
        (id, Some(_)) => link::to_request(
            namespace,
            run,
            EventType::WorkflowExecutionUpdateAccepted,
            id,
        ),
        (id, None) => link::to_request(
            namespace,
            run,
            EventType::WorkflowExecutionOptionsUpdated,
            id,
        ),
    };
    let mut completion = Completion {
        start_time: Some(time::to_proto(call.started)),
        close_time: closed.event_time,
        links: vec![begun],
        ..Completion::default()
    };
    let end = match (&call.activity_outcome, &call.update) {
        (Some(outcome), _) => end_of_activity(outcome, &closed),
        (None, Some(stage)) => end_of_update(stage, closed),
        (None, None) => end_of(closed)?,
    };
    match end {
        // An operation has one result.
        Ok(result) => completion.result = result.and_then(|all| all.payloads.into_iter().next()),
        Err(failure) => completion.failure = Some(*failure),
    }
    Some(completion)
}

fn end_of(closed: HistoryEvent) -> Option<End> {
    let (message, info) = match closed.attributes? {
        A::WorkflowExecutionCompletedEventAttributes(a) => return Some(Ok(a.result)),
        A::WorkflowExecutionFailedEventAttributes(a) => {
            return Some(failed(a.failure.unwrap_or_default()));
        }
        A::WorkflowExecutionCanceledEventAttributes(a) => {
            let info = CanceledFailureInfo {
                details: a.details,
                ..Default::default()
            };
            ("operation canceled", FailureInfo::CanceledFailureInfo(info))
        }
        A::WorkflowExecutionTerminatedEventAttributes(_) => (
            "operation terminated",
            FailureInfo::TerminatedFailureInfo(Default::default()),
        ),
        A::WorkflowExecutionTimedOutEventAttributes(_) => (
            "operation exceeded internal timeout",
            FailureInfo::TimeoutFailureInfo(Default::default()),
        ),
        _ => return None,
    };
    Some(Err(Box::new(Failure {
        message: message.to_owned(),
        failure_info: Some(info),
        ..Default::default()
    })))
}

fn end_of_activity(outcome: &ActivityExecutionOutcome, closed: &HistoryEvent) -> End {
    use activity_execution_outcome::Value;
    let is_canceled = closed.event_type() == EventType::WorkflowExecutionCanceled;
    match outcome.value.clone() {
        Some(Value::Failure(failure)) if is_canceled => Err(Box::new(failure)),
        Some(Value::Failure(failure)) => failed(failure),
        Some(Value::Result(result)) => Ok(Some(result)),
        None => Ok(None),
    }
}

fn end_of_update(stage: &UpdateStage, event: HistoryEvent) -> End {
    match (event.attributes, stage) {
        (Some(A::WorkflowExecutionUpdateCompletedEventAttributes(a)), _) => {
            match a.outcome.and_then(|outcome| outcome.value) {
                Some(Value::Failure(failure)) => failed(failure),
                Some(Value::Success(result)) => Ok(Some(result)),
                None => Ok(None),
            }
        }
        (_, UpdateStage::Abandoned | UpdateStage::Closed { .. }) => failed(abandoned()),
        // No event tells why.
        _ => failed(Failure {
            message: "Workflow Update was rejected.".to_owned(),
            ..Default::default()
        }),
    }
}

fn failed(failure: Failure) -> End {
    Err(Box::new(in_state("failed", failure)))
}
