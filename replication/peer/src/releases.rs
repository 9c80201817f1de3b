//! Requests the release of a remote cluster, and reports releases in the replication status.

use std::time::Duration;

use cluster_membership::{HostEntry, Roster};
use namespaces::Clusters;
use proto_ids::{ClusterName, Release};
use proto_replication::{
    meridian::replication::v1::{self as api, ClusterRelease, HostRelease},
    temporal::server::api::adminservice::v1::{DescribeClusterRequest, DescribeClusterResponse},
};
use tonic::Status;

use crate::remotes::{self, Remotes};

/// How long a status request waits for the list of hosts.
const HOSTS_WITHIN: Duration = Duration::from_secs(2);

/// Calls `DescribeCluster`, which every release and Temporal serve.
///
/// # Errors
///
/// Fails if the call fails, or if a different cluster responds at the address.
pub async fn describe(
    remotes: &Remotes,
    cluster: &ClusterName,
) -> Result<DescribeClusterResponse, Status> {
    let request = remotes::request(DescribeClusterRequest::default());
    let response = remotes.admin(cluster)?.describe_cluster(request).await?;
    let response = response.into_inner();
    if response.cluster_name != cluster.as_str() {
        return Err(Status::failed_precondition(
            "another cluster responded at this address",
        ));
    }
    Ok(response)
}

/// Returns the release of this cluster, followed by those of the connected clusters.
pub fn of_clusters(clusters: &Clusters, own: &Release) -> Vec<ClusterRelease> {
    let current = ClusterRelease {
        cluster: clusters.current_name().to_string(),
        release: Some(api::Release {
            format_level: clusters.format_level().get(),
            ..to_proto(own)
        }),
    };
    let remotes = clusters.remotes().into_iter().map(|peer| ClusterRelease {
        cluster: peer.name.to_string(),
        release: peer.release.as_ref().map(to_proto),
    });
    std::iter::once(current).chain(remotes).collect()
}

/// Returns the releases of this cluster's hosts, or none if the store does not respond in time.
pub async fn of_hosts(roster: &Roster) -> Vec<HostRelease> {
    let Ok(Ok(hosts)) = tokio::time::timeout(HOSTS_WITHIN, roster.hosts()).await else {
        return Vec::new();
    };
    let convert = |HostEntry { member, release }| HostRelease {
        address: member.gossip.to_string(),
        services: (member.roles.iter().map(|(role, _)| role.to_string())).collect(),
        release: release.as_ref().map(to_proto),
    };
    hosts.into_iter().map(convert).collect()
}

fn to_proto(release: &Release) -> api::Release {
    api::Release {
        version: release.version.clone(),
        commit: release.commit.clone(),
        format_level: release.format_level.get(),
    }
}
