//! Nexus operations as a Temporal Server keeps them: a state machine each, with a child for its cancellation.

use std::collections::HashMap;

use prost::Message;
use proto_ids::{EventId, Timestamp};
use proto_messages::{
    temporal::{
        api::enums::v1::{
            NexusOperationCancellationState as Canceling, PendingNexusOperationState as Pending,
        },
        server::api::persistence::v1::{
            self as wire, StateMachineMap, StateMachineNode, StateMachinePath, VersionedTransition,
            nexus_operation_info::{EventRef, State},
            state_machine_path::Key,
        },
    },
    time,
};

use super::{Attempts, NexusOperationInfo, OperationAttempts, describe};
use crate::{MutableState, view::at};

/// The types of the two machines.
const OPERATION: &str = "nexusoperations.Operation";
const CANCELLATION: &str = "nexusoperations.Cancelation";

pub(super) fn path(scheduled_event_id: i64) -> StateMachinePath {
    StateMachinePath {
        path: vec![Key {
            r#type: OPERATION.to_owned(),
            id: scheduled_event_id.to_string(),
        }],
    }
}

pub(super) fn replicate(ms: &MutableState, to: &mut wire::WorkflowMutableState) {
    if ms.nexus_operations.is_empty() {
        return;
    }
    let changed = |operation: &NexusOperationInfo| {
        ms.transitions
            .versioned(operation.last_transition)
            .or(ms.transitions.after_break())
    };
    let machines = ms
        .nexus_operations
        .iter()
        .map(|(id, operation)| (id.to_string(), machine(operation, changed(operation))));
    let by_type = &mut to
        .execution_info
        .get_or_insert_default()
        .sub_state_machines_by_type;
    by_type.insert(
        OPERATION.to_owned(),
        StateMachineMap {
            machines_by_id: machines.collect(),
        },
    );
}

fn machine(
    operation: &NexusOperationInfo,
    changed: Option<VersionedTransition>,
) -> StateMachineNode {
    // Without the number of its first transition, a Temporal Server goes by the version, as callback tokens from here need it.
    let first = VersionedTransition {
        namespace_failover_version: operation.version.get(),
        transition_count: 0,
    };
    let node = |data: Vec<u8>, children| StateMachineNode {
        data: data.into(),
        children,
        initial_versioned_transition: Some(first),
        last_update_versioned_transition: changed,
    };
    // As it is before any back-off is over: its receiver sees to that.
    let told = describe::told(operation, Timestamp::ZERO);
    let state = match told.state() {
        Pending::Started => State::Started,
        Pending::BackingOff => State::BackingOff,
        _ => State::Scheduled,
    };
    let children = told
        .cancellation_info
        .zip(operation.cancellation.as_ref())
        .map(|(told, own)| {
            let info = wire::NexusOperationCancellationInfo {
                requested_time: told.requested_time,
                state: told.state,
                attempt: told.attempt,
                last_attempt_complete_time: told.last_attempt_complete_time,
                last_attempt_failure: told.last_attempt_failure,
                next_attempt_schedule_time: told.next_attempt_schedule_time,
                requested_event_id: own.requested_event_id.get(),
            };
            let machines_by_id = [(
                String::new(),
                node(info.encode_to_vec(), HashMap::default()),
            )]
            .into();
            (CANCELLATION.to_owned(), StateMachineMap { machines_by_id })
        });
    let info = wire::NexusOperationInfo {
        endpoint: told.endpoint,
        endpoint_id: operation.endpoint_id.clone(),
        service: told.service,
        operation: told.operation,
        scheduled_event_token: Some(EventRef {
            event_id: told.scheduled_event_id,
            event_batch_id: operation.scheduled_batch_id.get(),
        }),
        operation_token: told.operation_token,
        request_id: operation.request_id.clone(),
        scheduled_time: told.scheduled_time,
        started_time: operation.started_time.and_then(at),
        schedule_to_close_timeout: told.schedule_to_close_timeout,
        schedule_to_start_timeout: told.schedule_to_start_timeout,
        start_to_close_timeout: told.start_to_close_timeout,
        state: state.into(),
        attempt: told.attempt,
        last_attempt_complete_time: told.last_attempt_complete_time,
        last_attempt_failure: told.last_attempt_failure,
        next_attempt_schedule_time: told.next_attempt_schedule_time,
    };
    node(info.encode_to_vec(), children.into_iter().collect())
}

impl OperationAttempts {
    /// What the state machine at a path tells, if it is an operation or its cancellation.
    pub fn of_state_machine(path: &[Key], data: &[u8]) -> Option<Self> {
        let (first, rest) = path
            .split_first()
            .filter(|(first, _)| first.r#type == OPERATION)?;
        let mut told = Self {
            scheduled_event_id: EventId::new(first.id.parse().ok()?),
            ..Self::default()
        };
        let moment = |at: Option<_>| at.as_ref().map_or(Timestamp::ZERO, time::from_proto);
        let attempts = |ended: i32, is_answered: bool, last, last_failure, next| Attempts {
            failures: ended.saturating_sub(is_answered.into()),
            last: moment(last),
            last_failure,
            next: moment(next),
            round: 0,
        };
        match rest {
            [] => {
                let o = wire::NexusOperationInfo::decode(data).ok()?;
                let is_answered = o.state() == State::Started;
                told.start = attempts(
                    o.attempt,
                    is_answered,
                    o.last_attempt_complete_time,
                    o.last_attempt_failure,
                    o.next_attempt_schedule_time,
                );
                told.request_id = o.request_id;
            }
            [child] if child.r#type == CANCELLATION => {
                let c = wire::NexusOperationCancellationInfo::decode(data).ok()?;
                let is_answered = matches!(c.state(), Canceling::Succeeded | Canceling::Failed);
                told.cancel = attempts(
                    c.attempt,
                    is_answered,
                    c.last_attempt_complete_time,
                    c.last_attempt_failure,
                    c.next_attempt_schedule_time,
                );
            }
            _ => return None,
        }
        Some(told)
    }
}
