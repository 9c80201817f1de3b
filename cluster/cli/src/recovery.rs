//! The state of a cluster whose database went back in time.

use std::time::Duration;

use proto_replication::meridian::replication::v1::{
    DatabaseRecovery, GetReplicationStatusRequest, GetReplicationStatusResponse,
};
use serde::Serialize;

use crate::connect::Server;

/// A forced failover must not wait long for a warning.
const READ_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Debug, Serialize)]
pub(crate) struct Recovery {
    cluster: String,
    state: String,
    paused_namespaces: Vec<String>,
    /// The cause and the next command.
    pub description: String,
}

impl Recovery {
    pub(crate) fn new(cluster: &str, recovery: DatabaseRecovery) -> Self {
        Self {
            cluster: cluster.to_owned(),
            state: recovery.state,
            paused_namespaces: recovery.paused_namespaces,
            description: recovery.description,
        }
    }

    /// Returns the recoveries of the responding cluster and its peers.
    pub(crate) fn all(status: &GetReplicationStatusResponse) -> Vec<Self> {
        let peers = status.peers.iter().map(|p| (&p.cluster, &p.recovery));
        let all = [(&status.cluster, &status.recovery)]
            .into_iter()
            .chain(peers);
        let found =
            all.filter_map(|(cluster, recovery)| Some(Self::new(cluster, recovery.clone()?)));
        found.collect()
    }

    /// Reads the recovery of one cluster. Returns `None` if there is none or it cannot be read.
    pub(crate) async fn read(server: &Server, cluster: &str) -> Option<Self> {
        let call = |include_peers: bool| async move {
            let request = GetReplicationStatusRequest {
                remote_clusters: vec![cluster.to_owned()],
                last_contact_only: !include_peers,
                include_peers,
                ..Default::default()
            };
            let response = server.replication().get_replication_status(request).await;
            response.ok().map(tonic::Response::into_inner)
        };
        let read = async {
            match call(false).await? {
                own if own.cluster == cluster => Some(own),
                _ => call(true).await,
            }
        };
        let status = tokio::time::timeout(READ_TIMEOUT, read).await.ok()??;
        Self::all(&status)
            .into_iter()
            .find(|r| r.cluster == cluster)
    }
}
