//! Events of Nexus operations. One about an operation that is not pending changes nothing: a request to cancel may follow a result
//! that waited in the buffer.

use proto_ids::{EventId, FailoverVersion};
use proto_messages::temporal::api::{
    failure::v1::Failure,
    history::v1::{HistoryEvent, NexusOperationScheduledEventAttributes},
};

use super::{Cancellation, NexusOperationInfo, record::item_key};
use crate::{
    MutableState,
    apply::Scope,
    event::{Attributes, event_time},
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    use Attributes as A;
    let now = event_time(event);
    let answered = |operation: &mut NexusOperationInfo, refusal: Option<Failure>| {
        if let Some(cancellation) = &mut operation.cancellation {
            (cancellation.answered_time, cancellation.refusal) = (Some(now), refusal);
        }
    };
    match attributes {
        A::NexusOperationScheduledEventAttributes(a) => scheduled(ms, event, a, scope),
        A::NexusOperationStartedEventAttributes(a) => {
            change(ms, a.scheduled_event_id, event, scope, |operation| {
                #[expect(deprecated, reason = "older histories have the token there")]
                let token = [&a.operation_token, &a.operation_id]
                    .into_iter()
                    .find(|token| !token.is_empty());
                operation.operation_token = token.cloned().unwrap_or_default();
                operation.started_time = Some(now);
            })
        }
        A::NexusOperationCancelRequestedEventAttributes(a) => {
            change(ms, a.scheduled_event_id, event, scope, |operation| {
                operation.cancellation.get_or_insert(Cancellation {
                    requested_event_id: EventId::new(event.event_id),
                    requested_time: now,
                    ..Cancellation::default()
                });
            })
        }
        A::NexusOperationCancelRequestCompletedEventAttributes(a) => {
            change(ms, a.scheduled_event_id, event, scope, |operation| {
                answered(operation, None)
            });
        }
        A::NexusOperationCancelRequestFailedEventAttributes(a) => {
            let refusal = a
                .failure
                .as_ref()
                .map(|failure| super::attempts::brief(failure.clone()));
            change(ms, a.scheduled_event_id, event, scope, |operation| {
                answered(operation, refusal)
            });
        }
        _ => {
            if let Some((id, _)) = ended(attributes)
                && ms.nexus_operations.0.remove(&id).is_some()
            {
                scope.touch(item_key(&id));
            }
        }
    }
    Ok(())
}

/// The operation that such an event ends, and its request id.
pub(super) fn ended(attributes: &Attributes) -> Option<(EventId, &str)> {
    use Attributes as A;
    let (id, request_id) = match attributes {
        A::NexusOperationCompletedEventAttributes(a) => (a.scheduled_event_id, &a.request_id),
        A::NexusOperationFailedEventAttributes(a) => (a.scheduled_event_id, &a.request_id),
        A::NexusOperationCanceledEventAttributes(a) => (a.scheduled_event_id, &a.request_id),
        A::NexusOperationTimedOutEventAttributes(a) => (a.scheduled_event_id, &a.request_id),
        _ => return None,
    };
    Some((EventId::new(id), request_id))
}

fn scheduled(
    ms: &mut MutableState,
    event: &HistoryEvent,
    a: &NexusOperationScheduledEventAttributes,
    scope: &mut Scope<'_>,
) {
    let operation = NexusOperationInfo {
        version: FailoverVersion::new(event.version),
        scheduled_event_id: EventId::new(event.event_id),
        scheduled_batch_id: scope.batch_first,
        endpoint: a.endpoint.clone(),
        endpoint_id: a.endpoint_id.clone(),
        service: a.service.clone(),
        operation: a.operation.clone(),
        request_id: a.request_id.clone(),
        scheduled_time: event_time(event),
        schedule_to_close_timeout: a.schedule_to_close_timeout,
        schedule_to_start_timeout: a.schedule_to_start_timeout,
        start_to_close_timeout: a.start_to_close_timeout,
        ..NexusOperationInfo::default()
    };
    for (at, kind) in operation.tasks() {
        scope.at(event, at, kind);
    }
    scope.touch(item_key(&operation.scheduled_event_id));
    ms.nexus_operations.insert(operation);
}

/// Changes an operation, and adds the tasks that it has only now.
fn change(
    ms: &mut MutableState,
    id: i64,
    event: &HistoryEvent,
    scope: &mut Scope<'_>,
    how: impl FnOnce(&mut NexusOperationInfo),
) {
    let id = EventId::new(id);
    let Some(operation) = ms.nexus_operations.0.get_mut(&id) else {
        return;
    };
    let before: Vec<_> = operation.tasks().collect();
    how(operation);
    for (at, kind) in operation.tasks().filter(|task| !before.contains(task)) {
        scope.at(event, at, kind);
    }
    scope.touch(item_key(&id));
}
