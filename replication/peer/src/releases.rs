//! Tracks the releases of remote clusters, and reports releases in the replication status.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_membership::{HostEntry, Roster};
use namespaces::{ClusterInfo, Clusters, clusters::release};
use proto_ids::{ClusterName, Release};
use proto_replication::{
    meridian::replication::v1::{self as api, ClusterRelease, HostRelease},
    temporal::server::api::adminservice::v1::{DescribeClusterRequest, DescribeClusterResponse},
};
use tonic::Status;

use crate::remotes::{self, CALL_TIMEOUT, Remotes};

/// How often a host requests the release of each remote cluster.
const POLL_EVERY: Duration = Duration::from_secs(10);
/// How long a status request waits for the list of hosts.
const HOSTS_WITHIN: Duration = Duration::from_secs(2);

struct ReleasePoller {
    remotes: Remotes,
    polled: Vec<Arc<ClusterInfo>>,
}

/// Starts the job that polls the remote clusters. Each response also records the time of
/// last contact, and the id of the cluster's database.
///
/// Every frontend polls for itself, starting immediately, because it must know of a level 1 peer
/// before it hands out task tokens.
pub fn start(remotes: Remotes, jobs: &Jobs) {
    jobs.spawn(move || ReleasePoller {
        remotes: remotes.clone(),
        polled: Vec::new(),
    });
}

impl Job for ReleasePoller {
    const NAME: &'static str = "peer-releases";

    async fn run(&mut self, run: &Run) -> Next {
        self.polled = self.remotes.clusters().remotes();
        let polls = self
            .polled
            .iter()
            .map(|peer| poll(&self.remotes, &peer.name, run));
        futures::future::join_all(polls).await;
        Next::WhenWokenOrAfter(POLL_EVERY)
    }

    async fn woken(&mut self) {
        wait_for_new_peer(self.remotes.clusters(), &self.polled).await;
    }
}

/// Returns when a cluster is connected that is not in `known`.
async fn wait_for_new_peer(clusters: &Clusters, known: &[Arc<ClusterInfo>]) {
    let mut changes = clusters.watch();
    let is_known = |peer: &Arc<ClusterInfo>| known.iter().any(|known| known.name == peer.name);
    while clusters.remotes().iter().all(is_known) {
        // The sender lives as long as `clusters`.
        let _ = changes.changed().await;
    }
}

/// Keeps the stored release on failure. Replication itself reports an unreachable cluster.
async fn poll(remotes: &Remotes, cluster: &ClusterName, run: &Run) {
    match tokio::time::timeout(CALL_TIMEOUT, update(remotes, cluster)).await {
        Ok(Ok(())) => {}
        Ok(Err(status)) => run.failed(format!("cluster {cluster}: {}", status.message())),
        Err(_) => run.failed(format!("cluster {cluster} did not respond in time")),
    }
}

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

async fn update(remotes: &Remotes, cluster: &ClusterName) -> Result<(), Status> {
    let response = describe(remotes, cluster).await?;
    if let Some(contacts) = remotes.contacts() {
        contacts.record(cluster).await;
    }
    let announced = release::announced(&response);
    let clusters = remotes.clusters();
    let recorded = async {
        clusters.record_release(cluster, announced).await?;
        clusters
            .record_database_id(cluster, &response.cluster_id)
            .await
    };
    recorded
        .await
        .map_err(|refusal| Status::unavailable(refusal.to_string()))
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
