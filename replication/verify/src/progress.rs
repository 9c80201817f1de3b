//! Reads how far the shards of this cluster have replicated to another cluster.

use std::{collections::BTreeSet, time::Duration};

use cluster_rpc::ReplicationClient;
use proto_ids::{ClusterName, ShardId};
use proto_replication::meridian::replication::v1::{
    PollShardChangesRequest, ShardChanges, ShardProgress,
};
use replication_peer::route;

/// History hosts respond from memory, so a slower host is considered down.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the progress of every shard, in order. A shard that has no owner, or more than one, has
/// the instance id 0.
pub async fn of_shards(shards: &ReplicationClient, cluster: &ClusterName) -> Vec<ShardProgress> {
    let request = PollShardChangesRequest {
        remote_cluster: cluster.to_string(),
        progress_only: true,
        ..Default::default()
    };
    of_polled(&poll(shards, request).await)
}

/// Polls all history hosts. Returns one entry per shard, in order. The entry of a shard that has no
/// owner, or more than one, is empty.
pub(crate) async fn poll(
    shards: &ReplicationClient,
    request: PollShardChangesRequest,
) -> Vec<ShardChanges> {
    let polled = tokio::time::timeout(POLL_TIMEOUT, shards.poll_shard_changes(request)).await;
    let mut by_shard = vec![Vec::new(); shards.shard_count() as usize];
    for changes in polled.unwrap_or_default() {
        let id = changes
            .progress
            .as_ref()
            .map_or(0, |progress| progress.shard_id);
        if let Some(owners) = usize::try_from(id - 1)
            .ok()
            .and_then(|i| by_shard.get_mut(i))
        {
            owners.push(changes);
        }
    }
    let only = |mut owners: Vec<ShardChanges>| owners.pop().filter(|_| owners.is_empty());
    by_shard
        .into_iter()
        .map(|owners| only(owners).unwrap_or_default())
        .collect()
}

pub(crate) fn of_polled(polled: &[ShardChanges]) -> Vec<ShardProgress> {
    polled
        .iter()
        .map(|changes| changes.progress.clone().unwrap_or_default())
        .collect()
}

/// Returns the local shards whose runs the remote cluster may have lost since it reported the
/// instance ids `before`.
pub(crate) fn reloaded_shards(
    before: &[u64],
    now: &[ShardProgress],
    shard_count: i32,
) -> BTreeSet<i32> {
    if before.is_empty() && now.is_empty() {
        return BTreeSet::new();
    }
    let remote_count = i32::try_from(now.len()).unwrap_or(i32::MAX);
    if before.len() != now.len() || !route::counts_fit(remote_count, shard_count) {
        return (1..=shard_count).collect();
    }
    let remote = (1..).zip(before.iter().zip(now));
    remote
        .filter(|(_, (before, now))| !has_kept_runs(now, **before))
        .flat_map(|(id, _)| ShardId::new(id).mapped(remote_count, shard_count))
        .map(ShardId::get)
        .collect()
}

fn has_kept_runs(shard: &ShardProgress, since_id: u64) -> bool {
    since_id != 0
        && (shard.instance_id == since_id || shard.earlier_instance_ids.contains(&since_id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reloaded_remote_shard_invalidates_only_the_shards_that_share_its_runs() {
        let reloaded = |before: &[u64], now: &[u64]| {
            let progress = |id: &u64| ShardProgress {
                instance_id: *id,
                ..Default::default()
            };
            let now: Vec<_> = now.iter().map(progress).collect();
            Vec::from_iter(reloaded_shards(before, &now, 4))
        };
        assert_eq!(reloaded(&[7, 8], &[7, 8]), [0; 0]);
        assert_eq!(reloaded(&[], &[]), [0; 0]);
        assert_eq!(reloaded(&[7, 8], &[7, 9]), [2, 4]);
        assert_eq!(reloaded(&[0, 8], &[0, 8]), [1, 3]);
        assert_eq!(reloaded(&[7, 8], &[]), [1, 2, 3, 4]);
        assert_eq!(reloaded(&[], &[7, 8]), [1, 2, 3, 4]);
    }
}
