//! ScheduleNexusOperation.

use prost::Message;
use proto_messages::{
    nexus::{self, SYSTEM_ENDPOINT},
    temporal::api::{
        command::v1::ScheduleNexusOperationCommandAttributes,
        enums::v1::WorkflowTaskFailedCause as Cause,
        history::v1::NexusOperationScheduledEventAttributes,
    },
    time::{cap_duration, duration_from_proto, duration_to_proto},
};

use super::system;
use crate::{
    Refusal,
    command::{Check, CommandError, Write, check_durations},
    event::Attributes,
};

const BAD: Cause = Cause::BadScheduleNexusOperationAttributes;
const COMMAND: &str = "ScheduleNexusOperationCommandAttributes";

pub(super) fn check<'a>(
    a: &'a ScheduleNexusOperationCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    let (limits, bad) = (cx.ctx.limits, |text: String| {
        Err(CommandError::new(BAD, text))
    });
    if a.endpoint == SYSTEM_ENDPOINT {
        system::check(a, cx)?;
    } else if !limits.nexus_endpoints.contains_key(&a.endpoint) {
        return bad(format!("endpoint {:?} not found", a.endpoint));
    }
    let names = [
        ("Service", &a.service, limits.nexus.service_name),
        ("Operation", &a.operation, limits.nexus.operation_name),
    ];
    for (what, name, limit) in names {
        if name.len() > limit {
            return bad(format!("{COMMAND}.{what} exceeds length limit of {limit}"));
        }
    }
    let timeouts = [
        ("ScheduleToCloseTimeout", &a.schedule_to_close_timeout),
        ("ScheduleToStartTimeout", &a.schedule_to_start_timeout),
        ("StartToCloseTimeout", &a.start_to_close_timeout),
    ];
    check_durations(BAD, timeouts, |what, fault| {
        format!("{COMMAND}.{what} is invalid: {fault}")
    })?;
    cx.blob(
        BAD,
        &format!("{COMMAND}.Input"),
        a.input.as_ref().map_or(0, Message::encoded_len),
    )?;
    if let Some(name) = nexus::reserved_header(&a.nexus_header) {
        return bad(format!(
            "{COMMAND}.NexusHeader contains a disallowed header key: {name:?}"
        ));
    }
    if !nexus::headers_fit(&a.nexus_header, &limits.nexus) {
        return bad(format!("{COMMAND}.NexusHeader exceeds size limit"));
    }
    let most = limits.pending_nexus_operations_limit;
    if cx.ms.nexus_operations.len() + cx.nexus.scheduled.len() >= most {
        let text = format!(
            "workflow has reached the pending nexus operation limit of {most} for this namespace"
        );
        return Err(CommandError::new(
            Cause::PendingNexusOperationsLimitExceeded,
            text,
        ));
    }
    cx.nexus.scheduled.push(cx.event_id);
    Ok(())
}

pub(super) fn write(
    mut a: ScheduleNexusOperationCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    let (run, limits) = (cx.decision.ms.start.run_timeout, cx.decision.ctx.limits);
    cap_duration(a.schedule_to_close_timeout.as_mut());
    let whole = duration_from_proto(a.schedule_to_close_timeout.as_ref());
    if !run.is_zero() && (whole.is_zero() || run < whole) {
        a.schedule_to_close_timeout = Some(duration_to_proto(run));
    }
    let endpoint_id = limits.nexus_endpoints.get(&a.endpoint).cloned();
    let request_id = nexus::request_id(cx.decision.uuid(), limits.callback_key_id.as_deref());
    let scheduled = NexusOperationScheduledEventAttributes {
        workflow_task_completed_event_id: cx.completed,
        ..nexus::scheduled_event(
            a,
            endpoint_id.unwrap_or_default(),
            request_id,
            &limits.nexus,
        )
    };
    cx.write(Attributes::NexusOperationScheduledEventAttributes(
        scheduled,
    ))
    .map(drop)
}
