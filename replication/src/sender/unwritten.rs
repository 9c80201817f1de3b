//! Sends a run's buffered events, or the request to delete it.
//!
//! Both travel in the run's state, beside its last batch. The receiver thus finds a gap, a fork or a
//! diverged copy as it does for any other batch.

use cluster_core::{MutableState, TaskKind, task::BufferSpan};
use cluster_shard::{QueuedTask, Shard};
use proto_ids::EventId;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use replication_peer::wire::ErasedEvents;

use super::{hydrate, source::SourceError};

/// Returns the message of a `SyncUnwrittenRequests` row, or `None` if later rows replace it.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
    last_event_id: EventId,
    is_active: bool,
) -> Result<Option<ReplicationTask>, SourceError> {
    let is_unwritten = |run: &MutableState| {
        let last = run.versions.current().last();
        last.is_some_and(|last| (last.event_id, last.version) == (last_event_id, row.task.version))
    };
    match hydrate::present(shard.read(&row.run, is_unwritten).await)? {
        Some(true) => hydrate::message(shard, &row_of_event(row, last_event_id), is_active).await,
        Some(false) => Ok(None),
        None => {
            let erased = row_of_event(row, last_event_id.next());
            Ok(Some(hydrate::task(
                &erased,
                ErasedEvents::REPORT_TYPE,
                None,
            )))
        }
    }
}

fn row_of_event(row: &QueuedTask, event_id: EventId) -> QueuedTask {
    let mut row = row.clone();
    row.task.kind = TaskKind::ReplicateHistory {
        first_event_id: event_id,
        next_event_id: event_id.next(),
        new_run_id: None,
        digest: None,
    };
    row
}

/// Leaves only the buffered events of `span` in the message, so that each is sent once.
pub(super) fn keep_buffered_events(task: &mut ReplicationTask, span: BufferSpan) {
    let range = span.first as usize..span.first as usize + span.count.get() as usize;
    if let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes
        && let Some(buffered) = history.run_state.as_mut().and_then(|s| s.buffered.as_mut())
        && let Some(events) = buffered.events.get(range)
    {
        buffered.events = events.to_vec();
        buffered.omitted_count = span.first;
    }
}

/// Removes the buffered events from a message to a peer that would ignore them.
pub(super) fn remove_buffered_events(task: &mut ReplicationTask) {
    if let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes {
        let states = [&mut history.run_state, &mut history.new_run_state];
        for state in states.into_iter().flatten() {
            state.buffered = None;
        }
    }
}
