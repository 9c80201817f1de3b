//! Termination, without a worker.

use proto_ids::RunId;
use proto_messages::temporal::api::{
    common::v1::{Link, Payloads, WorkflowExecution},
    enums::v1::WorkflowTaskFailedCause,
    history::v1::WorkflowExecutionTerminatedEventAttributes,
};

use crate::{
    Refusal,
    component::{nexus, standalone, workflow_task},
    decision::Decision,
    event::Attributes,
    request::Decide,
};

/// Terminates the run.
#[derive(Clone, Debug, Default)]
pub struct Terminate {
    /// The reason.
    pub reason: String,
    /// Details.
    pub details: Option<Payloads>,
    /// The identity of the caller.
    pub identity: String,
    /// Refuse unless this run is the parent.
    pub only_from_parent: Option<WorkflowExecution>,
    /// Refuse when the chain's first run is another one; empty for any.
    pub first_execution_run_id: RunId,
    /// Links for the event, from the caller.
    pub links: Vec<Link>,
}

impl Decide for Terminate {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let ms = &decision.ms;
        if self
            .only_from_parent
            .is_some_and(|parent| !ms.start.is_parent(&parent))
        {
            return Err(Refusal::NotChild);
        }
        let first = &self.first_execution_run_id;
        if !first.is_empty() && *first != ms.start.first_run_id {
            return Err(Refusal::FirstRunMismatch);
        }
        terminate_linked(
            decision,
            self.reason,
            self.details,
            self.identity,
            self.links,
        )
    }
}

/// Closes the run: the workflow task in flight fails, what waited is written, then the end.
pub(crate) fn terminate(
    decision: &mut Decision<'_>,
    reason: String,
    details: Option<Payloads>,
    identity: String,
) -> Result<(), Refusal> {
    terminate_linked(decision, reason, details, identity, Vec::new())
}

/// [`terminate`] with links on the event.
pub(crate) fn terminate_linked(
    decision: &mut Decision<'_>,
    reason: String,
    details: Option<Payloads>,
    identity: String,
    links: Vec<Link>,
) -> Result<(), Refusal> {
    workflow_task::fail_in_flight(decision, WorkflowTaskFailedCause::ForceCloseCommand)?;
    decision.flush_buffered_events();
    standalone::record_last_attempt(decision)?;
    nexus::standalone::record_last_state(decision)?;
    let mut event = decision.event(Attributes::WorkflowExecutionTerminatedEventAttributes(
        WorkflowExecutionTerminatedEventAttributes {
            reason,
            details,
            identity,
        },
    ));
    event.links = links;
    decision.write_event(event).map(|_| ())
}
