//! Records the timelines of the database on which shards may continue.
//!
//! A new timeline may be missing any shard's last commits. It is accepted for one shard when the
//! shard's owner finds its last commit there, and for all shards once a rollback is recorded.

use proto_ids::ShardId;
use schema_store::{StoreError, queue::QueueStore};

/// The marks are positions in queues without messages. This one has a mark once any timeline has.
const TRACKED: &str = "timelines";
const ALL_SHARDS: &str = "all";

/// Whether a shard may continue on a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// It is the first timeline, or its rollback is recorded.
    AllShards,
    /// The shard's owner proved that the promotion lost none of its commits.
    Proven,
    /// Commits may be missing.
    Unproven,
}

/// Reads whether `shard` may continue on `timeline`. The first timeline of a database is accepted.
pub async fn acceptance(
    queues: &dyn QueueStore,
    timeline: &str,
    shard: ShardId,
) -> Result<Acceptance, StoreError> {
    // This mark is read first because it is written last.
    if queues.queue_ack_get(TRACKED, ALL_SHARDS).await?.is_none() {
        accept_for_all(queues, timeline).await?;
        return Ok(Acceptance::AllShards);
    }
    let marks = marks_of(timeline);
    if queues.queue_ack_get(&marks, ALL_SHARDS).await?.is_some() {
        return Ok(Acceptance::AllShards);
    }
    let proof = queues.queue_ack_get(&marks, &shard.to_string()).await?;
    Ok(proof.map_or(Acceptance::Unproven, |_| Acceptance::Proven))
}

/// Records that `timeline` has every commit of `shard`.
pub async fn accept_for_shard(
    queues: &dyn QueueStore,
    timeline: &str,
    shard: ShardId,
) -> Result<(), StoreError> {
    let marks = marks_of(timeline);
    queues.queue_ack_set(&marks, &shard.to_string(), 1).await
}

pub(crate) async fn accept_for_all(
    queues: &dyn QueueStore,
    timeline: &str,
) -> Result<(), StoreError> {
    let marks = marks_of(timeline);
    queues.queue_ack_set(&marks, ALL_SHARDS, 1).await?;
    queues.queue_ack_set(TRACKED, ALL_SHARDS, 1).await
}

fn marks_of(timeline: &str) -> String {
    format!("timeline/{timeline}")
}
