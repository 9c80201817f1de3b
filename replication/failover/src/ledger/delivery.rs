//! The old active cluster's side of a ledger: whether it has delivered all of its writes.

use std::time::Duration;

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{GetDeliveryRequest, GetDeliveryResponse};
use proto_ids::{
    ClusterName,
    mutant::{self, Mutant},
};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{GetShardReplicationStatusRequest, ShardStatus};
use tokio::time::sleep;

use crate::{context::FailoverDeps, error::FailoverError};

/// Under load, some tasks are always in flight. Those of one moment are acknowledged this soon.
const ACKNOWLEDGEMENT_POLLS: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How to count the tasks that a shard has dropped because their reader was away for too long.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dropped {
    /// The caller has compared the runs instead.
    Verified,
    /// They are outstanding until the backfill has ended.
    NotDelivered,
}

/// Reports whether `target` has every write that this cluster had at the last failover.
pub(crate) async fn report(
    deps: &FailoverDeps,
    namespace: &Namespace,
    target: &ClusterName,
    request: &GetDeliveryRequest,
) -> Result<GetDeliveryResponse, FailoverError> {
    let source_version = request.source_version;
    if request.drained_only {
        return Ok(GetDeliveryResponse {
            is_drained: source_version < namespace.failover_version.get()
                && is_drained(deps, namespace, target, Dropped::NotDelivered).await,
            ..Default::default()
        });
    }
    let (clusters, verifications) = (&deps.cluster.clusters, &deps.cluster.verifications);
    let results = verifications.load(clusters, target).await?;
    let is_delivered = mutant::is(Mutant::LedgerCompleteEarly)
        || (results.is_complete_since_failover(namespace)
            && is_drained(deps, namespace, target, Dropped::Verified).await);
    let here = clusters.current_name();
    Ok(GetDeliveryResponse {
        cluster_id: clusters.current().cluster_id.clone(),
        may_have_lost_writes: source_version != 0
            && clusters.is_suspect(namespace, &here, source_version.into()),
        delivered_below_version: if is_delivered {
            namespace.failover_version.get()
        } else {
            0
        },
        is_drained: false,
    })
}

/// Verification compares histories. It sees neither buffered events nor the attempts of activities.
async fn is_drained(
    deps: &FailoverDeps,
    namespace: &Namespace,
    target: &ClusterName,
    dropped: Dropped,
) -> bool {
    let shards = &deps.cluster.shards;
    let read = async || {
        let request = GetShardReplicationStatusRequest {
            remote_clusters: vec![target.to_string()],
            streams_only: true,
            ..Default::default()
        };
        let all = shards.get_shard_replication_status(request).await.shards;
        let ids = all.iter().map(|shard| shard.shard_id);
        ids.eq(1..=shards.shard_count()).then_some(all)
    };
    let Some(first) = read().await else {
        return false;
    };
    // A cluster that is active again buffers new events, which do not count.
    let is_flushed = |shard: &ShardStatus| {
        let mut own = shard
            .writes
            .iter()
            .filter(|writes| writes.namespace_id == namespace.id.as_str());
        let since = namespace.failover_history.last().map(|(at, _)| *at);
        shard.buffered_events_known
            && own.all(|writes| {
                writes.oldest_buffered_time.is_none_or(|oldest| {
                    deps.is_here(&namespace.active_cluster)
                        && since <= Some(time::from_proto(&oldest))
                })
            })
    };
    if !first.iter().all(is_flushed) {
        return false;
    }
    let is_acknowledged = |now: &[ShardStatus]| {
        first.iter().zip(now).all(|(then, now)| {
            !now.remotes.is_empty()
                && now.remotes.iter().all(|reader| {
                    then.max_task_id <= reader.acked_task_id
                        && (dropped == Dropped::Verified || !reader.needs_resync)
                })
        })
    };
    if is_acknowledged(&first) {
        return true;
    }
    for _ in 0..ACKNOWLEDGEMENT_POLLS {
        sleep(POLL_INTERVAL).await;
        if read().await.is_some_and(|now| is_acknowledged(&now)) {
            return true;
        }
    }
    false
}
