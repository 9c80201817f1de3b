//! The active cluster's side: takes a sample of its shards.

use std::{collections::BTreeMap, time::Duration};

use namespaces::{Namespace, Outbox};
use proto_failover::meridian::failover::v1::{
    GetWriteProgressRequest, GetWriteProgressResponse, NamespaceWatermark,
};
use proto_ids::{ClusterName, FormatLevel, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetShardReplicationStatusRequest, NamespaceWrites, SampleWritesRequest, ShardStatus,
    WriteSample,
};
use replication_peer::{dlq::unavailable, write_sample};
use tonic::Status;

use crate::context::FailoverDeps;

const SHARDS_TIMEOUT: Duration = Duration::from_secs(3);

/// Samples the namespaces that are active here and replicated to `standby`.
pub(crate) async fn progress(
    deps: &FailoverDeps,
    standby: &ClusterName,
    request: &GetWriteProgressRequest,
) -> Result<GetWriteProgressResponse, Status> {
    let (cluster, registry) = (&deps.cluster, &deps.registry);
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
    let position = outbox.position(&known, &request.cluster_id).await;
    let (last_namespace_message, acked_namespace_message) =
        position.map_err(|error| Status::unavailable(error.to_string()))?;
    // With a third cluster, a failover can leave writes here that are in none of these queues.
    let may_inherit = |n: &Namespace| !n.failover_history.is_empty();
    if cluster.clusters.remotes().len() > 1 && namespaces.iter().any(|n| may_inherit(n)) {
        let results = cluster.verifications.load(&cluster.clusters, standby).await;
        let results = results.map_err(unavailable)?;
        namespaces.retain(|n| !may_inherit(n) || results.is_complete_since_failover(n));
    }
    let (mut sample, mut shards) =
        match request.accepts_sample && FormatLevel::V5 <= cluster.clusters.format_level() {
            true => (Some(sample_hosts(deps, request).await?), Vec::new()),
            false => (None, all_shards(deps, standby).await?),
        };
    let mut times: BTreeMap<_, _> = namespaces.iter().map(|n| (n.id.as_str(), now)).collect();
    let counters = shards.iter_mut().map(|shard| &mut shard.writes);
    for writes in counters.chain(sample.as_mut().map(|sample| &mut sample.writes)) {
        // The caller must not learn about namespaces that it does not share.
        writes.retain(|writes| lower_time(&mut times, writes));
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
        sample,
        shard_count: own.shard_count,
        last_namespace_message,
        acked_namespace_message,
    })
}

/// Lowers a namespace's time to its oldest buffered event. Returns whether it has a time.
fn lower_time(times: &mut BTreeMap<&str, Timestamp>, writes: &NamespaceWrites) -> bool {
    let Some(earliest) = times.get_mut(writes.namespace_id.as_str()) else {
        return false;
    };
    if let Some(buffered) = &writes.oldest_buffered_time {
        *earliest = time::from_proto(buffered).min(*earliest);
    }
    true
}

/// Samples the hosts that respond.
async fn sample_hosts(
    deps: &FailoverDeps,
    request: &GetWriteProgressRequest,
) -> Result<WriteSample, Status> {
    let request = SampleWritesRequest {
        remote_cluster: request.cluster_name.clone(),
        remote_cluster_id: request.cluster_id.clone(),
    };
    let hosts = deps.cluster.shards.sample_writes(request, SHARDS_TIMEOUT);
    let (mut shards, mut writes) = (Vec::new(), Vec::new());
    for host in hosts.await {
        shards.extend(host.shards);
        writes.extend(host.writes);
    }
    if !shards.iter().any(|shard| shard.is_known) {
        return Err(Status::unavailable("no shard is available"));
    }
    let writes = write_sample::sum(writes);
    Ok(WriteSample { shards, writes })
}

/// Reads the status of every shard, for standbys and hosts before release 0.5.0.
async fn all_shards(
    deps: &FailoverDeps,
    standby: &ClusterName,
) -> Result<Vec<ShardStatus>, Status> {
    let client = &deps.cluster.shards;
    let status = client.get_shard_replication_status(GetShardReplicationStatusRequest {
        remote_clusters: vec![standby.to_string()],
        streams_only: true,
        ..Default::default()
    });
    let status = tokio::time::timeout(SHARDS_TIMEOUT, status).await;
    let mut shards = status.unwrap_or_default().shards;
    let has_one_owner_each = shards
        .iter()
        .map(|s| s.shard_id)
        .eq(1..=client.shard_count());
    if !has_one_owner_each || !shards.iter().all(|s| s.buffered_events_known) {
        return Err(Status::unavailable("some shards are moving or loading"));
    }
    for shard in &mut shards {
        // They may name namespaces that the caller does not share.
        shard.frozen.clear();
    }
    Ok(shards)
}
