//! Which events of a losing branch the current run of the workflow id accepts. The applier and the
//! rejoin prediction both decide by these rules.

use proto_ids::{
    WorkflowId,
    mutant::{self, Mutant},
};
use proto_messages::{
    schedule,
    temporal::api::{
        enums::v1::WorkflowExecutionStatus as Status,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
};

/// How the current run is related to the run that lost events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// It is that run, or is linked to it by continue-as-new, retries, cron or resets.
    SameChain,
    /// It is a workflow that was started separately under the same id.
    OtherWorkflow,
    /// It is a schedule or a standalone activity or operation that was created separately under the same id.
    OtherResource,
}

/// Whether the current run can take events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReapplyTarget {
    /// It is open.
    Running,
    /// A worker closed it, which it could not have done over an unseen signal. A signal resets it.
    Resettable,
    /// An operator or a timeout closed it, or it continued as another run. It stays closed.
    Closed,
}

impl Relation {
    /// Relates two runs of a workflow id by the first runs of their chains.
    pub fn of(workflow_id: &str, source_first_run_id: &str, target_first_run_id: &str) -> Self {
        let is_resource = workflow_id.starts_with(schedule::ID_PREFIX)
            || WorkflowId::reserved_prefix(workflow_id).is_some();
        if source_first_run_id == target_first_run_id || mutant::is(Mutant::UnrelatedRunTerminated)
        {
            Self::SameChain
        } else if is_resource {
            Self::OtherResource
        } else {
            Self::OtherWorkflow
        }
    }

    /// Whether a reappliable event goes to the current run.
    ///
    /// Signals, updates and attached starts address a workflow id, so they follow it to another
    /// workflow. Terminations, cancellations and Nexus responses concern one chain. So does every
    /// change of a schedule or a standalone activity.
    pub fn admits(self, event: &HistoryEvent) -> bool {
        use Attributes as A;
        match self {
            Self::SameChain => true,
            Self::OtherResource => false,
            Self::OtherWorkflow => matches!(
                event.attributes,
                Some(
                    A::WorkflowExecutionSignaledEventAttributes(_)
                        | A::WorkflowExecutionUpdateAdmittedEventAttributes(_)
                        | A::WorkflowExecutionUpdateAcceptedEventAttributes(_)
                        | A::WorkflowExecutionOptionsUpdatedEventAttributes(_)
                )
            ),
        }
    }
}

impl ReapplyTarget {
    /// Classifies a run by its status and the started event of its last completed workflow task,
    /// which is 0 if it has none.
    pub fn of(status: Status, last_completed_started_event_id: i64) -> Self {
        match status {
            Status::Running | Status::Paused => Self::Running,
            Status::Completed | Status::Failed | Status::Canceled
                if last_completed_started_event_id > 0 =>
            {
                Self::Resettable
            }
            _ => Self::Closed,
        }
    }

    /// Whether the run is reset so that it can take these events.
    pub fn is_reset_for<'a>(self, events: impl IntoIterator<Item = &'a HistoryEvent>) -> bool {
        let is_signal = |event: &HistoryEvent| {
            matches!(
                event.attributes,
                Some(Attributes::WorkflowExecutionSignaledEventAttributes(_))
            )
        };
        self == Self::Resettable && events.into_iter().any(is_signal)
    }
}
