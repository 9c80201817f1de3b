//! Keeps a cluster from becoming active while it has writes that were not confirmed before a takeover.
//!
//! The usual comparison cannot show those writes, because it asks only what that cluster is missing.
//!
//! * The deposed cluster's are gone once this cluster has acknowledged their replication tasks: it
//!   does so only after their sender has discarded them, or after it has moved them to the
//!   dead-letter queue.
//! * A third cluster has no tasks for those that it has received, so it compares its runs with this
//!   cluster's. It accepts no further ones once it knows the fence.

use std::time::Duration;

use futures::TryStreamExt;
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::GetDeliveryRequest;
use proto_ids::{
    ClusterName, FailoverVersion, FormatLevel,
    mutant::{self, Mutant},
};
use proto_replication::meridian::replication::v1::{CheckCompletenessRequest, Completeness};
use replication_peer::remotes;
use replication_verify::completeness;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::announce;
use crate::{local::LocalCluster, operation::conclusion::Conclusion, peer};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Covers the reconnection of the streams after a partition.
const DISCARDED_WITHIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a comparison may go without progress. It waits for the runs in flight.
const COMPARISON_SILENCE_MAX: Duration = Duration::from_secs(20);

/// Waits until `standby` has discarded the writes that were not confirmed before a takeover.
/// Makes no call if `standby` has been active since the last takeover without loss.
pub(super) async fn await_discarded(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<(), Conclusion> {
    let clusters = &cluster.clusters;
    let level = (clusters.get(standby)).and_then(|peer| Some(peer.release.as_ref()?.format_level));
    if level < Some(FormatLevel::V7) || mutant::is(Mutant::ActiveWithUnconfirmedWrites) {
        return Ok(());
    }
    let cluster_of = |version| clusters.cluster_of(version);
    if let Some(fenced) = namespace.last_fence_of(standby, cluster_of) {
        await_own_discarded(cluster, namespace, standby, fenced).await?;
    }
    if namespace.has_fence_since_active(standby, cluster_of) {
        require_none_received(cluster, namespace, standby).await?;
    }
    Ok(())
}

async fn await_own_discarded(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
    fenced: FailoverVersion,
) -> Result<(), Conclusion> {
    let clusters = &cluster.clusters;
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

async fn require_none_received(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<(), Conclusion> {
    let here = cluster.clusters.current_name();
    // Before the comparison, which would miss a write that `standby` accepts afterwards.
    announce::require_same_version(&cluster.remotes, standby, namespace).await?;
    let found = compare_with_here(cluster, namespace, standby).await?;
    if let Some(cause) = found.failure() {
        return Err(Conclusion::refused(format!(
            "{standby} may have writes that were not confirmed before the takeover, and cannot \
             compare its runs with those of {here}: {cause}"
        )));
    }
    if !completeness::is_complete(&found) {
        return Err(Conclusion::refused(format!(
            "{standby} has writes that {here} does not have, in {}. They may not have been \
             confirmed before the takeover. Verification discards such writes; see `meridian verify`",
            completeness::names(&found)
        )));
    }
    Ok(())
}

/// Returns the runs of `standby` that this cluster is missing.
async fn compare_with_here(
    cluster: &LocalCluster,
    namespace: &Namespace,
    standby: &ClusterName,
) -> Result<Completeness, Status> {
    let request = remotes::request(CheckCompletenessRequest {
        namespace: namespace.name.to_string(),
        from_cluster: standby.to_string(),
        to_cluster: cluster.clusters.current_name().to_string(),
        send_again: false,
    });
    let mut client = cluster.remotes.extension(standby)?;
    let call = client.check_completeness(request);
    let mut messages = (peer::within(COMPARISON_SILENCE_MAX, standby, call).await?).into_inner();
    while let Some(message) =
        peer::within(COMPARISON_SILENCE_MAX, standby, messages.try_next()).await?
    {
        if let Some(result) = message.result {
            return Ok(result);
        }
    }
    Err(Status::unavailable("the comparison ended without a result"))
}
