//! Fetches the Worker Deployments that the messages of a peer leave out.
//!
//! An edit of deployments replicates only its changes. This cluster can be missing earlier ones,
//! for example those of a third cluster that is lost. The digest in the message reveals that.

use std::collections::BTreeMap;

use proto_ids::{ClusterName, NamespaceId};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use tonic::{Code, Status};

use super::Refresher;

/// Returns the digest of each namespace whose last message has only a part of its deployments.
pub(super) fn last_digests(tasks: &[ReplicationTask]) -> BTreeMap<NamespaceId, u64> {
    let mut digests = BTreeMap::new();
    for task in tasks {
        if let Some(Attributes::NamespaceTaskAttributes(message)) = &task.attributes {
            let (id, task_queues) = (message.id.as_str().into(), message.task_queues.as_ref());
            match task_queues.and_then(|all| all.deployments_digest) {
                Some(digest) => digests.insert(id, digest),
                None => digests.remove(&id),
            };
        }
    }
    digests
}

impl Refresher {
    /// Refreshes the namespaces whose deployments differ from the source's. Call it after merging
    /// the messages, and acknowledge them only if it succeeds.
    pub(super) async fn fill_deployment_gaps(
        &self,
        source: &ClusterName,
        digests: BTreeMap<NamespaceId, u64>,
    ) -> Result<(), Status> {
        for (id, digest) in digests {
            if !self.manager.deployments_differ(&id, digest) {
                continue;
            }
            match self.refresh(source, &id).await {
                Ok(_) => {}
                // A rejection must not block the other namespaces. The next message causes a retry.
                Err(status) if is_rejection(&status) => {
                    tracing::warn!(remote_cluster = %source, namespace_id = %id, error = status.message(),
                        "cannot fetch the missing Worker Deployments of a namespace");
                }
                Err(status) => return Err(status),
            }
        }
        Ok(())
    }
}

fn is_rejection(status: &Status) -> bool {
    !matches!(
        status.code(),
        Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::ResourceExhausted
            | Code::Unknown
    )
}
