//! Turns a cut record into the record of a local namespace with another name. Pure.
//!
//! Events lose their failover versions and task ids, which mean something only among the original's
//! clusters. The copy then looks like any local namespace, and can be replicated later.

use proto_ids::Timestamp;
use proto_messages::{
    Wire,
    temporal::api::history::v1::{History, HistoryEvent, history_event::Attributes},
};
use proto_replication::meridian::replication::v1::{BufferedEvents, RunRecord};

use super::{cut::Cut, links::LinkRules};

pub(super) struct Rewrite<'a> {
    pub links: LinkRules<'a>,
    pub at: Timestamp,
}

impl Rewrite<'_> {
    pub fn record(&self, mut record: RunRecord, mut cut: Cut) -> RunRecord {
        let mut state = record.state.take().unwrap_or_default();
        let first = cut.kept.first().and_then(|batch| batch.events.first());
        if let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
            first.and_then(|event| event.attributes.as_ref())
            && let Some(parent) = &started.parent_workflow_execution
        {
            clear_version(&mut state.create_request_id, &parent.run_id);
        }
        if !cut.later.is_empty() {
            state.reset_run_id.clear();
        }
        if let Some(base) = &mut state.base {
            base.lowest_common_ancestor_event_version = 0;
        }
        if let Some(settled) = &mut state.callbacks {
            settled.version = 0;
            (settled.callbacks).retain(|callback| callback.last_attempt <= self.at.nanos());
        }
        let kept = cut.kept.iter_mut().flat_map(|batch| &mut batch.events);
        kept.chain(&mut cut.buffered)
            .for_each(|event| self.event(event));
        let next = cut.kept.last().map(|batch| batch.next_event_id().get());
        state.buffered = (!cut.buffered.is_empty()).then(|| BufferedEvents {
            last_event_id: next.unwrap_or(record.first_event_id) - 1,
            last_event_version: 0,
            events: cut.buffered,
            omitted_count: 0,
        });
        let batches = cut.kept.into_iter().map(|batch| History {
            events: batch.events,
        });
        RunRecord {
            batches: batches.map(|history| history.to_wire()).collect(),
            state: Some(state),
            ..record
        }
    }

    fn event(&self, event: &mut HistoryEvent) {
        event.version = 0;
        event.task_id = 0;
        let Some(attributes) = &mut event.attributes else {
            return;
        };
        self.links.apply(attributes);
        match attributes {
            Attributes::WorkflowExecutionStartedEventAttributes(a) => {
                a.parent_initiated_event_version = 0;
            }
            Attributes::WorkflowTaskFailedEventAttributes(a) => a.fork_event_version = 0,
            Attributes::WorkflowExecutionSignaledEventAttributes(a) => {
                if let Some(sender) = &a.external_workflow_execution {
                    clear_version(&mut a.request_id, &sender.run_id);
                }
            }
            _ => {}
        }
    }
}

/// A request of one run to another has the id `RUN-EVENT-VERSION`. If the cut lies between the request
/// and its confirmation, the sender repeats it with version 0, and the receiver must recognize it.
fn clear_version(request_id: &mut String, sender_run_id: &str) {
    let numbers = request_id.strip_prefix(sender_run_id);
    let numbers = numbers.and_then(|rest| rest.strip_prefix('-')?.split_once('-'));
    if let Some((event_id, version)) = numbers
        && version.parse::<i64>().is_ok()
    {
        *request_id = format!("{sender_run_id}-{event_id}-0");
    }
}
