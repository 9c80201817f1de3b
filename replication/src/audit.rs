//! Pulls the audit log of another cluster into this cluster's copy of it.

use std::time::Duration;

use cluster_audit::{Copies, Mark};
use cluster_jobs::{Next, Run};
use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, status::summary};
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

/// The position in the audit log of one remote cluster.
#[derive(Default)]
pub(crate) struct AuditCopier {
    /// Absent at first and after a failure. The position is then read from the copy.
    after: Option<Mark>,
}

impl AuditCopier {
    /// Copies one page.
    pub(crate) async fn round(
        &mut self,
        remotes: &Remotes,
        copies: &Copies,
        cluster: &ClusterName,
        run: &Run,
    ) -> Next {
        match page(remotes, copies, cluster, self.after.take()).await {
            Ok(through) => self.after = Some(through),
            // Temporal Server has no audit log.
            Err(status) if status.code() == Code::Unimplemented => {
                return Next::After(REFUSED_PAUSE);
            }
            Err(status) if status.code() == Code::InvalidArgument => {
                tracing::warn!(remote_cluster = %cluster, reason = status.message(), "cannot copy the audit log of the remote cluster");
                run.failed(status.message());
                return Next::After(REFUSED_PAUSE);
            }
            // The puller of namespaces warns if the cluster is unreachable or rejects this one.
            Err(status) => run.failed(summary(&status)),
        }
        Next::After(EVERY)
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
