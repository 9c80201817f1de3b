//! What each kind of event means for the ledger. The match is exhaustive, so that a new kind of event
//! cannot be forgotten.

use proto_failover::meridian::failover::v1::SideEffect;
use proto_messages::temporal::api::{
    enums::v1::{EventType, WorkflowTaskFailedCause},
    history::v1::{
        HistoryEvent, WorkflowExecutionStartedEventAttributes, history_event::Attributes as A,
    },
};

use crate::reapply::SERVER_IDENTITY;

/// The reason of the reset that reopens a closed run for a reapplied signal, as Temporal words it.
pub const REOPEN_REASON: &str = "events-reapplication";

/// The markers in which the SDKs record a local activity.
const LOCAL_ACTIVITY_MARKERS: [&str; 2] = ["core_local_activity", "LocalActivity"];
const SCHEDULE_ATTRIBUTE: &str = "TemporalScheduledById";

/// Why an event has an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A caller was told that it succeeded. If it loses, it is reapplied or has to be sent again.
    Request,
    /// A worker was told that it succeeded. If it loses, the workflow repeats that step.
    Progress,
    /// It was no acknowledged write, but shows work that may be repeated if it loses.
    Evidence(SideEffect),
}

/// The kind of an event, and what its entry calls it.
pub(super) struct Listing<'a> {
    pub kind: Kind,
    pub name: &'a str,
    pub identity: &'a str,
}

/// Whether entries of this type are acknowledged writes. The others only show a side effect.
pub fn is_write(event_type: EventType) -> bool {
    !matches!(
        event_type,
        EventType::WorkflowTaskScheduled
            | EventType::WorkflowTaskStarted
            | EventType::ActivityTaskScheduled
            | EventType::MarkerRecorded
            | EventType::SignalExternalWorkflowExecutionInitiated
            | EventType::StartChildWorkflowExecutionInitiated
            | EventType::NexusOperationScheduled
    )
}

/// Returns `None` for an event that the winning side produces again by itself, without any effect
/// outside its history.
pub(super) fn listing(event: &HistoryEvent) -> Option<Listing<'_>> {
    use Kind::{Evidence, Progress, Request};
    use SideEffect::{ActivityMayRunTwice, CallMayRepeat, WorkerNeedsRestart};
    let (kind, name, identity): (Kind, &str, &str) = match event.attributes.as_ref()? {
        A::WorkflowExecutionStartedEventAttributes(a) if is_started_by_caller(a) => {
            (Request, "", &a.identity)
        }
        A::WorkflowExecutionStartedEventAttributes(a) => (Progress, "", &a.identity),
        A::WorkflowExecutionSignaledEventAttributes(a) => (Request, &a.signal_name, &a.identity),
        A::WorkflowExecutionCancelRequestedEventAttributes(a) => (Request, &a.cause, &a.identity),
        A::WorkflowExecutionTerminatedEventAttributes(a) => match a.identity.as_str() {
            SERVER_IDENTITY => return None,
            cluster_core::RESETTER => (Progress, &a.reason, &a.identity),
            _ => (Request, &a.reason, &a.identity),
        },
        A::WorkflowExecutionOptionsUpdatedEventAttributes(a) if a.identity == SERVER_IDENTITY => {
            return None;
        }
        A::WorkflowExecutionOptionsUpdatedEventAttributes(a) => (Request, "", &a.identity),
        A::WorkflowExecutionPausedEventAttributes(a) => (Request, &a.reason, &a.identity),
        A::WorkflowExecutionUnpausedEventAttributes(a) => (Request, &a.reason, &a.identity),
        A::WorkflowTaskFailedEventAttributes(a) => match a.cause() {
            WorkflowTaskFailedCause::ResetWorkflow if is_reopening(event) => {
                (Progress, "", &a.identity)
            }
            WorkflowTaskFailedCause::ResetWorkflow => (Request, "reset", &a.identity),
            _ => return None,
        },
        A::WorkflowExecutionUpdateAcceptedEventAttributes(a) if a.accepted_request.is_none() => {
            return None;
        }
        A::WorkflowExecutionUpdateAdmittedEventAttributes(_)
        | A::WorkflowExecutionUpdateAcceptedEventAttributes(_)
        | A::NexusOperationStartedEventAttributes(_)
        | A::NexusOperationCompletedEventAttributes(_)
        | A::NexusOperationFailedEventAttributes(_)
        | A::NexusOperationCanceledEventAttributes(_) => (Request, "", ""),

        A::WorkflowTaskCompletedEventAttributes(a) => (Progress, "", &a.identity),
        A::ActivityTaskCompletedEventAttributes(a) => (Progress, "", &a.identity),
        A::ActivityTaskFailedEventAttributes(a) => (Progress, "", &a.identity),
        A::ActivityTaskCanceledEventAttributes(a) => (Progress, "", &a.identity),
        A::WorkflowExecutionUpdateCompletedEventAttributes(_)
        | A::WorkflowExecutionCompletedEventAttributes(_)
        | A::WorkflowExecutionFailedEventAttributes(_)
        | A::WorkflowExecutionCanceledEventAttributes(_) => (Progress, "", ""),

        A::WorkflowTaskStartedEventAttributes(a) => (Evidence(WorkerNeedsRestart), "", &a.identity),
        // Its worker may have run local activities that no marker records.
        A::WorkflowTaskScheduledEventAttributes(_) => (Evidence(ActivityMayRunTwice), "", ""),
        A::ActivityTaskScheduledEventAttributes(a) => {
            (Evidence(ActivityMayRunTwice), &a.activity_id, "")
        }
        A::MarkerRecordedEventAttributes(a)
            if LOCAL_ACTIVITY_MARKERS.contains(&a.marker_name.as_str()) =>
        {
            (Evidence(ActivityMayRunTwice), "", "")
        }
        A::SignalExternalWorkflowExecutionInitiatedEventAttributes(a) => {
            (Evidence(CallMayRepeat), &a.signal_name, "")
        }
        A::StartChildWorkflowExecutionInitiatedEventAttributes(a) => {
            (Evidence(CallMayRepeat), &a.workflow_id, "")
        }
        A::NexusOperationScheduledEventAttributes(a) => (Evidence(CallMayRepeat), &a.operation, ""),

        A::WorkflowExecutionTimedOutEventAttributes(_)
        | A::WorkflowExecutionContinuedAsNewEventAttributes(_)
        | A::WorkflowExecutionUpdateRejectedEventAttributes(_)
        | A::WorkflowExecutionTimeSkippingTransitionedEventAttributes(_)
        | A::WorkflowTaskTimedOutEventAttributes(_)
        | A::ActivityTaskStartedEventAttributes(_)
        | A::ActivityTaskTimedOutEventAttributes(_)
        | A::ActivityTaskCancelRequestedEventAttributes(_)
        | A::TimerStartedEventAttributes(_)
        | A::TimerFiredEventAttributes(_)
        | A::TimerCanceledEventAttributes(_)
        | A::MarkerRecordedEventAttributes(_)
        | A::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(_)
        | A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(_)
        | A::ExternalWorkflowExecutionCancelRequestedEventAttributes(_)
        | A::StartChildWorkflowExecutionFailedEventAttributes(_)
        | A::ChildWorkflowExecutionStartedEventAttributes(_)
        | A::ChildWorkflowExecutionCompletedEventAttributes(_)
        | A::ChildWorkflowExecutionFailedEventAttributes(_)
        | A::ChildWorkflowExecutionCanceledEventAttributes(_)
        | A::ChildWorkflowExecutionTimedOutEventAttributes(_)
        | A::ChildWorkflowExecutionTerminatedEventAttributes(_)
        | A::SignalExternalWorkflowExecutionFailedEventAttributes(_)
        | A::ExternalWorkflowExecutionSignaledEventAttributes(_)
        | A::UpsertWorkflowSearchAttributesEventAttributes(_)
        | A::WorkflowPropertiesModifiedEventAttributes(_)
        | A::WorkflowPropertiesModifiedExternallyEventAttributes(_)
        | A::ActivityPropertiesModifiedExternallyEventAttributes(_)
        | A::NexusOperationTimedOutEventAttributes(_)
        | A::NexusOperationCancelRequestedEventAttributes(_)
        | A::NexusOperationCancelRequestCompletedEventAttributes(_)
        | A::NexusOperationCancelRequestFailedEventAttributes(_) => return None,
    };
    Some(Listing {
        kind,
        name,
        identity,
    })
}

/// A parent, a schedule or an earlier run starts its run again by itself.
fn is_started_by_caller(start: &WorkflowExecutionStartedEventAttributes) -> bool {
    let mut attributes = start.search_attributes.iter();
    start.continued_execution_run_id.is_empty()
        && start.parent_workflow_execution.is_none()
        && !attributes.any(|all| all.indexed_fields.contains_key(SCHEDULE_ATTRIBUTE))
}

pub(super) fn is_reopening(event: &HistoryEvent) -> bool {
    matches!(&event.attributes, Some(A::WorkflowTaskFailedEventAttributes(a))
        if a.failure.as_ref().is_some_and(|failure| failure.message == REOPEN_REASON))
}
