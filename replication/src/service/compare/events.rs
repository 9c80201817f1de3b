//! Computes digests from a branch's events, for comparisons that a stored digest cannot decide.

use cluster_core::{BranchDigest, BranchToken};
use cluster_shard::{ReadError, Shard, ShardError};
use proto_ids::{EventId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_peer::{digest::Digest, wire};

/// Batches per read. A batch may have megabytes.
const PAGE: usize = 32;

/// Computes the digest of a branch's events from the first through `last`.
///
/// # Errors
///
/// `NotFound` if the run was deleted, `Corrupt` if events are missing or cannot be decoded, and
/// `Unavailable` if the branch was replaced or lost events that were not durable yet.
pub(super) async fn digest_through(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    last: EventId,
) -> Result<BranchDigest, ReadError> {
    let (mut digest, mut next) = (BranchDigest::EMPTY, EventId::new(1));
    let mut is_flushed = false;
    while next <= last {
        let events = read(shard, key, branch, next..last.next(), PAGE).await?;
        let from = next;
        for event in &events {
            if event.event_id != next.get() {
                break;
            }
            (digest, next) = (digest.extend(event), next.next());
        }
        if next > from {
            continue;
        }
        if is_flushed {
            let text = format!("the stored history is damaged: event {next} is missing");
            return Err(ShardError::Corrupt(text).into());
        }
        // The event may be write-behind state. This also waits for a deletion in progress.
        let has_event = shard.read_stored(key, |run| {
            let mut branches = run.versions.histories.iter();
            branches.any(|h| h.branch == *branch && h.version_of(last).is_some())
        });
        if !has_event.await? {
            let text = format!("run {key} was replaced while it was compared");
            return Err(ShardError::Unavailable(text).into());
        }
        is_flushed = true;
    }
    Ok(digest)
}

/// Computes the digest of one event, as release 0.2.0 compares it. Returns `None` if the event is
/// not stored or cannot be decoded.
pub(super) async fn event_digest(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    id: EventId,
) -> Result<Option<[u8; 16]>, ReadError> {
    let events = match read(shard, key, branch, id..id.next(), 1).await {
        Ok(events) => events,
        Err(ReadError::NotFound | ReadError::Shard(ShardError::Corrupt(_))) => return Ok(None),
        Err(error) => return Err(error),
    };
    Ok(events.first().map(|event| {
        let mut digest = Digest::default();
        digest.add(event);
        digest.finish().ordered
    }))
}

/// Reads the events in `range` from at most `batches` batches.
async fn read(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    range: std::ops::Range<EventId>,
    batches: usize,
) -> Result<Vec<HistoryEvent>, ReadError> {
    let page = shard.history(key, Some(branch), range.start, range.end, batches);
    let mut events = Vec::new();
    for batch in page.await?.batches {
        let decoded = wire::events_from_blob(&wire::blob(batch.data)).map_err(|error| {
            ShardError::Corrupt(format!("the stored history is damaged: {error}"))
        })?;
        let wanted = |event: &HistoryEvent| range.contains(&EventId::new(event.event_id));
        events.extend(decoded.into_iter().filter(wanted));
    }
    Ok(events)
}
