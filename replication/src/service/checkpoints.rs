//! The digests that accompany a page of raw history.

use cluster_core::VersionHistory;
use cluster_shard::{HistoryBatch, Shard};
use proto_ids::{EventId, RunKey};
use replication_peer::wire::{self, Checkpoint};
use tonic::Status;

use crate::apply::status;

/// Batches in one read.
const PAGE: usize = 1_000;

/// Returns the branch's digest before event `first`, if the branch has a digest. `page` has the
/// batches that begin with that event.
///
/// It is derived from the stored digest by retracting the later events. A peer that fills a gap
/// therefore detects both a diverged beginning of its own and damage to the events that it fetches.
pub(super) async fn before(
    shard: &Shard,
    key: &RunKey,
    history: &VersionHistory,
    first: EventId,
    page: &[HistoryBatch],
) -> Result<Option<Checkpoint>, Status> {
    let Some(mut at) = Checkpoint::at_end(history) else {
        return Ok(None);
    };
    // A page that reaches the end of the branch needs no further read.
    retract(&mut at, first, page.iter().rev())?;
    while first <= at.event_id {
        let until = at.event_id.next();
        let read = shard.history_reverse(key, Some(&history.branch), first, until, PAGE);
        retract(&mut at, first, &read.await.map_err(status::read)?.batches)?;
        if at.event_id.next() == until {
            // The run may be in the middle of its deletion. If not, the caller's retries end.
            let text = format!("event {} of {key} is missing", at.event_id);
            return Err(Status::unavailable(text));
        }
    }
    Ok(Some(at))
}

/// Moves the checkpoint back over the batches that adjoin it, at most to just before `first`.
fn retract<'a>(
    at: &mut Checkpoint,
    first: EventId,
    newest_first: impl IntoIterator<Item = &'a HistoryBatch>,
) -> Result<(), Status> {
    for batch in newest_first {
        if !(batch.first..batch.next).contains(&at.event_id) {
            continue;
        }
        let events = wire::events_from_blob(&wire::blob(batch.data.clone()))
            .map_err(|error| Status::data_loss(error.to_string()))?;
        for event in events.iter().rev() {
            if event.event_id == at.event_id.get() && first <= at.event_id {
                *at = Checkpoint {
                    event_id: EventId::new(event.event_id - 1),
                    digest: at.digest.retract(event),
                };
            }
        }
    }
    Ok(())
}
