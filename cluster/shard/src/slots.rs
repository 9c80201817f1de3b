//! What the history service offers matching for a task queue with a concurrency limit.

use std::collections::BTreeSet;

use cluster_runtime::TaskKind;
use proto_ids::FailoverVersion;
use tokio::time::Instant;

use crate::{
    controller::Shards,
    error::ShardError,
    shard::Shard,
    slot_sessions::{Admitted, LimitedQueue, SlotChange, SlotSnapshot, SlotTicket},
};

/// The right to start one attempt. Matching keeps its slot reserved until the claim ends.
pub struct SlotClaim {
    shard: Shard,
    queue: LimitedQueue,
    ticket: SlotTicket,
    /// `None` once it is settled.
    admitted: Option<Admitted>,
}

impl Shards {
    /// Opens a session for all shards of this host, and returns their started attempts.
    ///
    /// # Errors
    ///
    /// Fails if a shard is still loading its attempts, or has another owner.
    pub async fn open_slot_session(
        &self,
        queue: &LimitedQueue,
        id: u64,
        failover_version: FailoverVersion,
    ) -> Result<SlotSnapshot, ShardError> {
        let shards = self.owned();
        for shard in &shards {
            shard.follow_concurrency_limits(&queue.namespace_id);
        }
        let ids = BTreeSet::from_iter(shards.iter().map(Shard::id));
        let sessions = &self.host().slot_sessions;
        sessions
            .open(queue, id, failover_version, ids.clone())
            .await;
        let mut snapshot = SlotSnapshot::default();
        for shard in &shards {
            let Some(holders) = shard.slot_holders(queue) else {
                let cause = format!("shard {} is loading its started attempts", shard.id());
                return Err(ShardError::Unavailable(cause));
            };
            snapshot.shards.push(shard.id());
            snapshot.holders.extend(holders);
        }
        // A former owner is missing the starts of its successor. A later successor has no session,
        // and so starts nothing.
        let ranges = self.host().deps.store.shard.shard_ranges(&ids).await?;
        for shard in &shards {
            if ranges.get(&shard.id()) != Some(&shard.range()) {
                shard.confirm().await?;
            }
            shard.check()?;
        }
        Ok(snapshot)
    }

    /// Waits for a session's changes until `until`. Returns `None` if the session has ended.
    pub async fn poll_slot_session(
        &self,
        queue: &LimitedQueue,
        id: u64,
        until: Instant,
    ) -> Option<Vec<SlotChange>> {
        self.host().slot_sessions.poll(queue, id, until).await
    }

    /// Whether a shard of this host may be missing attempts that started before the limit was set.
    pub fn is_counting_slots(&self, queue: &LimitedQueue) -> bool {
        (self.owned().iter()).any(|shard| !shard.has_all_slots(queue))
    }
}

impl Shard {
    /// Uses a ticket up. Returns `None` if it was used before, or its session has ended.
    pub fn claim_slot(&self, queue: LimitedQueue, ticket: SlotTicket) -> Option<SlotClaim> {
        let admitted = self.0.host.slot_sessions.admit(&queue, self.id(), ticket)?;
        Some(SlotClaim {
            shard: self.clone(),
            queue,
            ticket,
            admitted: Some(admitted),
        })
    }
}

impl SlotClaim {
    /// Whether it allows a start under this failover version. Under a later one, matching may not
    /// have received the last starts of the other cluster yet.
    pub fn is_valid_under(&self, version: FailoverVersion) -> bool {
        (self.admitted.as_ref()).is_some_and(|admitted| admitted.failover_version == version)
    }

    /// Ends the claim after its transaction has succeeded.
    pub fn settle(mut self) {
        let sessions = &self.shard.0.host.slot_sessions;
        sessions.settle(&self.queue, self.ticket);
        self.admitted = None;
    }
}

impl Drop for SlotClaim {
    fn drop(&mut self) {
        let Some(admitted) = self.admitted.take() else {
            return;
        };
        let shard = self.shard.clone();
        let queue = self.queue.clone();
        let ticket = self.ticket;
        let tasks = &self.shard.0.host.deps.tasks;
        tasks.spawn(TaskKind::Request, "slot-claim", async move {
            // The start of a cancelled call can still be in the lane.
            if shard.0.lane.barrier().await {
                shard.0.host.slot_sessions.settle(&queue, ticket);
            }
            drop(admitted);
        });
    }
}
