//! The worker's answers to updates: accepted, refused, completed. They come as messages, which commands put in order.

use prost::{Message as _, Name};
use proto_messages::temporal::api::{
    command::v1::ProtocolMessageCommandAttributes,
    enums::v1::WorkflowTaskFailedCause,
    history::v1::{
        WorkflowExecutionUpdateAcceptedEventAttributes,
        WorkflowExecutionUpdateCompletedEventAttributes,
    },
    protocol::v1::Message,
    update::v1::{Acceptance, Outcome, Rejection, Request, Response, outcome::Value},
};

use super::{UpdateStage, in_flight::request_message_id, reapply::take_back_admission};
use crate::{
    MessageAnswer, MessageEnd, MutableState, Refusal,
    command::{Check, CommandError, Write},
    event::Attributes,
    failure_chain::{IN_REJECTION, IN_RESPONSE, shorten},
    message::body_type,
    retry::bound_requested_delays,
};

const CAUSE: WorkflowTaskFailedCause = WorkflowTaskFailedCause::BadUpdateWorkflowExecutionMessage;

/// The answer of a worker to an update.
enum Said {
    Accepted(Box<Acceptance>),
    Rejected(Box<Rejection>),
    Completed(Box<Response>),
}

impl Said {
    fn read(message: &Message) -> Result<Self, String> {
        let body = message.body.as_ref().ok_or("nil message body")?;
        let name = body_type(&body.type_url);
        let value = body.value.as_slice();
        let read = match name {
            _ if name == Acceptance::full_name() => {
                Acceptance::decode(value).map(|m| Self::Accepted(m.into()))
            }
            _ if name == Rejection::full_name() => {
                Rejection::decode(&*shorten(value, IN_REJECTION)).map(|m| Self::Rejected(m.into()))
            }
            _ if name == Response::full_name() => {
                Response::decode(&*shorten(value, IN_RESPONSE)).map(|m| Self::Completed(m.into()))
            }
            _ => {
                return Err(match name.strip_prefix("temporal.api.update.v1.") {
                    Some(other) => format!("Message type *update.{other} not supported"),
                    None => format!("unsupported protocol type {name}"),
                });
            }
        };
        read.map_err(|error| format!("unable to unmarshal request: {error}"))
    }

    /// The message's name in texts.
    fn name(&self) -> &'static str {
        match self {
            Self::Accepted(_) => "*update.Acceptance",
            Self::Rejected(_) => "*update.Rejection",
            Self::Completed(_) => "*update.Response",
        }
    }

    /// The part that every such message needs and this one lacks.
    fn lacks(&self, update_id: &str) -> Option<String> {
        let what = match self {
            Self::Accepted(m) if m.accepted_request_sequencing_event_id == 0 => {
                "accepted_request_sequencing_event_id is not set"
            }
            Self::Accepted(m) if m.accepted_request_message_id.is_empty() => {
                "accepted_request_message_id is not set"
            }
            Self::Completed(m) => match &m.meta {
                None => "meta is not set",
                Some(meta) if meta.update_id.is_empty() => "meta.update_id is not set",
                Some(meta) if meta.update_id != update_id => {
                    return Some(format!("meta.update_id != {update_id}"));
                }
                Some(_) if m.outcome.is_none() => "outcome is not set",
                Some(_) => return None,
            },
            _ => return None,
        };
        Some(what.to_owned())
    }

    /// Whether it brings the request along, so that the server need not know the update.
    fn has_request(&self) -> bool {
        match self {
            Self::Accepted(m) => m.accepted_request.is_some(),
            Self::Rejected(m) => m.rejected_request.is_some(),
            Self::Completed(_) => false,
        }
    }
}

pub(super) fn check(
    a: &ProtocolMessageCommandAttributes,
    cx: &mut Check<'_>,
) -> Result<(), CommandError> {
    let bad = |text: String| CommandError::new(CAUSE, text);
    if a.message_id.is_empty() {
        let text = "MessageID is not set on ProtocolMessageCommand.";
        return Err(bad(text.to_owned()));
    }
    let Some(message) = cx.take_message(&a.message_id) else {
        let id = &a.message_id;
        let text = format!("ProtocolMessageCommand referenced absent message ID {id}");
        return Err(bad(text));
    };
    let size = message.body.as_ref().map_or(0, |body| body.value.len());
    cx.blob(CAUSE, "Message", size)?;
    let said = Said::read(message).map_err(bad)?;
    let update_id = &message.protocol_instance_id;
    let last = cx.last_taken.insert(update_id, message);
    let (stage, so_far) = stage_after(cx.ms, update_id, last);
    check_stage(&said, &stage, update_id, so_far).map_err(bad)?;
    if let Some(lacking) = said.lacks(update_id) {
        return Err(bad(format!("invalid {}: {lacking}", said.name())));
    }
    if matches!(said, Said::Rejected(_)) {
        // It has no event.
        cx.event_id -= 1;
    }
    Ok(())
}

/// How far an update is once earlier messages of the same completion are taken, and how texts mark a stage that it
/// owes to them.
fn stage_after(
    ms: &MutableState,
    update_id: &str,
    last: Option<&Message>,
) -> (UpdateStage, &'static str) {
    let stage = match last.and_then(|m| Said::read(m).ok()) {
        // A worker that kept its task alive meanwhile may answer late what an event asked it.
        None => match ms.updates.get(update_id) {
            Some(update) if ms.refused_update(update) => return (UpdateStage::Admitted, ""),
            _ => return (ms.update_stage(update_id), ""),
        },
        Some(Said::Accepted(_)) => UpdateStage::Accepted,
        Some(Said::Rejected(_)) => UpdateStage::Unknown,
        Some(Said::Completed(_)) => UpdateStage::Completed {
            event_id: Default::default(),
            batch_first_event_id: Default::default(),
        },
    };
    (stage, "Provisionally")
}

fn check_stage(
    said: &Said,
    stage: &UpdateStage,
    update_id: &str,
    so_far: &str,
) -> Result<(), String> {
    let state = match (said, stage) {
        (Said::Accepted(_) | Said::Rejected(_), UpdateStage::Admitted)
        | (Said::Completed(_), UpdateStage::Accepted) => return Ok(()),
        (_, UpdateStage::Unknown) if said.has_request() => return Ok(()),
        (_, UpdateStage::Unknown) => {
            return Err(format!(
                "update {update_id} wasn't found on the server. This is most likely a transient error which will be \
                 resolved automatically by retries"
            ));
        }
        (_, UpdateStage::Admitted) => "Sent",
        (_, UpdateStage::Accepted) => "Accepted",
        (_, UpdateStage::Completed { .. }) => "Completed",
        (_, UpdateStage::Abandoned | UpdateStage::Closed { .. }) => "Aborted",
    };
    Err(format!(
        "invalid state transition attempted for Update {update_id}: received {} message while in state \
         {so_far}{state}",
        said.name()
    ))
}

pub(super) fn write(
    a: ProtocolMessageCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    let Some(message) = cx.take_message(&a.message_id) else {
        return Ok(());
    };
    let update_id = message.protocol_instance_id.clone();
    let Ok(said) = Said::read(&message) else {
        return Ok(());
    };
    match said {
        Said::Rejected(rejection) => {
            reject(cx, update_id, *rejection);
            Ok(())
        }
        // The run ended before it: the callers that wait are told.
        _ if !cx.decision.ms.is_running() => Ok(()),
        Said::Accepted(acceptance) => accept(cx, update_id, *acceptance),
        Said::Completed(response) => complete(cx, &update_id, *response),
    }
}

fn reject(cx: &mut Write<'_, '_>, update_id: String, rejection: Rejection) {
    cx.decision.ms.updates_in_flight.remove(&update_id);
    let mut failure = Box::new(rejection.failure.unwrap_or_default());
    bound_requested_delays(&mut failure);
    cx.done.answers.push(MessageAnswer {
        protocol_instance_id: update_id,
        end: MessageEnd::Rejected(failure),
    });
}

fn accept(
    cx: &mut Write<'_, '_>,
    update_id: String,
    acceptance: Acceptance,
) -> Result<(), Refusal> {
    let buffered = take_back_admission(cx.decision, &update_id);
    let ms = &mut *cx.decision.ms;
    let request = match ms.updates_in_flight.remove(&update_id) {
        Some(in_flight) => Some(*in_flight.request),
        None if buffered.is_some() => buffered,
        // The event that admitted it has the request already.
        None if ms.updates.contains_key(&update_id) => None,
        // Nobody has checked where a worker's callbacks lead. A caller that waits attaches its own again.
        None => acceptance.accepted_request.map(|request| Request {
            completion_callbacks: Vec::new(),
            ..request
        }),
    };
    // The links of the callbacks lead back to the Nexus operation that sent the update.
    let callbacks = request
        .iter()
        .flat_map(|request| &request.completion_callbacks);
    let links = callbacks
        .flat_map(|callback| callback.links.clone())
        .collect();
    let attributes = WorkflowExecutionUpdateAcceptedEventAttributes {
        accepted_request_message_id: request_message_id(&update_id),
        protocol_instance_id: update_id,
        accepted_request_sequencing_event_id: acceptance.accepted_request_sequencing_event_id,
        accepted_request: request,
    };
    cx.write_linked(
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(attributes),
        links,
    )
    .map(|_| ())
}

fn complete(
    cx: &mut Write<'_, '_>,
    update_id: &str,
    mut response: Response,
) -> Result<(), Refusal> {
    if let Some(Outcome {
        value: Some(Value::Failure(failure)),
    }) = &mut response.outcome
    {
        bound_requested_delays(failure);
    }
    let accepted = cx.decision.ms.updates.get(update_id);
    let attributes = WorkflowExecutionUpdateCompletedEventAttributes {
        accepted_event_id: accepted.map_or(0, |u| u.accepted_event_id.get()),
        meta: response.meta,
        outcome: response.outcome,
    };
    cx.write(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(
        attributes,
    ))
    .map(|_| ())
}
