//! Pulls the audit log of another cluster into this cluster's copy of it. It runs beside the loop that pulls that cluster's
//! namespaces, on the same worker host.

use std::time::Duration;

use cluster_audit::{Copies, Mark};
use cluster_rpc::INTERNAL_MESSAGE_BYTES_MAX;
use cluster_runtime::Beat;
use proto_ids::ClusterName;
use proto_messages::meridian::audit::v1::GetAuditReplicationEntriesRequest;
use proto_services::meridian::audit::v1::audit_service_client::AuditServiceClient;
use replication_peer::remotes::{Remotes, request};
use schema_store::StoreError;
use tonic::{Code, Status};

/// Pause between two pages.
const EVERY: Duration = Duration::from_secs(2);
/// Pause after a refusal.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// Never returns.
pub(crate) async fn copy(remotes: &Remotes, copies: &Copies, cluster: &ClusterName, beat: Beat) {
    let mut after = None;
    loop {
        beat.sleep(EVERY).await;
        // After a failure the copy itself says how far it is.
        match page(remotes, copies, cluster, after.take()).await {
            Ok(through) => after = Some(through),
            Err(refused) => match refused.code() {
                // A Temporal Server keeps none.
                Code::Unimplemented => tokio::time::sleep(REFUSED_PAUSE).await,
                Code::InvalidArgument => {
                    tracing::warn!(remote_cluster = %cluster, reason = refused.message(), "cannot copy the audit log of the remote cluster");
                    tokio::time::sleep(REFUSED_PAUSE).await;
                }
                // The loop for namespaces says that the cluster cannot be reached, or refuses this one.
                _ => {
                    tracing::debug!(remote_cluster = %cluster, %refused, "its audit log is not copied now")
                }
            },
        }
    }
}

async fn page(
    remotes: &Remotes,
    copies: &Copies,
    cluster: &ClusterName,
    after: Option<Mark>,
) -> Result<Mark, Status> {
    let of_store = |error| match error {
        StoreError::Invalid(text) => Status::invalid_argument(text),
        other => Status::unavailable(other.to_string()),
    };
    let after = match after {
        Some(known) => known,
        None => copies.newest(cluster.as_str()).await.map_err(of_store)?,
    };
    let wanted = GetAuditReplicationEntriesRequest {
        cluster_name: remotes.clusters().current_name().to_string(),
        after_id: after.id,
        after_hash: after.hash,
    };
    let mut client = AuditServiceClient::new(remotes.channel_to(cluster)?)
        .peer(&remotes.label(cluster))
        .metadata(remotes.token()?)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX);
    let page = client
        .get_audit_replication_entries(request(wanted))
        .await?
        .into_inner();
    copies
        .add(cluster.as_str(), page.entries)
        .await
        .map_err(of_store)?;
    Ok(Mark {
        id: page.through_id,
        hash: page.through_hash,
    })
}
