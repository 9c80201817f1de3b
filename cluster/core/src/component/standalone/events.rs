//! The events that only the run of a standalone activity writes by itself.

use proto_messages::{
    meridian::record::v1::LastAttempt,
    standalone::SCHEDULED_EVENT,
    temporal::api::{
        common::v1::Payloads,
        enums::v1::ActivityExecutionStatus as Status,
        history::v1::{
            ActivityTaskCancelRequestedEventAttributes, ActivityTaskCanceledEventAttributes,
            MarkerRecordedEventAttributes,
        },
    },
};

use crate::{component::marker, event::Attributes as A};

/// The marker that tells how the activity stood when it ended.
pub(super) const LAST_ATTEMPT: &str = "last attempt";

pub(super) fn last_attempt(attempt: &LastAttempt) -> A {
    marker::holding(LAST_ATTEMPT, attempt)
}

/// The first event of a version that would have none: a branch wins by its events.
pub(super) fn taken_over() -> A {
    A::MarkerRecordedEventAttributes(MarkerRecordedEventAttributes {
        marker_name: "taken over".to_owned(),
        ..Default::default()
    })
}

pub(super) fn cancel_requested() -> A {
    A::ActivityTaskCancelRequestedEventAttributes(ActivityTaskCancelRequestedEventAttributes {
        scheduled_event_id: SCHEDULED_EVENT,
        ..Default::default()
    })
}

pub(super) fn canceled(details: Option<Payloads>) -> A {
    A::ActivityTaskCanceledEventAttributes(ActivityTaskCanceledEventAttributes {
        scheduled_event_id: SCHEDULED_EVENT,
        details,
        ..Default::default()
    })
}

/// The end of the run whose activity has ended so. The outcome stands in the activity's event.
pub(super) fn end_of_run(status: Status) -> A {
    match status {
        Status::Completed => A::WorkflowExecutionCompletedEventAttributes(Default::default()),
        Status::Canceled => A::WorkflowExecutionCanceledEventAttributes(Default::default()),
        Status::TimedOut => A::WorkflowExecutionTimedOutEventAttributes(Default::default()),
        _ => A::WorkflowExecutionFailedEventAttributes(Default::default()),
    }
}
