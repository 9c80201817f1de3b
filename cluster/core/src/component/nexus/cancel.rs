//! RequestCancelNexusOperation. An operation whose end waits in the buffer is pending as far as the worker knows.

use proto_ids::EventId;
use proto_messages::temporal::api::{
    command::v1::RequestCancelNexusOperationCommandAttributes,
    enums::v1::WorkflowTaskFailedCause as Cause,
    history::v1::NexusOperationCancelRequestedEventAttributes,
};

use super::apply::ended;
use crate::{
    Refusal,
    command::{Check, CommandError, Write},
    event::Attributes,
};

pub(super) fn check<'a>(
    a: &'a RequestCancelNexusOperationCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    let (id, bad) = (a.scheduled_event_id, |text| {
        Err(CommandError::new(
            Cause::BadRequestCancelNexusOperationAttributes,
            text,
        ))
    });
    let pending = cx.ms.nexus_operations.get(&EventId::new(id));
    let mut ends = cx
        .ms
        .buffered
        .iter()
        .filter_map(|event| ended(event.attributes.as_ref()?));
    if pending.is_none() && !cx.nexus.scheduled.contains(&id) && !ends.any(|(of, _)| of.get() == id)
    {
        return bad(format!(
            "requested cancelation for a non-existing or already completed operation with scheduled event ID of {id}"
        ));
    }
    if cx.nexus.canceled.contains(&id)
        || pending.is_some_and(|operation| operation.cancellation.is_some())
    {
        return bad(format!(
            "cancelation was already requested for an operation with scheduled event ID {id}"
        ));
    }
    cx.nexus.canceled.push(id);
    Ok(())
}

pub(super) fn write(
    a: RequestCancelNexusOperationCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    let requested = NexusOperationCancelRequestedEventAttributes {
        scheduled_event_id: a.scheduled_event_id,
        workflow_task_completed_event_id: cx.completed,
    };
    cx.write(Attributes::NexusOperationCancelRequestedEventAttributes(
        requested,
    ))
    .map(drop)
}
