//! Reads how far the shards of this cluster have replicated to another cluster.

use std::time::Duration;

use cluster_rpc::ReplicationClient;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    PollShardChangesRequest, ShardChanges, ShardProgress,
};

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

/// Returns the shards that have tasks which `cluster` has not acknowledged, or did not respond.
pub async fn unacknowledged_shards(shards: &ReplicationClient, cluster: &ClusterName) -> Vec<i32> {
    let all = (1..).zip(of_shards(shards, cluster).await);
    all.filter(|(_, shard)| shard.instance_id == 0 || shard.acked_task_id < shard.end_task_id)
        .map(|(shard_id, _)| shard_id)
        .collect()
}

/// Polls all history hosts. Returns one entry per shard, in order. The entry of a shard that has no
/// owner, or more than one, is empty.
pub(crate) async fn poll(
    shards: &ReplicationClient,
    request: PollShardChangesRequest,
) -> Vec<ShardChanges> {
    let polled = shards.poll_shard_changes(request, POLL_TIMEOUT).await;
    let mut by_shard = vec![Vec::new(); shards.shard_count() as usize];
    for changes in polled {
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
