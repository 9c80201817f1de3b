//! Sends a run's latest events in place of a row that they have superseded.
//!
//! A buffered event becomes history, and an activity ends. Their rows then have nothing to send, and
//! rely on later rows. A standby that confirms such a row must have its write, so it gets the later
//! events now.

use cluster_core::{MutableState, Task, TaskKind, VersionItem};
use cluster_shard::{QueuedTask, Shard};
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use replication_peer::wire;

use super::{hydrate, source::SourceError};
use crate::resend::resend_last_batch;

/// How often the run is read before the sender backs off.
const ATTEMPTS: usize = 4;

/// Whether `message` may be missing the write for which `row` was queued.
pub(super) fn is_superseded(row: &QueuedTask, message: Option<&ReplicationTask>) -> bool {
    match last_event(row) {
        Some(last) => !message.is_some_and(|message| ends_branch(message, last)),
        None => matches!(row.task.kind, TaskKind::SyncActivity { .. }) && message.is_none(),
    }
}

/// Returns the event after which the row's requests were buffered.
fn last_event(row: &QueuedTask) -> Option<VersionItem> {
    let TaskKind::SyncUnwrittenRequests { last_event_id, .. } = row.task.kind else {
        return None;
    };
    Some(VersionItem {
        event_id: last_event_id,
        version: row.task.version,
    })
}

/// Returns the run's last events with its buffered ones. The receiver fetches any that it is missing
/// before them, which costs a round trip.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
) -> Result<Option<ReplicationTask>, SourceError> {
    // The events since the row may not fit one message, so only the first attempt has them all.
    let mut since = last_event(row);
    for _ in 0..ATTEMPTS {
        let since = since.take();
        // The last event is often the start of a workflow task, which is written behind.
        let read = shard.read_stored(&row.run, |run| last_events(run, since));
        let Some(Some((task, last))) = hydrate::present(read.await)? else {
            return Ok(None);
        };
        let row = QueuedTask {
            task,
            ..row.clone()
        };
        match hydrate::message(shard, &row, true).await? {
            Some(message) if ends_branch(&message, last) => return Ok(Some(message)),
            // A deletion has removed the events, and was interrupted before it removed the run. It
            // cannot continue while the namespace waits for this row, so a retry would never end.
            Some(message) if message.task_type() == ReplicationTaskType::DeleteExecutionTask => {
                return Ok(Some(message));
            }
            _ => {}
        }
    }
    Err(SourceError::Unavailable(
        "the run keeps changing".to_owned(),
    ))
}

/// Returns the task for the events after `since` if they are few, and otherwise for the last batch.
fn last_events(run: &MutableState, since: Option<VersionItem>) -> Option<(Task, VersionItem)> {
    let (mut task, last) = (resend_last_batch(run)?, run.versions.current().last()?);
    if let TaskKind::ReplicateHistory {
        first_event_id,
        new_run_id,
        ..
    } = &mut task.kind
    {
        // A run must not close without its successor.
        *new_run_id = Some(run.execution_info.new_run_id.clone()).filter(|id| !id.is_empty());
        let since = since.filter(|since| {
            let count = last.event_id.get() - since.event_id.get();
            since.version == last.version && (1..hydrate::BATCHES_MAX as i64).contains(&count)
        });
        *first_event_id = since.map_or(*first_event_id, |since| since.event_id.next());
    }
    Some((task, last))
}

/// Whether the run had no event after `last` when the message was made. Only then does the message
/// have the buffered events.
fn ends_branch(message: &ReplicationTask, last: VersionItem) -> bool {
    matches!(&message.attributes, Some(Attributes::HistoryTaskAttributes(history))
        if wire::items_from_wire(&history.version_history_items).last() == Some(&last))
}
