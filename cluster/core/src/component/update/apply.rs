//! Applying the events of updates.

use proto_ids::EventId;
use proto_messages::temporal::api::history::v1::HistoryEvent;

use super::{Request, UpdateInfo, callbacks_in, record::item_key};
use crate::{
    MutableState,
    apply::{Placing, Scope},
    event::{Attributes, corrupt},
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    use Attributes as A;
    let id = EventId::new(event.event_id);
    match attributes {
        A::WorkflowExecutionUpdateAdmittedEventAttributes(a) => {
            let update_id = admitted_id(event);
            ms.change_update(update_id, scope, |u| {
                u.admitted_event_id = id;
                keep_nexus_context(u, a.request.as_ref());
            });
        }
        A::WorkflowExecutionUpdateAcceptedEventAttributes(a) => {
            let update_id = a.protocol_instance_id.as_str();
            ms.updates_in_flight.remove(update_id);
            ms.change_update(update_id, scope, |u| {
                u.accepted_event_id = id;
                keep_nexus_context(u, a.accepted_request.as_ref());
            });
        }
        A::WorkflowExecutionUpdateCompletedEventAttributes(a) => {
            let update_id = a.meta.as_ref().map_or("", |m| &m.update_id);
            if !ms.updates.contains_key(update_id) {
                return Err(corrupt(event, "its update was never accepted"));
            }
            let batch_first = scope.batch_first;
            ms.change_update(update_id, scope, |u| {
                u.completed_event_id = id;
                u.completed_batch_first_event_id = batch_first;
            });
        }
        _ => {}
    }
    if let Some(attached) = callbacks_in(event) {
        ms.add_update_callbacks(event, &attached, scope);
    }
    ms.call_updates_back(event, scope);
    Ok(())
}

/// An acceptance that follows an admission event has no request, and leaves the context unchanged.
fn keep_nexus_context(update: &mut UpdateInfo, request: Option<&Request>) {
    if let Some(request) = request {
        let context = request.propagated_nexus_serialization_context.clone();
        update.nexus_context = context.map(Box::new);
    }
}

/// An update that was admitted while a workflow task was in flight learns the id of its event.
pub(super) fn place(ms: &mut MutableState, event: &mut HistoryEvent, placing: &mut Placing<'_>) {
    let update_id = admitted_id(event);
    if let Some(update) = ms.updates.0.get_mut(update_id) {
        update.admitted_event_id = EventId::new(event.event_id);
        placing
            .applied
            .delta
            .items
            .insert(item_key(&update.update_id));
    }
}

/// The id of the update that an event admits.
fn admitted_id(event: &HistoryEvent) -> &str {
    let Some(Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a)) = &event.attributes
    else {
        return "";
    };
    let meta = a.request.as_ref().and_then(|r| r.meta.as_ref());
    meta.map_or("", |m| &m.update_id)
}

impl MutableState {
    fn change_update(
        &mut self,
        update_id: &str,
        scope: &mut Scope<'_>,
        change: impl FnOnce(&mut UpdateInfo),
    ) {
        let update = self
            .updates
            .0
            .entry(update_id.to_owned())
            .or_insert_with(|| UpdateInfo {
                update_id: update_id.to_owned(),
                ..Default::default()
            });
        change(update);
        scope.touch(item_key(&update.update_id));
    }
}
