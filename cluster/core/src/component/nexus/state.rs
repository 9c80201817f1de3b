//! The state of a pending Nexus operation.

use proto_ids::{EventId, FailoverVersion, Timestamp};
use proto_messages::temporal::api::failure::v1::Failure;

use crate::{component::items::items, task::NexusCall};

/// A pending Nexus operation. Its input and headers are in its scheduled event alone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NexusOperationInfo {
    /// Version of its scheduled event.
    pub version: FailoverVersion,
    /// Its scheduled event.
    pub scheduled_event_id: EventId,
    /// That event's batch begins here.
    pub scheduled_batch_id: EventId,
    /// The name of its endpoint.
    pub endpoint: String,
    /// The id that the endpoint had where the operation was scheduled.
    pub endpoint_id: String,
    /// The service.
    pub service: String,
    /// The operation's name.
    pub operation: String,
    /// By this its handler knows a start that is repeated, and the run a completion.
    pub request_id: String,
    /// When it was scheduled.
    pub scheduled_time: Timestamp,
    /// Its timeouts as the event has them; zero is none.
    pub schedule_to_close_timeout: Option<prost_types::Duration>,
    /// Until the handler has started it.
    pub schedule_to_start_timeout: Option<prost_types::Duration>,
    /// From then on.
    pub start_to_close_timeout: Option<prost_types::Duration>,
    /// When the handler said that it runs.
    pub started_time: Option<Timestamp>,
    /// What the handler calls it.
    pub operation_token: String,
    /// Calls to start it.
    pub start: Attempts,
    /// Set once the workflow has asked for it.
    pub cancellation: Option<Cancellation>,
    /// The number of the transition that last changed it; 0 when it has none.
    pub last_transition: i64,
}

/// The request to cancel an operation. Its handler is told once it has started the operation, and may go on all the same.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cancellation {
    /// The event that asks for it.
    pub requested_event_id: EventId,
    /// Its time.
    pub requested_time: Timestamp,
    /// Calls to tell the handler.
    pub attempts: Attempts,
    /// When the handler took it, or refused it for good.
    pub answered_time: Option<Timestamp>,
    /// Why it refused.
    pub refusal: Option<Failure>,
}

/// Calls of one kind that have failed and are repeated. No event tells of them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Attempts {
    /// How many, in all clusters.
    pub failures: i32,
    /// When the last one ended.
    pub last: Timestamp,
    /// Why it failed.
    pub last_failure: Option<Failure>,
    /// When the next is due.
    pub next: Timestamp,
    /// Tells the task of the next call from earlier ones. It is this cluster's own: the task that a standby keeps stays good
    /// whatever it is told, and makes a call as soon as the standby takes over.
    pub round: i32,
}

items! {
    /// Pending Nexus operations, by scheduled event.
    NexusOperations: EventId => NexusOperationInfo, by |operation| operation.scheduled_event_id
}

/// The effects of earlier commands of a completion on operations.
#[derive(Default)]
pub(crate) struct Earlier {
    /// Those that were scheduled.
    pub(super) scheduled: Vec<i64>,
    /// Those that are to be canceled.
    pub(super) canceled: Vec<i64>,
}

impl NexusOperationInfo {
    /// The call that its handler is owed, and the attempts at it.
    pub fn owed(&self) -> Option<(NexusCall, &Attempts)> {
        if self.started_time.is_none() {
            return Some((NexusCall::Start, &self.start));
        }
        let cancellation = self
            .cancellation
            .as_ref()
            .filter(|c| c.answered_time.is_none())?;
        Some((NexusCall::Cancel, &cancellation.attempts))
    }

    pub(super) fn attempts_mut(&mut self, call: NexusCall) -> Option<&mut Attempts> {
        match call {
            NexusCall::Start => Some(&mut self.start),
            NexusCall::Cancel => self.cancellation.as_mut().map(|c| &mut c.attempts),
        }
    }
}

/// The calls for one operation that have failed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OperationAttempts {
    /// Its scheduled event.
    pub scheduled_event_id: EventId,
    /// Tells it from one that another branch has there; empty when the teller does not say.
    pub request_id: String,
    /// To start it.
    pub start: Attempts,
    /// To cancel it.
    pub cancel: Attempts,
}
