//! Scheduling rules that the Nexus operations of workflows and standalone operations share.
//!
//! The UUID version of a request id records whether the operation's callback
//! token must be signed: 8 if so, and 4 for operations of Temporal and of releases before 0.3.0.
//!
//! The request id carries this because it names the operation in its token, and because it
//! survives replication and resets.

use std::time::Duration;

use std::collections::HashMap;

use crate::{
    temporal::api::{
        command::v1::ScheduleNexusOperationCommandAttributes,
        history::v1::NexusOperationScheduledEventAttributes,
    },
    time::{cap_duration, duration_from_proto, duration_to_proto},
};

/// The endpoint whose operations the server itself handles.
pub const SYSTEM_ENDPOINT: &str = "__temporal_system";

/// The limits of an operation.
#[derive(Clone, Copy, Debug)]
pub struct OperationLimits {
    /// The maximum bytes of its service's name.
    pub service_name: usize,
    /// The maximum bytes of its name.
    pub operation_name: usize,
    /// The maximum bytes of its headers.
    pub headers: usize,
    /// The longest schedule-to-close timeout, which an operation without one gets too.
    pub schedule_to_close: Option<Duration>,
}

impl OperationLimits {
    /// Temporal's defaults.
    pub const DEFAULT: Self = Self {
        service_name: 1_000,
        operation_name: 1_000,
        headers: 8_192,
        schedule_to_close: None,
    };
}

/// Headers that only servers set.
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

/// The position of the version digit in a UUID.
const VERSION_AT: usize = 14;

/// Turns a UUID into the request id of an operation whose callback token must be signed.
pub fn require_signature(uuid: &str) -> String {
    let marked = |(at, digit)| if at == VERSION_AT { '8' } else { digit };
    uuid.char_indices().map(marked).collect()
}

/// Whether the operation with this request id requires a signed callback token.
pub fn requires_signature(request_id: &str) -> bool {
    request_id.as_bytes().get(VERSION_AT) == Some(&b'8')
}

/// Returns the request id of a new operation. It starts with the id of the signing key, so that a
/// cluster that has lost the key can detect it.
pub fn request_id(uuid: String, key_id: Option<&str>) -> String {
    match key_id {
        Some(key_id) => key_id.to_owned() + &require_signature(&uuid)[key_id.len()..],
        None => uuid,
    }
}

/// Returns the first header that callers may not set.
pub fn reserved_header(headers: &HashMap<String, String>) -> Option<&String> {
    let is_reserved = |name: &&String| RESERVED.iter().any(|own| name.eq_ignore_ascii_case(own));
    headers.keys().filter(is_reserved).min()
}

/// Whether the headers are within their size limit.
pub fn headers_fit(headers: &HashMap<String, String>, limits: &OperationLimits) -> bool {
    let sizes = headers.iter().map(|(name, value)| name.len() + value.len());
    sizes.sum::<usize>() <= limits.headers
}

/// Returns the event for a valid command, with capped timeouts and lower-case header names.
pub fn scheduled_event(
    mut command: ScheduleNexusOperationCommandAttributes,
    endpoint_id: String,
    request_id: String,
    limits: &OperationLimits,
) -> NexusOperationScheduledEventAttributes {
    let asked = duration_from_proto(command.schedule_to_close_timeout.as_ref());
    if let Some(limit) = limits.schedule_to_close
        && (asked.is_zero() || limit < asked)
    {
        command.schedule_to_close_timeout = Some(duration_to_proto(limit));
    }
    cap_duration(command.schedule_to_close_timeout.as_mut());
    let whole = duration_from_proto(command.schedule_to_close_timeout.as_ref());
    for part in [
        &mut command.schedule_to_start_timeout,
        &mut command.start_to_close_timeout,
    ] {
        cap_duration(part.as_mut());
        if !whole.is_zero() && whole < duration_from_proto(part.as_ref()) {
            *part = command.schedule_to_close_timeout;
        }
    }
    // Sorted, so that the choice between names that differ only in case is deterministic.
    let mut headers: Vec<_> = command.nexus_header.into_iter().collect();
    headers.sort_unstable();
    NexusOperationScheduledEventAttributes {
        endpoint_id,
        request_id,
        endpoint: command.endpoint,
        service: command.service,
        operation: command.operation,
        input: command.input,
        schedule_to_close_timeout: command.schedule_to_close_timeout,
        schedule_to_start_timeout: command.schedule_to_start_timeout,
        start_to_close_timeout: command.start_to_close_timeout,
        nexus_header: headers
            .into_iter()
            .map(|(name, value)| (name.to_lowercase(), value))
            .collect(),
        workflow_task_completed_event_id: 0,
    }
}
