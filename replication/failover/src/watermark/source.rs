//! The active cluster's side: takes a sample of its shards.

use std::{collections::BTreeMap, time::Duration};

use namespaces::{Namespace, Outbox};
use proto_failover::meridian::failover::v1::{GetWriteProgressResponse, NamespaceWatermark};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::GetShardReplicationStatusRequest;
use replication_peer::dlq::unavailable;
use tonic::Status;

use crate::context::FailoverDeps;

const SHARDS_TIMEOUT: Duration = Duration::from_secs(3);

/// Samples the namespaces that are active here and replicated to `standby`, whose database has
/// the id `store_id`.
pub(crate) async fn progress(
    deps: &FailoverDeps,
    standby: &ClusterName,
    store_id: &str,
) -> Result<GetWriteProgressResponse, Status> {
    let (cluster, registry) = (deps.cluster(), &deps.services().registry);
    let own = cluster.clusters.current();
    // Read before the shards, so that their queues contain every earlier write.
    let now = Timestamp::from_nanos(cluster.env.clock.now_nanos());
    let mut namespaces = registry.all();
    namespaces.retain(|n| n.is_active_in(&own.name) && n.lives_in(standby));
    // The queues of a database that went back in time say nothing about the writes that it forgot.
    namespaces.retain(|n| own.recovery([&**n]).is_none());
    let outbox = Outbox::new(
        deps.queues.clone(),
        cluster.clusters.clone(),
        registry.clone(),
    );
    let known = cluster.clusters.get(standby);
    let known = known.ok_or_else(|| Status::not_found(format!("cluster {standby} is unknown")))?;
    let position = outbox.position(&known, store_id).await;
    let (last_namespace_message, acked_namespace_message) =
        position.map_err(|error| Status::unavailable(error.to_string()))?;
    // With a third cluster, a failover can leave writes here that are in none of these queues.
    let may_inherit = |n: &Namespace| !n.failover_history.is_empty();
    if cluster.clusters.remotes().len() > 1 && namespaces.iter().any(|n| may_inherit(n)) {
        let results = cluster.verifications.load(&cluster.clusters, standby).await;
        let results = results.map_err(unavailable)?;
        namespaces.retain(|n| !may_inherit(n) || results.is_complete_since_failover(n));
    }
    let status = cluster
        .shards
        .get_shard_replication_status(GetShardReplicationStatusRequest {
            remote_clusters: vec![standby.to_string()],
            streams_only: true,
            ..Default::default()
        });
    let mut shards = tokio::time::timeout(SHARDS_TIMEOUT, status)
        .await
        .unwrap_or_default()
        .shards;
    let has_one_owner_each = shards.iter().map(|s| s.shard_id).eq(1..=own.shard_count);
    if !has_one_owner_each || !shards.iter().all(|s| s.buffered_events_known) {
        return Err(Status::unavailable("some shards are moving or loading"));
    }
    let mut times: BTreeMap<_, _> = namespaces.iter().map(|n| (n.id.as_str(), now)).collect();
    for shard in &mut shards {
        // The caller must not learn about namespaces that it does not share.
        shard.frozen.clear();
        shard.writes.retain(|writes| {
            let Some(earliest) = times.get_mut(writes.namespace_id.as_str()) else {
                return false;
            };
            if let Some(buffered) = &writes.oldest_buffered_time {
                *earliest = time::from_proto(buffered).min(*earliest);
            }
            true
        });
    }
    let namespaces = namespaces.iter().map(|namespace| NamespaceWatermark {
        namespace_id: namespace.id.to_string(),
        failover_version: namespace.failover_version.get(),
        complete_through: Some(time::to_proto(times[namespace.id.as_str()])),
        writes_per_second: 0.0,
    });
    Ok(GetWriteProgressResponse {
        cluster_id: own.cluster_id.clone(),
        time: Some(time::to_proto(now)),
        namespaces: namespaces.collect(),
        shards,
        last_namespace_message,
        acked_namespace_message,
    })
}
