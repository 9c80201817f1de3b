//! Reapplication of events of a losing branch: signals, updates, cancel requests, starts that attached themselves, what handlers
//! have reported of Nexus operations, and terminations that the server did not decide on by itself.

use proto_ids::{
    RunId,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::history::v1::{
    HistoryEvent, WorkflowExecutionTerminatedEventAttributes,
};

use super::Decide;
use crate::{
    Refusal, Reply,
    component::{callback, close, nexus, schedule, signal, update},
    decision::Decision,
    event::Attributes,
    limits::{RESETTER, SERVER},
};

/// Whether an event survives the loss of its branch: it came from outside and was acknowledged to its caller.
/// Everything else on a losing branch is work that the winner does in its own way; so is the end of a run
/// that the server or a reset terminated.
pub fn is_reappliable(event: &HistoryEvent) -> bool {
    match &event.attributes {
        Some(
            Attributes::WorkflowExecutionSignaledEventAttributes(_)
            | Attributes::WorkflowExecutionCancelRequestedEventAttributes(_),
        ) => true,
        Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a)) => {
            a.identity != SERVER && a.identity != RESETTER
        }
        Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
            !a.attached_request_id.is_empty() || !a.workflow_update_options.is_empty()
        }
        _ => update::is_taken(event) || nexus::is_report(event),
    }
}

/// Reapplies events of a losing branch, given as they stood there. Deduplicated by (run, event id, version).
#[derive(Clone, Debug)]
pub struct Reapply {
    /// The run they come from.
    pub run_id: RunId,
    /// The events.
    pub events: Vec<HistoryEvent>,
}

impl crate::MutableState {
    /// Whether an event of the run `from` is marked as reapplied in this run.
    ///
    /// A signal and its copy can each be marked because of the other, and then both lose. So the
    /// request ids of an open run overrule the marks of its own signals.
    pub fn has_reapplied(&self, from: &RunId, event: &HistoryEvent) -> bool {
        let is_missing = matches!(&event.attributes, Some(Attributes::WorkflowExecutionSignaledEventAttributes(a))
            if !a.request_id.is_empty() && !self.signal_request_ids.contains(&a.request_id));
        let is_open_source =
            *from == self.key.run_id && self.is_running() && self.schedule.is_none();
        let key = (from.clone(), event.event_id, event.version);
        !(is_missing && is_open_source) && self.execution_info.reapplied.contains(&key)
    }
}

impl Decide for Reapply {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        if self
            .events
            .iter()
            .any(|event| update::is_being_asked(decision.ms, event))
        {
            return Err(Refusal::NotReady(
                "the same update is in flight to a worker".into(),
            ));
        }
        let mut applied = false;
        for event in self.events {
            if !decision.ms.is_running() {
                break;
            }
            let key = (self.run_id.clone(), event.event_id, event.version);
            let is_known = decision.ms.has_reapplied(&self.run_id, &event)
                && !mutant::is(Mutant::ReappliedTwice);
            if !is_reappliable(&event) || is_known {
                continue;
            }
            applied |= match event.attributes {
                Some(Attributes::WorkflowExecutionTerminatedEventAttributes(a)) => {
                    let WorkflowExecutionTerminatedEventAttributes {
                        reason,
                        details,
                        identity,
                    } = a;
                    close::terminate_linked(decision, reason, details, identity, event.links)?;
                    true
                }
                Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
                    signal::repeat(decision, &a, event.links)?;
                    // No worker has to know.
                    false
                }
                attributes => reapply_event(
                    decision,
                    HistoryEvent {
                        attributes,
                        ..event
                    },
                )?,
            };
            // What is here already (a signal by its request id, a request to cancel) counts as reapplied as well: it must
            // not reach a later run instead.
            decision.ms.execution_info.0.reapplied.insert(key);
            decision.change();
        }
        if !applied {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        decision.schedule_workflow_task()
    }
}

/// Records an event of another branch as if it arrived now. Returns whether it is one that can be.
pub(crate) fn reapply_event(
    decision: &mut Decision<'_>,
    event: HistoryEvent,
) -> Result<bool, Refusal> {
    if nexus::is_report(&event) {
        return nexus::reapply(decision, event);
    }
    let update = update::admitted_again(decision.ms, &event);
    let waiting = update::take_waiting(decision.ms, &event);
    let callbacks = update::callbacks_in(&event);
    let attributes = match event.attributes {
        Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) => {
            let is_known = decision.ms.signal_request_ids.contains(&a.request_id)
                && !mutant::is(Mutant::ReappliedTwice);
            if !a.request_id.is_empty() && is_known {
                return Ok(false);
            }
            let signal = Attributes::WorkflowExecutionSignaledEventAttributes(a);
            if decision.ms.schedule.is_some() {
                let attributes = Some(signal);
                schedule::reapply_signal(
                    decision,
                    HistoryEvent {
                        attributes,
                        ..event
                    },
                )?;
                return Ok(true);
            }
            signal
        }
        Some(a @ Attributes::WorkflowExecutionCancelRequestedEventAttributes(_))
            if decision.ms.execution_info.cancel_request.is_none() =>
        {
            a
        }
        _ => match update {
            Some(admitted) => admitted,
            None => {
                return callback::repeat_for_updates(decision, callbacks.as_slice())
                    .map(|()| false);
            }
        },
    };
    let mut again = decision.event(attributes);
    again.links = event.links;
    again.principal = event.principal;
    again.user_metadata = event.user_metadata;
    decision.record_event(again)?;
    callback::repeat_for_updates(decision, waiting.as_slice())?;
    Ok(true)
}
