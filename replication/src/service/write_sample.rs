//! Samples this host's shards for a standby's loss window. A standby asks every second.

use cluster_shard::Shard;
use namespaces::ClusterInfo;
use proto_ids::{ClusterName, Timestamp};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    NamespaceWrites, SampleWritesRequest, ShardSample, WriteSample,
};
use proto_services::meridian::replication::v1::write_sample_service_server::WriteSampleService;
use replication_peer::write_sample;
use tonic::{Request, Response, Status};

use super::{ReplicationHost, standing};

#[proto_async_impl::async_impl]
impl WriteSampleService for ReplicationHost {
    async fn sample_writes(
        &self,
        request: Request<SampleWritesRequest>,
    ) -> Result<Response<WriteSample>, Status> {
        let request = request.into_inner();
        let name = ClusterName::new(&request.remote_cluster);
        let remote = self.deps.clusters.get(&name);
        let remote =
            remote.ok_or_else(|| Status::not_found(format!("cluster {name} is unknown")))?;
        let (mut shards, mut writes) = (Vec::new(), Vec::new());
        for shard in self.deps.shards.owned() {
            let known = self.sample_shard(&shard, &remote, &request.remote_cluster_id, &mut writes);
            shards.push(known.await.unwrap_or(ShardSample {
                shard_id: shard.id().get(),
                ..Default::default()
            }));
        }
        let writes = write_sample::sum(writes);
        Ok(Response::new(WriteSample { shards, writes }))
    }
}

impl ReplicationHost {
    /// Adds the shard's counters to `writes`. Returns `None` if its unsent writes are unknown.
    async fn sample_shard(
        &self,
        shard: &Shard,
        remote: &ClusterInfo,
        store_id: &str,
        writes: &mut Vec<NamespaceWrites>,
    ) -> Option<ShardSample> {
        // Before the queue is read: a buffered event must appear in at least one of the two.
        let counters = standing::writes(shard)?;
        let end = *shard.replication_watermark().borrow();
        let readers = shard.replication_readers_of(&remote.name, remote.shard_count);
        let (mut acked, mut has_gap) = (end, readers.is_empty());
        for (remote_shard, reader) in readers {
            let unsent = self.aside.count(&remote.name, shard.id(), remote_shard);
            has_gap |= unsent.await != Some(0)
                || !reader.connected
                || reader.needs_resync
                || reader.incarnation != store_id;
            acked = acked.min(reader.acked);
        }
        // After the acknowledgements, which also cover held tasks.
        let mut held = self.deps.held.list(shard).await.ok()?;
        held.retain(|task| task.cluster == remote.name);
        writes.extend(counters);
        // Time zero stops the namespace's watermark, because a task can be newer than its write.
        writes.extend(held.into_iter().map(|task| NamespaceWrites {
            namespace_id: task.raw.namespace_id,
            oldest_buffered_time: Some(time::to_proto(Timestamp::ZERO)),
            count: 0,
        }));
        Some(ShardSample {
            shard_id: shard.id().get(),
            is_known: true,
            last_task_id: end.get() - 1,
            acked_task_id: acked.get() - 1,
            has_gap,
        })
    }
}
