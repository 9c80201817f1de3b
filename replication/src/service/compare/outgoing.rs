//! Runs the comparison engine on this host's shards.

use proto_replication::meridian::replication::v1::{
    CompareWithPeerRequest, CompareWithPeerResponse, ListShardRunsRequest, RunStanding,
};
use replication_peer::comparison::{Peer, RunReader};
use tonic::Status;

use crate::service::ReplicationHost;

impl ReplicationHost {
    /// Compares runs of this host with another cluster's copies.
    pub(in crate::service) async fn compare_own_runs(
        &self,
        request: &CompareWithPeerRequest,
    ) -> CompareWithPeerResponse {
        let peer = Peer {
            remotes: self.deps.remotes.clone(),
            cluster: request.remote_cluster.as_str().into(),
            namespace: request.namespace.as_str().into(),
            namespace_id: request.namespace_id.as_str().into(),
        };
        // An error status would make the caller's route retry here, although only some shards moved.
        let compared = peer.compare_runs(self, request).await;
        compared.unwrap_or_else(|_| CompareWithPeerResponse {
            is_unread: true,
            ..Default::default()
        })
    }
}

#[proto_async_impl::async_impl]
impl RunReader for ReplicationHost {
    fn shard_count(&self) -> i32 {
        self.deps.shards.count()
    }

    async fn read_shard(&self, request: ListShardRunsRequest) -> Result<Vec<RunStanding>, Status> {
        Ok(self.shard_runs(request).await?.runs)
    }
}
