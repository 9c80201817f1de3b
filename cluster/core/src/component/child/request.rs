//! Reports about children: from the task that starts one, and from the child that closed.

use proto_ids::{
    EventId, FailoverVersion, RunId,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::{
    common::v1::{Header, WorkflowExecution},
    enums::v1::StartChildWorkflowExecutionFailedCause,
    history::v1::{
        ChildWorkflowExecutionCanceledEventAttributes,
        ChildWorkflowExecutionCompletedEventAttributes,
        ChildWorkflowExecutionFailedEventAttributes, ChildWorkflowExecutionStartedEventAttributes,
        ChildWorkflowExecutionTerminatedEventAttributes,
        ChildWorkflowExecutionTimedOutEventAttributes, HistoryEvent,
        StartChildWorkflowExecutionFailedEventAttributes,
    },
};

use super::ChildExecutionInfo;
use crate::{Refusal, Reply, decision::Decision, event::Attributes, request::Decide};

/// The result of starting a child.
#[derive(Clone, Debug)]
pub struct ChildStarted {
    /// The initiated event.
    pub initiated_event_id: EventId,
    /// The child's run, or why it did not start.
    pub result: Result<RunId, StartChildWorkflowExecutionFailedCause>,
    /// The header that the child was started with.
    pub header: Option<Header>,
}

impl Decide for ChildStarted {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let initiated = self.initiated_event_id;
        let Some(child) = decision.ms.children.get(&initiated) else {
            decision.reply = Reply::Duplicate;
            return Ok(());
        };
        if child.started_event_id != EventId::default() {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        let attributes = match self.result {
            Ok(run_id) => child_started(child, run_id.as_str(), self.header),
            Err(cause) => Attributes::StartChildWorkflowExecutionFailedEventAttributes(
                StartChildWorkflowExecutionFailedEventAttributes {
                    namespace: child.namespace.clone(),
                    namespace_id: child.namespace_id.clone(),
                    workflow_id: child.workflow_id.clone(),
                    workflow_type: Some(child.workflow_type.clone()),
                    cause: cause.into(),
                    initiated_event_id: initiated.get(),
                    ..Default::default()
                },
            ),
        };
        decision.record(attributes)?;
        decision.schedule_workflow_task()
    }
}

fn child_started(child: &ChildExecutionInfo, run_id: &str, header: Option<Header>) -> Attributes {
    Attributes::ChildWorkflowExecutionStartedEventAttributes(
        ChildWorkflowExecutionStartedEventAttributes {
            namespace: child.namespace.clone(),
            namespace_id: child.namespace_id.clone(),
            initiated_event_id: child.initiated_event_id.get(),
            workflow_execution: Some(WorkflowExecution {
                workflow_id: child.workflow_id.clone(),
                run_id: run_id.to_owned(),
            }),
            workflow_type: Some(child.workflow_type.clone()),
            header,
        },
    )
}

/// A child closed.
#[derive(Clone, Debug)]
pub struct ChildClosed {
    /// The initiated event.
    pub initiated_event_id: EventId,
    /// The version of the initiated event that started the child; 0 if unknown.
    pub initiated_version: FailoverVersion,
    /// The child.
    pub child: WorkflowExecution,
    /// Its close event.
    pub event: Box<HistoryEvent>,
    /// The first run of the child's chain; empty if unknown.
    pub first_run_id: RunId,
    /// Whether the child lost its workflow id to another run. Its close then concerns only a parent
    /// that recorded its start.
    pub is_displaced: bool,
}

impl Decide for ChildClosed {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let (initiated, execution) = (self.initiated_event_id, self.child);
        let Some(child) = decision.ms.children.get(&initiated) else {
            // Where both were replicated, the child's end may have come before the parent's decision to start it.
            // A displaced child does not wait: a parent that arrives later requests its result.
            let branch = decision.ms.versions.current();
            if branch.version_of(initiated).is_none() && !self.is_displaced {
                return Err(Refusal::NotReady(
                    "the parent's history does not reach the child's start yet".to_owned(),
                ));
            }
            decision.reply = Reply::Duplicate;
            return Ok(());
        };
        if child.workflow_id != execution.workflow_id {
            return Err(Refusal::NotChild);
        }
        let is_started = child.started_event_id != EventId::default();
        // Each branch of the parent may have started a child under the same event id.
        let is_other_chain = !self.first_run_id.is_empty()
            && child.run_id != self.first_run_id
            && child.run_id.as_str() != execution.run_id;
        if is_started && is_other_chain && !mutant::is(Mutant::LosingChildReported) {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        // The close of a child that another branch initiated does not prove this child's start.
        // The child retries, because the start may still resolve to its run.
        let is_other_branch =
            self.initiated_version.get() != 0 && self.initiated_version != child.version;
        if !is_started && (self.is_displaced || is_other_branch) {
            return Err(Refusal::NotReady(
                "the parent has not recorded which run is its child yet".to_owned(),
            ));
        }
        if !is_started {
            // The report of its start was lost or is still under way; the end proves it.
            let attributes = child_started(child, &execution.run_id, None);
            decision.record(attributes)?;
        }
        let Some(child) = decision.ms.children.get(&initiated) else {
            return Ok(());
        };
        let Some(attributes) = child_closed(child, execution, *self.event) else {
            return Err(Refusal::Invalid(
                "the child's last event does not close it".into(),
            ));
        };
        decision.record(attributes)?;
        decision.schedule_workflow_task()
    }
}

fn child_closed(
    child: &ChildExecutionInfo,
    execution: WorkflowExecution,
    event: HistoryEvent,
) -> Option<Attributes> {
    use Attributes as A;
    // The five events differ in their name and one or two fields.
    macro_rules! told {
        ($variant:ident, $attributes:ident { $($extra:tt)* }) => {
            A::$variant($attributes {
                namespace: child.namespace.clone(),
                namespace_id: child.namespace_id.clone(),
                workflow_execution: Some(execution),
                workflow_type: Some(child.workflow_type.clone()),
                initiated_event_id: child.initiated_event_id.get(),
                started_event_id: child.started_event_id.get(),
                $($extra)*
            })
        };
    }
    Some(match event.attributes? {
        A::WorkflowExecutionCompletedEventAttributes(a) => told!(
            ChildWorkflowExecutionCompletedEventAttributes,
            ChildWorkflowExecutionCompletedEventAttributes { result: a.result }
        ),
        A::WorkflowExecutionFailedEventAttributes(a) => told!(
            ChildWorkflowExecutionFailedEventAttributes,
            ChildWorkflowExecutionFailedEventAttributes {
                failure: a.failure,
                retry_state: a.retry_state
            }
        ),
        A::WorkflowExecutionCanceledEventAttributes(a) => told!(
            ChildWorkflowExecutionCanceledEventAttributes,
            ChildWorkflowExecutionCanceledEventAttributes { details: a.details }
        ),
        A::WorkflowExecutionTimedOutEventAttributes(a) => told!(
            ChildWorkflowExecutionTimedOutEventAttributes,
            ChildWorkflowExecutionTimedOutEventAttributes {
                retry_state: a.retry_state
            }
        ),
        A::WorkflowExecutionTerminatedEventAttributes(_) => told!(
            ChildWorkflowExecutionTerminatedEventAttributes,
            ChildWorkflowExecutionTerminatedEventAttributes {}
        ),
        _ => return None,
    })
}

/// Takes over what the run that this one replaces was told of a child, if the child is still pending here.
pub(crate) fn reapply(decision: &mut Decision<'_>, event: HistoryEvent) -> Result<(), Refusal> {
    use Attributes as A;
    let Some(mut attributes) = event.attributes else {
        return Ok(());
    };
    let (initiated, started) = match &mut attributes {
        A::ChildWorkflowExecutionStartedEventAttributes(a) => (a.initiated_event_id, None),
        A::StartChildWorkflowExecutionFailedEventAttributes(a) => (a.initiated_event_id, None),
        A::ChildWorkflowExecutionCompletedEventAttributes(a) => {
            (a.initiated_event_id, Some(&mut a.started_event_id))
        }
        A::ChildWorkflowExecutionFailedEventAttributes(a) => {
            (a.initiated_event_id, Some(&mut a.started_event_id))
        }
        A::ChildWorkflowExecutionCanceledEventAttributes(a) => {
            (a.initiated_event_id, Some(&mut a.started_event_id))
        }
        A::ChildWorkflowExecutionTimedOutEventAttributes(a) => {
            (a.initiated_event_id, Some(&mut a.started_event_id))
        }
        A::ChildWorkflowExecutionTerminatedEventAttributes(a) => {
            (a.initiated_event_id, Some(&mut a.started_event_id))
        }
        _ => return Ok(()),
    };
    let Some(child) = decision.ms.children.get(&EventId::new(initiated)) else {
        return Ok(());
    };
    let known = child.started_event_id != EventId::default();
    match started {
        // Its start is not part of this history any more, nor was it delivered again.
        Some(_) if !known => return Ok(()),
        Some(id) => *id = child.started_event_id.get(),
        None if known => return Ok(()),
        None => {}
    }
    decision.write(attributes).map(|_| ())
}
