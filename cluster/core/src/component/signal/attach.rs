//! A start that found the run open attaches itself: its request id, so that its repetition is recognised, its links and its
//! callbacks. It needs no workflow task.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    common::v1::{Callback, Link},
    enums::v1::EventType,
    history::v1::WorkflowExecutionOptionsUpdatedEventAttributes,
    workflow::v1::RequestIdInfo,
    workflowservice::v1::DescribeWorkflowExecutionResponse,
};

use crate::{MutableState, Refusal, Reply, decision::Decision, event::Attributes, request::Decide};

/// Attached ids are kept with those of signals, in a namespace of their own: signal-with-start signals under
/// the id that it starts with.
const PREFIX: &str = "start:";

/// The key under which an attached request id is kept.
pub fn attached_key(request_id: &str) -> String {
    format!("{PREFIX}{request_id}")
}

/// Tells which event each attached start has, by which links to it are followed.
pub(super) fn describe(
    ms: &MutableState,
    _: Timestamp,
    to: &mut DescribeWorkflowExecutionResponse,
) {
    let attached = ms.signal_request_ids.0.iter().filter_map(|(id, event)| {
        let info = RequestIdInfo {
            event_type: EventType::WorkflowExecutionOptionsUpdated.into(),
            event_id: event.get().max(0),
            buffered: event.get() < 0,
        };
        Some((id.strip_prefix(PREFIX)?.to_owned(), info))
    });
    let extended = to.workflow_extended_info.get_or_insert_default();
    extended.request_id_infos.extend(attached);
}

impl MutableState {
    /// Whether a start with this request id has attached itself to the run.
    pub fn has_attached(&self, request_id: &str) -> bool {
        !request_id.is_empty() && self.signal_request_ids.contains(&attached_key(request_id))
    }
}

/// Attaches a start that found the run open.
#[derive(Clone, Debug, Default)]
pub struct Attach {
    /// The start's request id; empty when only links are attached.
    pub request_id: String,
    /// Links for the event, from the caller.
    pub links: Vec<Link>,
    /// What is told when the run has ended. Only with a request id.
    pub callbacks: Vec<Callback>,
}

impl Decide for Attach {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        if decision.ms.has_attached(&self.request_id) {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        decision.ms.check_room(decision.ctx.limits)?;
        let callbacks = self.callbacks.len();
        decision
            .ms
            .check_callbacks(callbacks, decision.ctx.limits)?;
        record_attached(decision, self)
    }
}

/// The same, for a run that takes the place of the one to which it was attached.
pub(super) fn record_attached(decision: &mut Decision<'_>, attach: Attach) -> Result<(), Refusal> {
    let Attach {
        request_id,
        links,
        callbacks,
    } = attach;
    let is_nothing = request_id.is_empty() && links.is_empty();
    if is_nothing || decision.ms.has_attached(&request_id) {
        return Ok(());
    }
    let attributes = WorkflowExecutionOptionsUpdatedEventAttributes {
        attached_request_id: request_id,
        attached_completion_callbacks: callbacks,
        ..Default::default()
    };
    record_updated(decision, attributes, links)
}

/// Records the event. Workers that are older than it pass over it.
pub(crate) fn record_updated(
    decision: &mut Decision<'_>,
    attributes: WorkflowExecutionOptionsUpdatedEventAttributes,
    links: Vec<Link>,
) -> Result<(), Refusal> {
    let mut event = decision.event(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(
        attributes,
    ));
    event.links = links;
    event.worker_may_ignore = true;
    decision.record_event(event)
}
