//! Joins consecutive event batches of one run into one task, as a sender does for a backlog. Pure.

use prost::Message;
use proto_messages::temporal::api::{common::v1::DataBlob, enums::v1::EventType};
use proto_replication::{
    meridian::replication::v1::{EventHeader, EventHeaders},
    temporal::server::api::replication::v1::{
        HistoryTaskAttributes, ReplicationTask, replication_task::Attributes,
    },
};

/// Beyond these limits, joining saves little.
const EVENTS_MAX: i64 = 100;
const BYTES_MAX: usize = 48 << 10;

/// The events of a task. They are read from its batches, which can exceed the range that it names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    first: EventHeader,
    last: EventHeader,
    bytes: usize,
}

impl Span {
    /// Returns `None` unless the task has events that are small and readable.
    pub fn of(task: &ReplicationTask) -> Option<Self> {
        let batches = batches(history(task)?);
        let bytes = batches.iter().map(|batch| batch.data.len()).sum();
        if BYTES_MAX < bytes {
            return None;
        }
        let headers = |batch: &DataBlob| EventHeaders::decode(batch.data.clone()).ok();
        Some(Self {
            first: *headers(batches.first()?)?.events.first()?,
            last: *headers(batches.last()?)?.events.last()?,
            bytes,
        })
    }

    /// Whether no event can follow.
    pub fn closes_run(self) -> bool {
        matches!(
            EventType::try_from(self.last.event_type),
            Ok(EventType::WorkflowExecutionCompleted
                | EventType::WorkflowExecutionFailed
                | EventType::WorkflowExecutionTimedOut
                | EventType::WorkflowExecutionCanceled
                | EventType::WorkflowExecutionTerminated
                | EventType::WorkflowExecutionContinuedAsNew)
        )
    }

    fn followed_by(self, later: Self) -> Option<Self> {
        let both = Self {
            first: self.first,
            last: later.last,
            bytes: self.bytes + later.bytes,
        };
        let follows = self.last.event_id.checked_add(1) == Some(later.first.event_id)
            && both.first.version == both.last.version;
        let fits = both.last.event_id.saturating_sub(both.first.event_id) < EVENTS_MAX
            && both.bytes <= BYTES_MAX;
        (follows && fits).then_some(both)
    }
}

/// Appends `later` to `task`, whose events are `span`, and returns the new span. Returns `None`, and
/// changes nothing, if they cannot be one task. The task keeps its id, and so its place in the stream.
pub(super) fn join(
    task: &mut ReplicationTask,
    span: Span,
    later: &ReplicationTask,
) -> Option<Span> {
    let both = span.followed_by(Span::of(later)?)?;
    let first = history(task)?;
    let second = history(later).filter(|second| second.run_id == first.run_id)?;
    // The later task has the newer state, and its digest also covers the earlier events.
    let joined = HistoryTaskAttributes {
        events: None,
        events_batches: [batches(first), batches(second)].concat(),
        base_execution_info: first.base_execution_info.clone(),
        ..second.clone()
    };
    task.attributes = Some(Attributes::HistoryTaskAttributes(joined));
    if let (Some(info), Some(later)) = (&mut task.raw_task_info, &later.raw_task_info) {
        info.next_event_id = later.next_event_id;
        info.new_run_id.clone_from(&later.new_run_id);
    }
    Some(both)
}

pub(super) fn history(task: &ReplicationTask) -> Option<&HistoryTaskAttributes> {
    match &task.attributes {
        Some(Attributes::HistoryTaskAttributes(history)) => Some(history),
        _ => None,
    }
}

fn batches(history: &HistoryTaskAttributes) -> &[DataBlob] {
    match &history.events {
        Some(batch) if !batch.data.is_empty() => std::slice::from_ref(batch),
        _ => &history.events_batches,
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use proto_messages::temporal::api::history::v1::HistoryEvent;
    use replication_peer::wire;

    use super::*;

    fn task(run_id: &str, version: i64, ids: Range<i64>) -> ReplicationTask {
        let events = Vec::from_iter(ids.map(|event_id| HistoryEvent {
            event_id,
            version,
            ..Default::default()
        }));
        let history = HistoryTaskAttributes {
            run_id: run_id.into(),
            events: Some(wire::events_to_blob(&events)),
            ..Default::default()
        };
        ReplicationTask {
            attributes: Some(Attributes::HistoryTaskAttributes(history)),
            ..Default::default()
        }
    }

    #[test]
    fn only_the_next_events_of_the_same_run_and_version_are_joined() {
        let mut joined = task("a", 1, 1..3);
        let span = Span::of(&joined).unwrap();
        for other in [
            task("b", 1, 3..5),
            task("a", 2, 3..5),
            task("a", 1, 2..5),
            task("a", 1, 4..5),
            task("a", 1, 3..3),
            task("a", 1, 3..102),
            ReplicationTask::default(),
        ] {
            assert!(join(&mut joined, span, &other).is_none());
            assert_eq!(joined, task("a", 1, 1..3));
        }
        let span = join(&mut joined, span, &task("a", 1, 3..5)).unwrap();
        join(&mut joined, span, &task("a", 1, 5..6)).unwrap();
        let read = wire::batches_from_blobs(batches(history(&joined).unwrap())).unwrap();
        assert_eq!(
            Vec::from_iter(read.iter().map(|batch| batch.events.len())),
            [2, 2, 1]
        );
    }
}
