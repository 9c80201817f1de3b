//! Keeps a deposed cluster from becoming active again while it has unconfirmed writes.
//!
//! A comparison cannot show those writes, because it asks only what that cluster is missing. They
//! are gone once this cluster has acknowledged their replication tasks: it does so only after their
//! sender has discarded them, or after it has moved them to the dead-letter queue.

use std::time::Duration;

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::GetDeliveryRequest;
use proto_ids::{
    ClusterName, FormatLevel,
    mutant::{self, Mutant},
};
use replication_peer::remotes;
use tokio::time::{Instant, sleep};

use crate::{local::LocalCluster, operation::conclusion::Conclusion, peer};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Covers the reconnection of the streams after a partition.
const DISCARDED_WITHIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until `standby` has discarded the writes that it could not confirm before a takeover.
/// Makes no call unless the last version of `standby` ended with such a takeover.
pub(super) async fn await_discarded(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<(), Conclusion> {
    let clusters = &cluster.clusters;
    let Some(fenced) = namespace.last_fence_of(standby, |version| clusters.cluster_of(version))
    else {
        return Ok(());
    };
    let level = (clusters.get(standby)).and_then(|peer| Some(peer.release.as_ref()?.format_level));
    if level < Some(FormatLevel::V7) || mutant::is(Mutant::ActiveWithUnconfirmedWrites) {
        return Ok(());
    }
    let deadline = Instant::now() + DISCARDED_WITHIN;
    while Instant::now() < deadline {
        let request = remotes::request(GetDeliveryRequest {
            namespace_id: namespace.id.to_string(),
            cluster_name: clusters.current_name().to_string(),
            source_version: fenced.get(),
            drained_only: true,
        });
        let call = async {
            let mut client = peer::client(&cluster.remotes, standby)?;
            client.get_delivery(request).await
        };
        let delivery = peer::within(CALL_TIMEOUT, standby, call).await?;
        if delivery.get_ref().is_drained {
            // Only now, because a task enters that queue before it is acknowledged.
            return require_no_dead_letter(cluster, namespace, standby).await;
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Conclusion::refused(format!(
        "{standby} may still have writes that were not confirmed before the takeover. It discards \
         them as soon as its replication to {} has caught up; see `meridian replication status`",
        clusters.current_name()
    )))
}

async fn require_no_dead_letter(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<(), Conclusion> {
    let counts = cluster.dead_letters.count().await.map_err(|error| {
        Conclusion::refused(format!("cannot read the dead-letter queue: {error}"))
    })?;
    // A queue that is too long to count may have such a task too.
    let may_have_one = counts.is_none_or(|counts| {
        let mut of_standby = counts
            .iter()
            .filter(|c| c.source_cluster == standby.as_str());
        of_standby.any(|count| count.namespace_id == namespace.id.as_str())
    });
    if !may_have_one {
        return Ok(());
    }
    Err(Conclusion::refused(format!(
        "{standby} may still have writes that were not confirmed before the takeover, because \
         their tasks are in the dead-letter queue. Run `meridian dlq replay --source-cluster \
         {standby}` at {}",
        cluster.clusters.current_name()
    )))
}
