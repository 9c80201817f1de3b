//! Updates that another branch or run took are admitted again, by an event: their callers were told that they would be done.

use proto_messages::temporal::api::{
    enums::v1::UpdateAdmittedEventOrigin,
    history::v1::{
        HistoryEvent, WorkflowExecutionUpdateAdmittedEventAttributes,
        workflow_execution_options_updated_event_attributes::WorkflowUpdateOptionsUpdate,
    },
};

use super::Request;
use crate::{MutableState, decision::Decision, event::Attributes};

/// The request in an event that took an update. An event that accepts one that was admitted by an event has none.
fn request(event: &HistoryEvent) -> Option<&Request> {
    match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => a.request.as_ref(),
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a) => {
            a.accepted_request.as_ref()
        }
        _ => None,
    }
}

/// The callbacks that a request brings along, if any.
pub(super) fn callbacks_of(request: &Request) -> Option<WorkflowUpdateOptionsUpdate> {
    request.completion_callbacks.first()?;
    Some(WorkflowUpdateOptionsUpdate {
        update_id: request.meta.as_ref()?.update_id.clone(),
        attached_request_id: request.request_id.clone(),
        attached_completion_callbacks: request.completion_callbacks.clone(),
    })
}

/// The same of an event that took an update.
pub(crate) fn callbacks_in(event: &HistoryEvent) -> Option<WorkflowUpdateOptionsUpdate> {
    callbacks_of(request(event)?)
}

/// Whether the event took an update.
pub(crate) fn is_taken(event: &HistoryEvent) -> bool {
    request(event).is_some()
}

/// The id of the update that an event took, if the run's history does not tell of it.
fn lacked<'a>(ms: &MutableState, event: &'a HistoryEvent) -> Option<&'a str> {
    let update_id = &request(event)?.meta.as_ref()?.update_id;
    (!ms.updates.contains_key(update_id)).then_some(update_id)
}

/// Whether a worker is being asked for the event's update just now. Its answer tells whether the run lacks it.
pub(crate) fn is_being_asked(ms: &MutableState, event: &HistoryEvent) -> bool {
    let in_flight = lacked(ms, event).and_then(|id| ms.updates_in_flight.find(id));
    in_flight.is_some_and(|update| update.sent) && ms.has_started_workflow_task()
}

/// Takes a request for the event's update out of memory, where it may be lost; the event that admits it again answers its caller, too.
/// Returns its callbacks.
pub(crate) fn take_waiting(
    ms: &mut MutableState,
    event: &HistoryEvent,
) -> Option<WorkflowUpdateOptionsUpdate> {
    let update_id = lacked(ms, event)?;
    callbacks_of(&ms.updates_in_flight.remove(update_id)?.request)
}

/// Removes the buffered event that admits an update, and returns its request. Call this when the
/// worker accepts the update: it got the request before the run left memory, and an admission after
/// the acceptance would make it run the update again.
pub(super) fn take_back_admission(decision: &mut Decision<'_>, update_id: &str) -> Option<Request> {
    let ms = &mut *decision.ms;
    let (index, request) = ms.buffered.iter().enumerate().find_map(|(index, event)| {
        let request = request(event)?;
        (request.meta.as_ref()?.update_id == update_id).then(|| (index, request.clone()))
    })?;
    ms.updates.0.remove(update_id);
    ms.remove_update_callbacks(update_id, &request.request_id);
    decision.take_back_buffered(index);
    Some(request)
}

/// The event's attributes in a run that does not know the update.
pub(crate) fn admitted_again(ms: &MutableState, event: &HistoryEvent) -> Option<Attributes> {
    let request = lacked(ms, event).and(request(event))?;
    Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(
        WorkflowExecutionUpdateAdmittedEventAttributes {
            request: Some(request.clone()),
            origin: UpdateAdmittedEventOrigin::Reapply.into(),
        },
    ))
}
