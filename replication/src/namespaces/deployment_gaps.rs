//! Detects the Worker Deployments that the messages of a peer leave out.
//!
//! An edit of deployments replicates only its changes. This cluster can be missing earlier ones,
//! for example those of a third cluster that is lost. The digest in the message reveals that.

use std::collections::BTreeMap;

use proto_ids::{ClusterName, NamespaceId};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use tonic::{Code, Status};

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

/// Returns the error of a failed fetch if a retry can succeed. A rejection must not block the other
/// namespaces, so it is only logged; the namespace's next message causes another fetch.
pub(super) fn ignore_rejection(
    source: &ClusterName,
    id: &NamespaceId,
    status: Status,
) -> Result<(), Status> {
    use Code::{Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown};
    if let Unavailable | DeadlineExceeded | Cancelled | ResourceExhausted | Unknown = status.code()
    {
        return Err(status);
    }
    tracing::warn!(remote_cluster = %source, namespace_id = %id, error = status.message(),
        "cannot fetch the missing Worker Deployments of a namespace");
    Ok(())
}
