//! Sends a run's latest events in place of a row that they have superseded.
//!
//! A buffered event becomes history, and an activity ends. Their rows then have nothing to send, and
//! rely on later rows. A standby that confirms such a row must have its write, so it gets the later
//! events now.

use std::time::Duration;

use cluster_core::{MutableState, Task, TaskKind, VersionItem};
use cluster_shard::{QueuedTask, Shard};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use replication_peer::wire;

use super::{hydrate, source::SourceError};
use crate::resend::resend_last_batch;

/// How often the run is read before the sender backs off.
const ATTEMPTS: usize = 4;
const WRITE_BEHIND_WAIT: Duration = Duration::from_secs(1);

/// Whether `message` may be missing the write for which `row` was queued.
pub(super) fn is_superseded(row: &QueuedTask, message: Option<&ReplicationTask>) -> bool {
    match row.task.kind {
        TaskKind::SyncActivity { .. } => message.is_none(),
        TaskKind::SyncUnwrittenRequests { last_event_id } => {
            let last = VersionItem {
                event_id: last_event_id,
                version: row.task.version,
            };
            !message.is_some_and(|message| ends_branch(message, last))
        }
        _ => false,
    }
}

/// Returns the run's last batch with its buffered events. The receiver fetches what precedes it.
pub(super) async fn message(
    shard: &Shard,
    row: &QueuedTask,
) -> Result<Option<ReplicationTask>, SourceError> {
    let keeps_changing = || SourceError::Unavailable("the run keeps changing".to_owned());
    let mut failure = keeps_changing();
    for _ in 0..ATTEMPTS {
        let Some(Some((task, last))) = hydrate::present(shard.read(&row.run, last_batch).await)?
        else {
            return Ok(None);
        };
        let row = QueuedTask {
            task,
            ..row.clone()
        };
        match hydrate::message(shard, &row, true).await {
            Ok(Some(message)) if ends_branch(&message, last) => return Ok(Some(message)),
            Ok(_) => failure = keeps_changing(),
            // The last event may be write-behind state from before responses began to wait.
            Err(stuck @ SourceError::Stuck(_)) => {
                failure = stuck;
                tokio::time::sleep(WRITE_BEHIND_WAIT).await;
            }
            Err(error) => return Err(error),
        }
    }
    Err(failure)
}

fn last_batch(run: &MutableState) -> Option<(Task, VersionItem)> {
    let mut task = resend_last_batch(run)?;
    if let TaskKind::ReplicateHistory { new_run_id, .. } = &mut task.kind {
        // A run must not close without its successor.
        *new_run_id = Some(run.execution_info.new_run_id.clone()).filter(|id| !id.is_empty());
    }
    Some((task, run.versions.current().last()?))
}

/// Whether the run had no event after `last` when the message was made. Only then does the message
/// have the buffered events.
fn ends_branch(message: &ReplicationTask, last: VersionItem) -> bool {
    matches!(&message.attributes, Some(Attributes::HistoryTaskAttributes(history))
        if wire::items_from_wire(&history.version_history_items).last() == Some(&last))
}
