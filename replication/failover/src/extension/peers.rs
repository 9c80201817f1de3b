//! The incoming half of the replication status: whether each remote cluster responds, and its
//! progress in sending to this cluster.
//!
//! Only the sender knows its backlog, so this cluster forwards the operator's request to it.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use namespaces::ClusterInfo;
use proto_ids::ClusterName;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetReplicationStatusResponse, PeerStatus,
};
use replication_peer::remotes::Remotes;
use tokio::time::timeout;
use tonic::{Code, Request, Status};

use crate::local::LocalCluster;

/// A cluster that does not respond within this time is reported as unreachable.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The remote clusters that a request selects.
fn selected(remotes: &Remotes, request: &GetReplicationStatusRequest) -> Vec<Arc<ClusterInfo>> {
    let names = &request.remote_clusters;
    let mut peers = remotes.clusters().remotes();
    peers.retain(|peer| names.is_empty() || names.iter().any(|name| name == peer.name.as_str()));
    peers
}

/// Returns the stored time of last contact with each selected cluster, without calling any.
pub(super) async fn last_contacts(
    remotes: &Remotes,
    request: &GetReplicationStatusRequest,
) -> Vec<PeerStatus> {
    let peers = selected(remotes, request);
    join_all(peers.iter().map(|peer| last_contact(remotes, peer))).await
}

/// Calls the selected clusters concurrently. `outgoing` requests a cluster's own status.
pub(super) async fn probe<F>(
    cluster: &LocalCluster,
    request: &GetReplicationStatusRequest,
    outgoing: impl Fn(ClusterName) -> F,
) -> Vec<PeerStatus>
where
    F: Future<Output = Result<GetReplicationStatusResponse, Status>>,
{
    let peers = selected(&cluster.remotes, request).into_iter();
    let probes = peers.map(|peer| {
        let outgoing = outgoing(peer.name.clone());
        probe_one(cluster, peer, outgoing)
    });
    join_all(Vec::from_iter(probes)).await
}

/// The request for a remote cluster's progress in sending to `here`.
pub(super) fn outgoing_request(
    operator: &Request<GetReplicationStatusRequest>,
    here: &ClusterName,
) -> Request<GetReplicationStatusRequest> {
    let mut request = Request::new(GetReplicationStatusRequest {
        remote_clusters: vec![here.to_string()],
        by_namespace: true,
        ..Default::default()
    });
    *request.metadata_mut() = operator.metadata().clone();
    request
}

async fn probe_one(
    cluster: &LocalCluster,
    peer: Arc<ClusterInfo>,
    outgoing: impl Future<Output = Result<GetReplicationStatusResponse, Status>>,
) -> PeerStatus {
    let remotes = &cluster.remotes;
    let timed_out = format!("no response within {} s", RESPONSE_TIMEOUT.as_secs());
    let error = match timeout(RESPONSE_TIMEOUT, cluster.monitor.describe(&peer.name)).await {
        Ok(reached) => reached.err().map(|status| status.message().to_owned()),
        Err(_) => Some(timed_out.clone()),
    };
    if let Some(error) = error {
        return PeerStatus {
            error,
            ..last_contact(remotes, &peer).await
        };
    }
    if let Some(contacts) = remotes.contacts() {
        contacts.record(&peer.name).await;
    }
    let mut status = last_contact(remotes, &peer).await;
    status.is_reachable = true;
    match timeout(RESPONSE_TIMEOUT, outgoing).await {
        Ok(Ok(response)) => {
            status.shards = response.shards;
            status.shard_count = response.shard_count;
            status.namespaces = response.namespaces;
            status.database_error = response.database_error;
            status.recovery = response.recovery;
        }
        Ok(Err(error)) if error.code() == Code::Unimplemented => {
            status.error = "Temporal clusters do not report their replication progress".to_owned();
        }
        Ok(Err(error)) => status.error = cluster_rpc::status::summary(&error),
        Err(_) => status.error = timed_out,
    }
    status
}

pub(crate) async fn last_contact(remotes: &Remotes, peer: &ClusterInfo) -> PeerStatus {
    let last = match remotes.contacts() {
        Some(contacts) => contacts.last(&peer.name).await,
        None => None,
    };
    PeerStatus {
        cluster: peer.name.to_string(),
        address: peer.address.clone(),
        last_contact_time: last.map(|(at, _)| time::to_proto(at)),
        last_contact_age: last.map(|(_, age)| time::duration_to_proto(age)),
        ..Default::default()
    }
}
