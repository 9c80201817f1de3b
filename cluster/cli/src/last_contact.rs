//! When a remote cluster last responded to the addressed cluster.

use std::{fmt, time::Duration};

use proto_replication::meridian::replication::v1::{GetReplicationStatusRequest, PeerStatus};
use serde::Serialize;

use crate::{connect::Server, output};

/// The server only reads one row. An older server ignores the request's flag and may take longer.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Serialize)]
pub(crate) struct LastContact {
    pub time: String,
    /// By the server's clock.
    pub age_ms: u64,
}

impl LastContact {
    pub(crate) fn of(peer: &PeerStatus) -> Option<Self> {
        Some(Self {
            time: output::moment(peer.last_contact_time.as_ref())?,
            age_ms: output::wire_millis(peer.last_contact_age.as_ref())?,
        })
    }

    /// Reads the stored time, without a call to `cluster`. Returns `None` if it is unknown.
    pub(crate) async fn read(server: &Server, cluster: &str) -> Option<Self> {
        let request = GetReplicationStatusRequest {
            remote_clusters: vec![cluster.to_owned()],
            last_contact_only: true,
            ..Default::default()
        };
        let mut client = server.replication();
        let response = tokio::time::timeout(READ_TIMEOUT, client.get_replication_status(request));
        let peers = response.await.ok()?.ok()?.into_inner().peers;
        Self::of(peers.iter().find(|peer| peer.cluster == cluster)?)
    }
}

impl fmt::Display for LastContact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} ago)", self.time, output::age(self.age_ms))
    }
}
