//! The parts of this cluster that moves and comparisons use.

use std::time::Duration;

use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, ReplicationClient};
use cluster_runtime::{Env, Settings};
use namespaces::{Clusters, Manager};
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::{
    GetShardReplicationStatusRequest, GetShardReplicationStatusResponse,
};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use replication_peer::{dlq::ReplicationDlq, remotes::Remotes};
use replication_verify::results::VerificationStore;
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::monitor::Monitor;

/// Covers a puller's backoff and a new connection, and fits into the time limit of the status.
const RECONNECT_WAIT: Duration = Duration::from_millis(500);

/// This cluster's namespaces and shards, and its connections to the others. Cheap to clone.
#[derive(Clone)]
pub struct LocalCluster {
    /// Changes namespaces.
    pub manager: Manager,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The shards of this cluster.
    pub shards: ReplicationClient,
    /// Calls the other clusters.
    pub remotes: Remotes,
    /// Observes whether each cluster is up.
    pub monitor: Monitor,
    /// The results of the continuous verification.
    pub verifications: VerificationStore,
    /// The replication tasks that could not be applied or sent.
    pub dead_letters: ReplicationDlq,
    /// Live settings.
    pub settings: Settings,
    /// The wall clock and ids.
    pub env: Env,
}

impl LocalCluster {
    /// A client for forwarded calls. The other cluster authorizes the caller's token, or else this
    /// cluster's certificate.
    pub(crate) fn forwarding_client(
        &self,
        cluster: &ClusterName,
    ) -> Result<ReplicationExtensionServiceClient, Status> {
        let channel = self.remotes.channel_to(cluster)?;
        let client = ReplicationExtensionServiceClient::new(channel);
        let client = client.peer(&self.remotes.label(cluster));
        Ok(client.max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX))
    }

    /// Reads the state of the streams that start here, and waits briefly for a missing one.
    ///
    /// A frontend closes each connection after some minutes, and its streams return within a few
    /// round trips. A single read would then report a healthy standby as disconnected.
    pub(crate) async fn settled_streams(
        &self,
        request: GetShardReplicationStatusRequest,
    ) -> GetShardReplicationStatusResponse {
        let deadline = Instant::now() + RECONNECT_WAIT;
        loop {
            let status = self
                .shards
                .get_shard_replication_status(request.clone())
                .await;
            let mut streams = status.shards.iter().flat_map(|shard| &shard.remotes);
            if streams.all(|stream| stream.connected || !stream.ever_connected)
                || deadline <= Instant::now()
            {
                return status;
            }
            sleep(RECONNECT_WAIT / 4).await;
        }
    }
}
