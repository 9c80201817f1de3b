//! What the target has received of one namespace, without relying on acknowledgements.
//!
//! A stream has one watermark for all namespaces. A task that the target keeps retrying holds it
//! back, although the target applies the tasks of other workflows.

use std::{collections::BTreeSet, time::Duration};

use proto_replication::meridian::replication::v1::{ListShardUnreplicatedRequest, RunStanding};
use replication_peer::wire::DELETED_DETAIL;
use tokio::time::Instant;

use super::{Check, ComparisonError, Key, PAGE, here, key_of};
use crate::progress;

impl Check {
    /// Measures how long the target takes to have every write made so far. Returns `None` if a run
    /// is still missing after a few seconds. Compare all runs first.
    pub async fn measure_lag(&mut self) -> Result<Option<Duration>, ComparisonError> {
        self.catch_up().await?;
        let began = Instant::now();
        self.changes().await?;
        self.wait_for_what_is_on_its_way().await?;
        Ok((self.open.is_empty() && self.more_open == 0).then(|| began.elapsed()))
    }

    /// Returns whether the target has applied the namespace's `count` unacknowledged deletions.
    ///
    /// Block writes and count the deletions first. The absence of a run proves nothing, because its
    /// events may be in flight, so the target must have a tombstone.
    pub async fn has_applied_deletions(&self, count: usize) -> Result<bool, ComparisonError> {
        let keys = Vec::from_iter(self.unacknowledged_runs().await?);
        let mut deleted: Vec<RunStanding> = self.read_runs(&keys, false).await?;
        deleted.retain(|run| run.gone);
        // The queue does not contain the deletions that a replication pause holds.
        if deleted.len() < count {
            return Ok(false);
        }
        for page in deleted.chunks(PAGE) {
            let differences = self.call(page.to_vec(), false).await?.differences;
            let confirmed = differences.iter().filter(|d| d.detail == DELETED_DETAIL);
            let confirmed = BTreeSet::from_iter(confirmed.map(|d| key_of(d.execution.as_ref())));
            let is_confirmed =
                |run: &RunStanding| confirmed.contains(&key_of(run.execution.as_ref()));
            if !page.iter().all(is_confirmed) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn unacknowledged_runs(&self) -> Result<BTreeSet<Key>, ComparisonError> {
        let mut keys = BTreeSet::new();
        for shard_id in progress::unacknowledged_shards(&self.shards, &self.peer.cluster).await {
            let mut after_task_id = 0;
            loop {
                let request = ListShardUnreplicatedRequest {
                    shard_id,
                    namespace_id: self.peer.namespace_id.to_string(),
                    remote_cluster: self.peer.cluster.to_string(),
                    after_task_id,
                    page_size: PAGE as i32,
                };
                let page = self.shards.list_shard_unreplicated(request).await;
                let page = page.map_err(|status| here(shard_id, &status))?;
                keys.extend(page.runs.iter().map(|run| key_of(run.execution.as_ref())));
                after_task_id = page.next_after_task_id;
                if after_task_id == 0 {
                    break;
                }
            }
        }
        Ok(keys)
    }
}
