//! Asks another cluster whether it can run workflows.

use std::time::Duration;

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{GetClusterFactsRequest, ServingReport};
use proto_ids::ClusterName;
use replication_peer::remotes::{self, Remotes};
use tonic::Status;

use crate::peer;

/// A fresh report takes up to two seconds.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// One round does not outlast a slow commit.
const ATTEMPTS: usize = 3;

/// Which work a report rests on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    Recent,
    FromNowOn,
}

/// Returns `None` for a release without a probe.
pub(crate) async fn report(
    remotes: &Remotes,
    cluster: &ClusterName,
    namespace: &Namespace,
    work: Work,
) -> Result<Option<ServingReport>, Status> {
    let known = remotes.clusters().get(cluster);
    if !known.is_some_and(|known| peer::has_probe(known.release.as_ref())) {
        return Ok(None);
    }
    let request = remotes::request(GetClusterFactsRequest {
        namespace: namespace.name.to_string(),
        serving_only: true,
        is_fresh: work == Work::FromNowOn,
        ..Default::default()
    });
    let mut client = peer::client(remotes, cluster)?;
    let facts = peer::within(CALL_TIMEOUT, cluster, client.get_cluster_facts(request)).await?;
    Ok(facts.into_inner().serving)
}

/// Returns the reason if another cluster cannot run workflows at this moment.
pub(crate) async fn failure(
    remotes: &Remotes,
    cluster: &ClusterName,
    namespace: &Namespace,
) -> Option<String> {
    let mut cause = None;
    for _ in 0..ATTEMPTS {
        let found = report(remotes, cluster, namespace, Work::FromNowOn)
            .await
            .ok()??;
        cause = Some(format!(
            "in {cluster}, {}",
            cluster_probe::failure(&found)?.cause
        ));
    }
    cause
}
