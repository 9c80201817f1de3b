//! Splits the events of a record at a time. Pure.

use std::time::Duration;

use bytes::Bytes;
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

/// Collects the events after a cut that were waiting for a workflow task at that time.
///
/// Any other event with an early time comes from a clock that is behind. Keeping it would skip the
/// events before it.
#[derive(Default)]
struct Buffer {
    events: Vec<HistoryEvent>,
    stage: BufferStage,
    /// Requests are in the order of their arrival.
    has_late_request: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum BufferStage {
    #[default]
    BeforeLateEvent,
    /// The first late event has ended a workflow task, and the buffer follows it.
    Flushing,
    /// No task was in flight, or the next one has been scheduled.
    Empty,
}

impl Buffer {
    fn add(&mut self, event: &HistoryEvent, is_early: bool) {
        use EventType as T;
        if is_early {
            if self.stage != BufferStage::Empty && !(self.has_late_request && is_request(event)) {
                self.events.push(event.clone());
            }
            return;
        }
        self.has_late_request |= is_request(event);
        self.stage = match (self.stage, event.event_type()) {
            // The buffer that the record's state still has is written by no task.
            (stage, _) if event.event_id == BUFFERED.get() => stage,
            (
                BufferStage::BeforeLateEvent,
                T::WorkflowTaskCompleted | T::WorkflowTaskFailed | T::WorkflowTaskTimedOut,
            ) => BufferStage::Flushing,
            (BufferStage::BeforeLateEvent, _)
            | (_, T::WorkflowTaskScheduled | T::WorkflowTaskStarted) => BufferStage::Empty,
            (stage, _) => stage,
        };
    }
}

pub(super) fn cut(record: &RunRecord, at: Timestamp) -> Result<Cut, Malformed> {
    let blobs = Vec::from_iter(record.batches.iter().cloned().map(wire::blob));
    let batches = wire::batches_from_blobs(&blobs)?;
    let mut clock = RunClock::at_start_of(record, &batches);
    let mut cut = Cut::default();
    let mut buffer = Buffer::default();
    for batch in batches {
        // A buffered event keeps the time of its arrival, so a batch has the time of its last one.
        let is_early = Vec::from_iter(batch.events.iter().map(|event| clock.read(event) <= at));
        if cut.later.is_empty() && !is_early.contains(&false) {
            cut.kept.push(batch);
            continue;
        }
        for (event, is_early) in batch.events.iter().zip(is_early) {
            buffer.add(event, is_early);
        }
        cut.later.extend(batch.events);
    }
    // A reset run begins with the old events of its base, but did not exist before its reset.
    let is_reset_later = (cut.later.iter()).any(|event| is_reset_to(event, &record.run_id));
    // Nor did a run that was restored as a closed run exist before that close.
    let is_restored_later = !cut.later.is_empty() && is_of_other_run(&cut.kept, &record.run_id);
    if is_reset_later || is_restored_later {
        let kept = std::mem::take(&mut cut.kept).into_iter();
        cut.later.splice(..0, kept.flat_map(|batch| batch.events));
        return Ok(cut);
    }
    let still_buffered = record.state.iter().flat_map(|state| &state.buffered);
    for event in still_buffered.flat_map(|buffered| &buffered.events) {
        buffer.add(event, clock.read(event) <= at);
    }
    cut.buffered = as_buffered(buffer.events);
    Ok(cut)
}

/// Whether the event closes its run.
pub(crate) fn is_close(event: &HistoryEvent) -> bool {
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
pub(crate) fn reported_activity(event: &HistoryEvent) -> Option<i64> {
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

/// Whether the record begins a run that was restored as a closed run, after its deletion.
pub(super) fn is_restored_closed(record: &RunRecord) -> bool {
    let decode = |batches: &[Bytes]| {
        let blobs = Vec::from_iter(batches.iter().cloned().map(wire::blob));
        wire::batches_from_blobs(&blobs).unwrap_or_default()
    };
    // The first batch rules out almost every run.
    let first = record
        .batches
        .get(..1)
        .filter(|_| record.first_event_id == 1);
    first.is_some_and(|first| is_of_other_run(&decode(first), &record.run_id))
        && is_of_other_run(&decode(&record.batches), &record.run_id)
}

/// Whether the events are those of another run, and no reset has made them this run's.
fn is_of_other_run(batches: &[EventBatch], run_id: &str) -> bool {
    let mut events = batches.iter().flat_map(|batch| &batch.events);
    let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
        events.next().and_then(|event| event.attributes.as_ref())
    else {
        return false;
    };
    !["", run_id].contains(&started.original_execution_run_id.as_str())
        && !events.any(|event| is_reset_to(event, run_id))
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
