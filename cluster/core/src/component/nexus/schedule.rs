//! ScheduleNexusOperation.

use prost::Message;
use proto_messages::{
    nexus::require_signature,
    temporal::api::{
        command::v1::ScheduleNexusOperationCommandAttributes,
        enums::v1::WorkflowTaskFailedCause as Cause,
        history::v1::NexusOperationScheduledEventAttributes,
    },
    time::{cap_duration, duration_from_proto, duration_to_proto},
};

use crate::{
    Refusal,
    command::{Check, CommandError, Write, check_durations},
    event::Attributes,
};

const BAD: Cause = Cause::BadScheduleNexusOperationAttributes;
const COMMAND: &str = "ScheduleNexusOperationCommandAttributes";

/// Bytes of the name of a service or an operation, and of all headers.
const NAME_MAX: usize = 1_000;
const HEADERS_MAX: usize = 8_192;

/// Headers that servers say to one another.
const RESERVED: [&str; 10] = [
    "request-timeout",
    "xdc-redirection",
    "xdc-redirection-api",
    "xdc-redirection-source-cell",
    "caller-name",
    "caller-type",
    "call-initiation",
    "temporal-principal-type",
    "temporal-principal-name",
    "temporal-nexus-failure-support",
];

pub(super) fn check<'a>(
    a: &'a ScheduleNexusOperationCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    let (limits, bad) = (cx.ctx.limits, |text: String| {
        Err(CommandError::new(BAD, text))
    });
    if !limits.nexus_endpoints.contains_key(&a.endpoint) {
        return bad(format!("endpoint {:?} not found", a.endpoint));
    }
    for (what, name) in [("Service", &a.service), ("Operation", &a.operation)] {
        if name.len() > NAME_MAX {
            return bad(format!(
                "{COMMAND}.{what} exceeds length limit of {NAME_MAX}"
            ));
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
    let is_reserved = |name: &&String| RESERVED.iter().any(|own| name.eq_ignore_ascii_case(own));
    if let Some(name) = a.nexus_header.keys().filter(is_reserved).min() {
        return bad(format!(
            "{COMMAND}.NexusHeader contains a disallowed header key: {name:?}"
        ));
    }
    if a.nexus_header
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum::<usize>()
        > HEADERS_MAX
    {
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
    let mut whole = duration_from_proto(a.schedule_to_close_timeout.as_ref());
    if !run.is_zero() && (whole.is_zero() || run < whole) {
        whole = run;
        a.schedule_to_close_timeout = Some(duration_to_proto(run));
    }
    for part in [
        &mut a.schedule_to_start_timeout,
        &mut a.start_to_close_timeout,
    ] {
        cap_duration(part.as_mut());
        if !whole.is_zero() && whole < duration_from_proto(part.as_ref()) {
            *part = a.schedule_to_close_timeout;
        }
    }
    // In order, so that of two names that differ in case the same one stays every time.
    let mut headers: Vec<_> = a.nexus_header.into_iter().collect();
    headers.sort_unstable();
    let scheduled = NexusOperationScheduledEventAttributes {
        endpoint_id: limits
            .nexus_endpoints
            .get(&a.endpoint)
            .cloned()
            .unwrap_or_default(),
        endpoint: a.endpoint,
        service: a.service,
        operation: a.operation,
        input: a.input,
        schedule_to_close_timeout: a.schedule_to_close_timeout,
        schedule_to_start_timeout: a.schedule_to_start_timeout,
        start_to_close_timeout: a.start_to_close_timeout,
        nexus_header: headers
            .into_iter()
            .map(|(name, value)| (name.to_lowercase(), value))
            .collect(),
        workflow_task_completed_event_id: cx.completed,
        request_id: match &limits.callback_key_id {
            // The id starts with the key's, so that a cluster that has lost the key can detect it.
            Some(key_id) => {
                key_id.clone() + &require_signature(&cx.decision.uuid())[key_id.len()..]
            }
            None => cx.decision.uuid(),
        },
    };
    cx.write(Attributes::NexusOperationScheduledEventAttributes(
        scheduled,
    ))
    .map(drop)
}
