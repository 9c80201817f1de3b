//! Confirms that visibility has caught up, for callers that decide something from a list or count.

use std::time::Duration;

use futures::{StreamExt, stream};
use proto_ids::{NamespaceId, ShardId};
use tokio::time::{Instant, timeout_at};

use crate::{controller::Shards, dlq::TaskDlq, error::ShardError, shard::Shard};

/// Shards that are checked concurrently.
const CONCURRENCY: usize = 32;
/// The most dead letters that are read. With more, any namespace may have one.
const DEAD_LETTERS_MAX: usize = 1_000;

impl Shards {
    /// Waits until the visibility store has every change that this host's shards have acknowledged.
    ///
    /// Returns the shards for which that held `within` the limit. A shard is omitted while the store
    /// is being filled from its runs, or while a run of the namespace has a dead letter in place of
    /// its row.
    pub async fn await_visibility(
        &self,
        namespace_id: &NamespaceId,
        within: Duration,
    ) -> Result<Vec<ShardId>, ShardError> {
        let (deps, deadline) = (&self.host().deps, Instant::now() + within);
        let checks = self.owned().into_iter().map(|shard| async move {
            let is_current = timeout_at(deadline, catch_up(&shard)).await;
            matches!(is_current, Ok(Ok(true))).then(|| shard.id())
        });
        let checks = stream::iter(Vec::from_iter(checks)).buffered(CONCURRENCY);
        let current: Vec<_> = checks.collect().await;
        let dlq = TaskDlq::new(deps.store.queue.clone(), deps.clusters.current_name());
        let letters = dlq.read(TaskDlq::VISIBILITY, 0, DEAD_LETTERS_MAX).await?;
        let is_affected = |id: &ShardId| {
            let mut of_shard = letters.iter().filter(|(_, entry)| entry.shard == *id);
            letters.len() == DEAD_LETTERS_MAX
                || of_shard.any(|(_, entry)| entry.run.namespace_id == *namespace_id)
        };
        let current = current.into_iter().flatten();
        Ok(current.filter(|id| !is_affected(id)).collect())
    }
}

async fn catch_up(shard: &Shard) -> Result<bool, ShardError> {
    let store = &shard.0.host.deps.store.visibility;
    if !store.visibility_is_complete(shard.id()).await? {
        return Ok(false);
    }
    shard.visibility_tasks_done().await;
    Ok(!shard.is_lost())
}
