//! What a remote cluster has acknowledged, and which deletions it has applied without that.
//!
//! A stream has one watermark for all namespaces. A task that the target keeps retrying holds it
//! back, although the target applies the tasks of other workflows.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto_replication::meridian::replication::v1::{
    CompareRunsRequest, GetShardReplicationStatusRequest, ListShardUnreplicatedRequest,
    RunStanding, ShardStatus,
};
use replication_peer::{comparison::PAGE, wire::DELETED_DETAIL};
use tokio::time::Instant;

use super::Replicas;
use crate::{
    error::{ComparisonError, here},
    key::{Key, key_of},
    progress,
};

/// How long the target may acknowledge nothing more of what is in flight.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(200);

impl Replicas {
    /// Waits until the target has acknowledged what was written before this moment.
    pub async fn wait_until_acknowledged(&self) -> Result<(), ComparisonError> {
        let (mut until, mut acked) = (Instant::now() + ACKNOWLEDGED_WITHIN, 0);
        let mut written: Option<BTreeMap<i32, i64>> = None;
        loop {
            let request = GetShardReplicationStatusRequest {
                remote_clusters: vec![self.peer.cluster.to_string()],
                streams_only: true,
                ..Default::default()
            };
            let status = self.shards.get_shard_replication_status(request).await;
            let ends = status.shards.iter().map(|s| (s.shard_id, s.max_task_id));
            let written = written.get_or_insert_with(|| ends.collect());
            let is_behind = |shard: &ShardStatus| {
                let end = written.get(&shard.shard_id).copied().unwrap_or(0);
                let mut readers = shard.remotes.iter();
                shard.remotes.is_empty() || readers.any(|reader| reader.acked_task_id < end)
            };
            if !status.shards.is_empty() && !status.shards.iter().any(is_behind) {
                return Ok(());
            }
            let readers = status.shards.iter().flat_map(|shard| {
                let end = written.get(&shard.shard_id).copied().unwrap_or(0);
                let readers = shard.remotes.iter();
                readers.map(move |reader| i128::from(reader.acked_task_id.min(end)))
            });
            let by_now = readers.sum();
            if by_now > acked {
                (until, acked) = (Instant::now() + ACKNOWLEDGED_WITHIN, by_now);
            }
            if Instant::now() >= until {
                let text = format!(
                    "{} has not yet acknowledged the tasks sent to it; check `meridian replication status`",
                    self.peer.cluster
                );
                return Err(ComparisonError::Interrupted(text));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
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
            let request = CompareRunsRequest {
                runs: page.to_vec(),
                ..Default::default()
            };
            let differences = self.call(request).await?.differences;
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
