//! Makes every shard refuse a namespace's writes, and lets them resume.

use std::time::Duration;

use namespaces::Namespace;
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    FreezeNamespaceRequest, UnfreezeNamespaceRequest,
};
use tokio::time::{Instant, timeout_at};

use crate::{local::LocalCluster, operation::conclusion::Conclusion};

/// Returns when every accepted write is durable. The barrier lasts for `hold`.
pub(super) async fn freeze(
    cluster: &LocalCluster,
    namespace: &Namespace,
    hold: Duration,
    until: Instant,
) -> Result<(), Conclusion> {
    let request = FreezeNamespaceRequest {
        namespace_id: namespace.id.to_string(),
        hold: Some(time::duration_to_proto(hold)),
        ..Default::default()
    };
    match timeout_at(until, cluster.shards.freeze_all(&request)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err((shard_id, status))) => Err(Conclusion::refused(format!(
            "cannot pause writes on shard {shard_id}: {}",
            status.message()
        ))),
        Err(_) => Err(Conclusion::refused(
            "timed out pausing writes on the shards",
        )),
    }
}

/// Lifts the barrier on every host. A host that is missed lifts it by itself.
pub(super) async fn unfreeze(cluster: &LocalCluster, namespace: &Namespace) {
    let lifts = cluster.shards.shards_by_host().into_iter().map(|shards| {
        let request = UnfreezeNamespaceRequest {
            shard_id: shards[0],
            namespace_id: namespace.id.to_string(),
        };
        cluster.shards.unfreeze_namespace(request)
    });
    for lifted in futures::future::join_all(lifts).await {
        if let Err(status) = lifted {
            tracing::info!(namespace = %namespace.name, reason = status.message(), "cannot resume writes on a shard; the shard resumes them automatically");
        }
    }
}
