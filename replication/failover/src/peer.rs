//! Calls to the failover service of other clusters.

use std::time::Duration;

use cluster_rpc::INTERNAL_MESSAGE_BYTES_MAX;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_ids::{ClusterName, FormatLevel, Release};
use replication_peer::remotes::Remotes;
use tonic::Status;

/// Older clusters must not be called: they would audit the unknown call as unauthorized.
pub(crate) fn has_service(release: Option<&Release>) -> bool {
    release.is_some_and(|release| release.format_level >= FormatLevel::V4)
}

/// Whether the release reports on its services and takes part in surveys. A cluster's format level
/// can be held back, so the version counts too.
pub(crate) fn has_probe(release: Option<&Release>) -> bool {
    release.is_some_and(|release| {
        let numbers = release
            .version
            .split('.')
            .map_while(|n| n.parse::<u32>().ok());
        release.format_level >= FormatLevel::V5 || numbers.ge([0, 5])
    })
}

/// Returns a client that authenticates as this cluster.
pub(crate) fn client(
    remotes: &Remotes,
    cluster: &ClusterName,
) -> Result<FailoverServiceClient, Status> {
    Ok(FailoverServiceClient::new(remotes.channel_to(cluster)?)
        .peer(&remotes.label(cluster))
        .metadata(remotes.token()?)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX))
}

/// Limits a call to `cluster`, including the time to connect.
pub(crate) async fn within<T>(
    limit: Duration,
    cluster: &ClusterName,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    tokio::time::timeout(limit, call).await.unwrap_or_else(|_| {
        let seconds = limit.as_secs_f64();
        Err(Status::unavailable(format!(
            "cluster {cluster} did not respond within {seconds} s"
        )))
    })
}
