//! Sends a stored namespace to another cluster ahead of namespace replication, which polls.
//!
//! A handover that replaces the synchronous pair needs that twice while writes are paused. One of a
//! namespace with concurrency limits needs it once.

use std::time::Duration;

use namespaces::{Namespace, PhaseRecord};
use proto_failover::meridian::failover::v1::{MergeNamespaceRequest, MergeNamespaceResponse};
use proto_ids::ClusterName;
use proto_replication::temporal::server::api::adminservice::v1::{
    GetNamespaceRequest, get_namespace_request::Attributes,
};
use replication_peer::remotes::{self, Remotes};
use tokio::time::sleep;
use tonic::{Code, Status};

use crate::peer;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Makes `cluster` merge the namespace now.
pub(super) async fn send(
    remotes: &Remotes,
    cluster: &ClusterName,
    stored: &Namespace,
) -> Result<MergeNamespaceResponse, Status> {
    let request = remotes::request(MergeNamespaceRequest {
        cluster_name: remotes.clusters().current_name().to_string(),
        record: Some(stored.update_message()),
    });
    let mut client = peer::client(remotes, cluster)?;
    Ok(client.merge_namespace(request).await?.into_inner())
}

/// Returns when `target` has the concurrency limits of `stored`. A target derives its activation
/// from its own record, so it would otherwise dispatch without a limit that was just set.
pub(super) async fn send_limits(remotes: &Remotes, target: &ClusterName, stored: &Namespace) {
    if stored.limited_task_queues().is_empty() {
        return;
    }
    // A cluster without this call enforces no limit.
    let should_retry = |error: Status| error.code() != Code::Unimplemented;
    while send(remotes, target, stored).await.is_err_and(should_retry) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns when `cluster` has the failover version and the phase of `stored`.
pub(super) async fn until_merged(remotes: &Remotes, cluster: &ClusterName, stored: &Namespace) {
    loop {
        sleep(POLL_INTERVAL).await;
        let Ok(mut admin) = remotes.admin(cluster) else {
            continue;
        };
        let attributes = Some(Attributes::Id(stored.id.to_string()));
        let request = remotes::request(GetNamespaceRequest { attributes });
        let Ok(response) = admin.get_namespace(request).await else {
            continue;
        };
        let theirs = response.into_inner();
        let data = theirs.info.unwrap_or_default().data;
        if theirs.failover_version == stored.failover_version.get()
            && PhaseRecord::read(&data) == PhaseRecord::read(&stored.data)
        {
            return;
        }
    }
}

/// Returns when `standby` has stored that it has no guarantee under the version of `stored`. It
/// then neither takes over nor claims to have every write. One that has taken over never does.
pub(super) async fn dismiss(remotes: &Remotes, standby: &ClusterName, stored: &Namespace) {
    let sent = async {
        let theirs = send(remotes, standby, stored).await.ok()?;
        let is_dismissed =
            theirs.failover_version == stored.failover_version.get() && !theirs.is_guaranteed;
        is_dismissed.then_some(())
    };
    tokio::select! {
        biased;
        Some(()) = sent => {}
        () = until_merged(remotes, standby, stored) => {}
    }
}
