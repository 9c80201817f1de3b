//! What becomes of an operation: the answers of its handler, its completion, its timeouts. An operation is named by its request
//! id, since another branch of the history may have another one at its event.

use std::time::Duration;

use prost::Message;
use proto_messages::temporal::api::{
    common::v1::{Link, Payload},
    enums::v1::TimeoutType,
    failure::v1::{Failure, NexusOperationFailureInfo, TimeoutFailureInfo, failure::FailureInfo},
    history::v1::{self as history, HistoryEvent},
};

use super::{NexusOperationInfo, apply::ended, attempts};
use crate::{
    MutableState, Refusal,
    decision::Decision,
    event::Attributes as A,
    limits::server_failure,
    request::Decide,
    task::{NexusCall, TaskKind, Timeout},
};

/// How an operation has ended, as its handler tells.
#[derive(Clone, Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for a call, in a boxed request"
)]
pub enum Ended {
    /// With this result.
    Succeeded(Option<Payload>),
    /// With this failure; canceled, if that says so.
    Failed(Failure),
}

/// How a call to a handler has ended.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The operation runs, and has this token.
    Started(String),
    /// It has ended at once.
    Ended(Ended),
    /// The handler knows that the operation is to be canceled.
    CancelTaken,
    /// The call was not taken.
    Refused {
        /// Why.
        failure: Failure,
        /// The pause before the next one, of which up to a fifth is left out by chance; `None` when there is none.
        again: Option<Duration>,
    },
}

/// A call to a handler has ended. Nothing changes when the call is owed no more.
#[derive(Clone, Debug)]
pub struct Answered {
    /// Names the operation.
    pub request_id: String,
    /// The call.
    pub call: NexusCall,
    /// The round of its task.
    pub round: i32,
    /// Its end.
    pub answer: Answer,
    /// What the handler has linked.
    pub links: Vec<Link>,
}

/// A handler tells that an operation has ended, perhaps before it has told of its start.
#[derive(Clone, Debug)]
pub struct CompleteOperation {
    /// Names the operation.
    pub request_id: String,
    /// What the handler calls it.
    pub operation_token: String,
    /// What the handler has linked.
    pub links: Vec<Link>,
    /// Its end.
    pub ended: Ended,
}

impl Decide for Answered {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let Some(operation) = by_request(decision.ms, &self.request_id) else {
            return Ok(());
        };
        let Some((_, attempts)) = operation.owed().filter(|(call, _)| *call == self.call) else {
            return Ok(());
        };
        let most = decision.ctx.limits.blob_size_error;
        let attributes = match (self.answer, self.call) {
            // Only the task that is owed has a successor, or calls would multiply.
            (Answer::Refused { again: Some(_), .. }, _) if attempts.round != self.round => {
                return Ok(());
            }
            (
                Answer::Refused {
                    failure,
                    again: Some(pause),
                },
                call,
            ) => {
                attempts::failed(decision, operation.scheduled_event_id, call, failure, pause);
                return Ok(());
            }
            (Answer::Refused { failure, .. }, NexusCall::Cancel) => {
                cancel_answered(&operation, Some(within(failure, most)))
            }
            (_, NexusCall::Cancel) => cancel_answered(&operation, None),
            (Answer::Started(token), _) => started(&operation, token),
            (Answer::Refused { failure, .. }, _) => end(&operation, Ended::Failed(failure), most),
            (Answer::Ended(ended), _) => end(&operation, ended, most),
            (Answer::CancelTaken, _) => {
                return Err(Refusal::Invalid(
                    "a start is answered like a request to cancel".into(),
                ));
            }
        };
        let mut event = decision.event(attributes);
        event.links = self.links;
        // Older SDKs do not know these events.
        event.worker_may_ignore = self.call == NexusCall::Cancel;
        decision.record_event(event)?;
        decision.schedule_workflow_task()
    }
}

impl Decide for CompleteOperation {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let mut operation =
            by_request(decision.ms, &self.request_id).ok_or(Refusal::OperationNotFound)?;
        let most = decision.ctx.limits.blob_size_error;
        if operation.started_time.is_none() {
            let mut event = decision.event(started(&operation, self.operation_token.clone()));
            event.links = self.links;
            decision.record_event(event)?;
            operation.operation_token = self.operation_token;
        }
        decision.record(end(&operation, self.ended, most))?;
        decision.schedule_workflow_task()
    }
}

/// Ends the operation whose timeout is due.
pub(super) fn time_out(decision: &mut Decision<'_>, task: &TaskKind) -> Result<(), Refusal> {
    let TaskKind::NexusTimeout {
        scheduled_event_id, ..
    } = task
    else {
        return Ok(());
    };
    let Some(operation) = decision.ms.nexus_operations.get(scheduled_event_id) else {
        return Ok(());
    };
    // By the state, since the task may be of another branch's operation.
    let due = operation
        .deadlines()
        .filter(|(at, _)| *at <= decision.now())
        .min();
    let timeout_type = match due.map(|(_, timeout)| timeout) {
        Some(Timeout::ScheduleToStart) => TimeoutType::ScheduleToStart,
        Some(Timeout::StartToClose) => TimeoutType::StartToClose,
        Some(_) => TimeoutType::ScheduleToClose,
        None => return Ok(()),
    };
    let info = TimeoutFailureInfo {
        timeout_type: timeout_type.into(),
        last_heartbeat_details: None,
    };
    let cause = Failure {
        message: "operation timed out".to_owned(),
        failure_info: Some(FailureInfo::TimeoutFailureInfo(info)),
        ..Failure::default()
    };
    let timed_out = history::NexusOperationTimedOutEventAttributes {
        scheduled_event_id: scheduled_event_id.get(),
        failure: Some(failure_of(operation, cause)),
        request_id: operation.request_id.clone(),
    };
    decision.record(A::NexusOperationTimedOutEventAttributes(timed_out))?;
    decision.schedule_workflow_task()
}

/// Whether the event is what a handler has reported of an operation. It does not report it again.
pub(crate) fn is_report(event: &HistoryEvent) -> bool {
    matches!(
        event.attributes,
        Some(
            A::NexusOperationStartedEventAttributes(_)
                | A::NexusOperationCompletedEventAttributes(_)
                | A::NexusOperationFailedEventAttributes(_)
                | A::NexusOperationCanceledEventAttributes(_)
        )
    )
}

/// Records the start or the end that another branch or run has of an operation, if this one waits for it. Returns whether it does.
pub(crate) fn reapply(decision: &mut Decision<'_>, event: HistoryEvent) -> Result<bool, Refusal> {
    let Some(attributes) = event.attributes else {
        return Ok(false);
    };
    let is_awaited = |id: i64, request_id: &str, is_start: bool| {
        let operation = by_request(decision.ms, request_id);
        operation.is_some_and(|o| {
            o.scheduled_event_id.get() == id && !(is_start && o.started_time.is_some())
        })
    };
    let is_awaited = match &attributes {
        A::NexusOperationStartedEventAttributes(a) => {
            is_awaited(a.scheduled_event_id, &a.request_id, true)
        }
        other => {
            ended(other).is_some_and(|(id, request_id)| is_awaited(id.get(), request_id, false))
        }
    };
    if is_awaited {
        let mut again = decision.event(attributes);
        again.links = event.links;
        decision.record_event(again)?;
    }
    Ok(is_awaited)
}

fn by_request(ms: &MutableState, request_id: &str) -> Option<NexusOperationInfo> {
    ms.nexus_operations
        .values()
        .find(|operation| operation.request_id == request_id)
        .cloned()
}

#[expect(deprecated, reason = "older SDKs read the token there")]
fn started(operation: &NexusOperationInfo, token: String) -> A {
    A::NexusOperationStartedEventAttributes(history::NexusOperationStartedEventAttributes {
        scheduled_event_id: operation.scheduled_event_id.get(),
        request_id: operation.request_id.clone(),
        operation_id: token.clone(),
        operation_token: token,
    })
}

/// The event that ends it. A payload may have `most` bytes.
fn end(operation: &NexusOperationInfo, ended: Ended, most: usize) -> A {
    let (scheduled_event_id, request_id) = (
        operation.scheduled_event_id.get(),
        operation.request_id.clone(),
    );
    let cause = match ended {
        Ended::Succeeded(Some(result)) if result.encoded_len() > most => {
            server_failure("result exceeds size limit".to_owned(), true)
        }
        Ended::Succeeded(result) => {
            let completed = history::NexusOperationCompletedEventAttributes {
                scheduled_event_id,
                result,
                request_id,
            };
            return A::NexusOperationCompletedEventAttributes(completed);
        }
        Ended::Failed(cause) => cause,
    };
    let is_canceled = matches!(
        cause.failure_info,
        Some(FailureInfo::CanceledFailureInfo(_))
    );
    let failure = Some(failure_of(operation, within(cause, most)));
    match is_canceled {
        true => A::NexusOperationCanceledEventAttributes(
            history::NexusOperationCanceledEventAttributes {
                scheduled_event_id,
                failure,
                request_id,
            },
        ),
        false => {
            A::NexusOperationFailedEventAttributes(history::NexusOperationFailedEventAttributes {
                scheduled_event_id,
                failure,
                request_id,
            })
        }
    }
}

fn within(failure: Failure, most: usize) -> Failure {
    if failure.encoded_len() <= most {
        failure
    } else {
        attempts::brief(failure)
    }
}

fn cancel_answered(operation: &NexusOperationInfo, refusal: Option<Failure>) -> A {
    let scheduled_event_id = operation.scheduled_event_id.get();
    let requested_event_id = operation
        .cancellation
        .as_ref()
        .map_or(0, |c| c.requested_event_id.get());
    match refusal {
        None => A::NexusOperationCancelRequestCompletedEventAttributes(
            history::NexusOperationCancelRequestCompletedEventAttributes {
                scheduled_event_id,
                requested_event_id,
                ..Default::default()
            },
        ),
        failure => A::NexusOperationCancelRequestFailedEventAttributes(
            history::NexusOperationCancelRequestFailedEventAttributes {
                scheduled_event_id,
                requested_event_id,
                failure,
                ..Default::default()
            },
        ),
    }
}

#[expect(deprecated, reason = "older SDKs read the token there")]
fn failure_of(operation: &NexusOperationInfo, cause: Failure) -> Failure {
    let info = NexusOperationFailureInfo {
        scheduled_event_id: operation.scheduled_event_id.get(),
        endpoint: operation.endpoint.clone(),
        service: operation.service.clone(),
        operation: operation.operation.clone(),
        operation_id: operation.operation_token.clone(),
        operation_token: operation.operation_token.clone(),
    };
    Failure {
        message: "nexus operation completed unsuccessfully".to_owned(),
        cause: Some(Box::new(cause)),
        failure_info: Some(FailureInfo::NexusOperationExecutionFailureInfo(info)),
        ..Failure::default()
    }
}
