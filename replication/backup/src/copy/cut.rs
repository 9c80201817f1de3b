//! Splits the events of a record at a time. Pure.

use std::time::Duration;

use cluster_core::{BUFFERED, EventBatch, request::is_reappliable};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{
        enums::v1::EventType,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
    time::duration_from_proto,
};
use proto_replication::meridian::replication::v1::RunRecord;
use replication_backup_log::times;
use replication_peer::wire::{self, Malformed};

/// A record's events, before and after a time.
#[derive(Debug, Default)]
pub(super) struct Cut {
    /// The transactions up to that time.
    pub kept: Vec<EventBatch>,
    /// The requests that had been acknowledged by then, but waited for a workflow task to end.
    pub buffered: Vec<HistoryEvent>,
    /// The events of the later transactions.
    pub later: Vec<HistoryEvent>,
}

pub(super) fn cut(record: &RunRecord, at: Timestamp) -> Result<Cut, Malformed> {
    let blobs = Vec::from_iter(record.batches.iter().cloned().map(wire::blob));
    let batches = wire::batches_from_blobs(&blobs)?;
    let mut clock = RunClock::at_start_of(record, &batches);
    let mut cut = Cut::default();
    let mut arrived = Vec::new();
    // Requests are in the order of their arrival, and a workflow task starts with an empty buffer.
    // An early time after a late one of either therefore comes from a clock that is behind, and
    // keeping that event would skip the ones before it.
    let mut has_late_task = false;
    let mut has_late_request = false;
    for batch in batches {
        // A buffered event keeps the time of its arrival, so a batch has the time of its last one.
        let is_early = Vec::from_iter(batch.events.iter().map(|event| clock.read(event) <= at));
        if cut.later.is_empty() && !is_early.contains(&false) {
            cut.kept.push(batch);
            continue;
        }
        for (event, is_early) in batch.events.iter().zip(is_early) {
            if !is_early {
                has_late_task |= event.event_type() == EventType::WorkflowTaskStarted;
                has_late_request |= is_request(event);
            } else if !(has_late_task || has_late_request && is_request(event)) {
                arrived.push(event.clone());
            }
        }
        cut.later.extend(batch.events);
    }
    // A reset run begins with the old events of its base, but did not exist before its reset.
    if cut
        .later
        .iter()
        .any(|event| is_reset_to(event, &record.run_id))
    {
        let kept = std::mem::take(&mut cut.kept).into_iter();
        cut.later.splice(..0, kept.flat_map(|batch| batch.events));
        return Ok(cut);
    }
    let still_buffered = record.state.iter().flat_map(|state| &state.buffered);
    let still_buffered = still_buffered.flat_map(|buffered| &buffered.events);
    for event in still_buffered.filter(|_| !has_late_task) {
        if at < clock.read(event) {
            has_late_request |= is_request(event);
        } else if !(has_late_request && is_request(event)) {
            arrived.push(event.clone());
        }
    }
    cut.buffered = as_buffered(arrived);
    Ok(cut)
}

/// Whether the event closes its run.
pub(super) fn is_close(event: &HistoryEvent) -> bool {
    matches!(
        event.event_type(),
        EventType::WorkflowExecutionCompleted
            | EventType::WorkflowExecutionFailed
            | EventType::WorkflowExecutionTimedOut
            | EventType::WorkflowExecutionCanceled
            | EventType::WorkflowExecutionTerminated
            | EventType::WorkflowExecutionContinuedAsNew
    )
}

/// Whether the event records a request from outside that leaves the run open.
pub(super) fn is_request(event: &HistoryEvent) -> bool {
    is_reappliable(event) && !is_close(event)
}

/// Returns the scheduled event of an activity whose worker has reported its result in this event.
pub(super) fn reported_activity(event: &HistoryEvent) -> Option<i64> {
    match event.attributes.as_ref()? {
        Attributes::ActivityTaskCompletedEventAttributes(a) => Some(a.scheduled_event_id),
        Attributes::ActivityTaskFailedEventAttributes(a) => Some(a.scheduled_event_id),
        _ => None,
    }
}

/// Keeps the events that nothing in the copy would cause again, in the form that a buffer has.
/// Timers fire again, and children report again.
fn as_buffered(mut events: Vec<HistoryEvent>) -> Vec<HistoryEvent> {
    let reported = Vec::from_iter(events.iter().filter_map(reported_activity));
    events.retain(|event| match &event.attributes {
        Some(Attributes::ActivityTaskStartedEventAttributes(a)) => {
            reported.contains(&a.scheduled_event_id)
        }
        _ => is_request(event) || reported_activity(event).is_some(),
    });
    for event in &mut events {
        event.event_id = BUFFERED.get();
        match &mut event.attributes {
            Some(Attributes::ActivityTaskCompletedEventAttributes(a)) => {
                a.started_event_id = BUFFERED.get();
            }
            Some(Attributes::ActivityTaskFailedEventAttributes(a)) => {
                a.started_event_id = BUFFERED.get();
            }
            _ => {}
        }
    }
    events
}

fn is_reset_to(event: &HistoryEvent, run_id: &str) -> bool {
    matches!(&event.attributes,
        Some(Attributes::WorkflowTaskFailedEventAttributes(a)) if a.new_run_id == run_id)
}

/// Converts the times of a run that skips time to the wall clock, event by event.
struct RunClock {
    ahead: Duration,
}

impl RunClock {
    fn at_start_of(record: &RunRecord, batches: &[EventBatch]) -> Self {
        let at_end = duration_from_proto(record.skipped_time.as_ref());
        let skips = batches.iter().flat_map(|batch| &batch.events).map(skip);
        Self {
            ahead: skips.fold(at_end, Duration::saturating_sub),
        }
    }

    fn read(&mut self, event: &HistoryEvent) -> Timestamp {
        let own = times::from_wire(event.event_time);
        // The first event has the wall clock's time, even if the run inherits skipped time.
        let wall = if event.event_id == 1 {
            own
        } else {
            own.minus(self.ahead)
        };
        self.ahead = self.ahead.saturating_add(skip(event));
        wall
    }
}

fn skip(event: &HistoryEvent) -> Duration {
    match &event.attributes {
        Some(Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(a)) => {
            times::from_wire(a.target_time).since(times::from_wire(event.event_time))
        }
        _ => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests;
