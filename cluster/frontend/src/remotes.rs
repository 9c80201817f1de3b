//! The frontends of the other clusters, at the address the directory has now.

use cluster_rpc::{Channels, ClusterToken, Traffic, nexus::Remote, status};
use namespaces::{Clusters, PeerVersions};
use proto_ids::{ClusterName, FailoverVersion, NamespaceId};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, DescribeClusterResponse, GetNamespaceRequest,
    get_namespace_request::Attributes,
};
use proto_services::temporal::server::api::adminservice::v1::admin_service_client::AdminServiceClient;
use tonic::{Request, Status};

/// Longest wait for a cluster's description.
const DESCRIBE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// Calls other clusters. Cheap to clone.
#[derive(Clone)]
pub struct RemoteFrontends {
    channels: Channels,
    clusters: Clusters,
    token: ClusterToken,
}

impl RemoteFrontends {
    /// Over channels that are secured as calls between clusters must be. The token is for this cluster's own questions; calls that
    /// are passed on keep that of their caller.
    pub fn new(channels: Channels, clusters: Clusters, token: ClusterToken) -> Self {
        Self {
            channels,
            clusters,
            token,
        }
    }

    /// The ways to a cluster that this one is connected with.
    pub fn get(&self, cluster: &ClusterName) -> Result<Remote, Status> {
        let info = self.clusters.get(cluster).filter(|c| c.connection_enabled);
        let info = info.ok_or_else(|| {
            status::unavailable(format!(
                "cluster {cluster} is not connected to this cluster; check `meridian cluster list`"
            ))
        })?;
        let channels = self.channels.for_peer(info.release.as_ref());
        Ok(Remote {
            lease: channels.lease(info.address.as_str(), Traffic::Forwarded)?,
            http_address: info.http_address.clone(),
            channels: self.channels.clone(),
        })
    }

    /// Asks the cluster behind an address, known or not, to describe itself.
    pub async fn describe(&self, address: &str) -> Result<DescribeClusterResponse, Status> {
        let client = AdminServiceClient::new(self.channels.get(address)?);
        let mut client = client.metadata(self.token.headers()?).peer("the cluster");
        let mut request = Request::new(DescribeClusterRequest::default());
        request.set_timeout(DESCRIBE_TIMEOUT);
        let answer = tokio::time::timeout(DESCRIBE_TIMEOUT, client.describe_cluster(request)).await;
        let failed = |why: &dyn std::fmt::Display| {
            status::unavailable(format!(
                "Cannot get remote cluster metadata from {address}: {why}"
            ))
        };
        match answer {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(error)) => Err(failed(&error.message())),
            Err(_) => Err(failed(&"no response within 10 s")),
        }
    }
}

#[proto_async_impl::async_impl]
impl PeerVersions for RemoteFrontends {
    async fn failover_version(
        &self,
        cluster: &ClusterName,
        id: &NamespaceId,
    ) -> Option<FailoverVersion> {
        let known = self.clusters.get(cluster)?;
        let channel = self
            .channels
            .for_peer(known.release.as_ref())
            .get(known.address.as_str());
        let client = AdminServiceClient::new(channel.ok()?);
        let mut client = client.metadata(self.token.headers().ok()?);
        let request = GetNamespaceRequest {
            attributes: Some(Attributes::Id(id.to_string())),
        };
        let stored = client.get_namespace(request).await.ok()?;
        Some(stored.into_inner().failover_version.into())
    }
}
