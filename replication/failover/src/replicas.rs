//! The calls with which a move changes this cluster's replica of a namespace.

use cluster_audit::{Action, Actor};
use namespaces::{Namespace, Refusal, SyncPhase};
use proto_failover::meridian::failover::v1::MergeNamespaceResponse;
use proto_ids::ClusterName;
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use crate::{context::FailoverDeps, error::FailoverError};

/// Merges a message as if it had come from the queue of `source`, and describes the stored result.
pub(crate) async fn merge(
    deps: &FailoverDeps,
    source: &ClusterName,
    message: &NamespaceTaskAttributes,
) -> Result<MergeNamespaceResponse, FailoverError> {
    let manager = &deps.cluster.manager;
    manager.merge(source, message).await?;
    let stored = manager.get_by_id(&message.id.as_str().into()).await?;
    Ok(MergeNamespaceResponse {
        failover_version: stored.failover_version.get(),
        is_guaranteed: (stored.synchronous()).is_some_and(|it| it.phase == SyncPhase::Guaranteed),
    })
}

/// Deletes this cluster's copy of a namespace that it has left.
pub(crate) async fn drop_copy(
    deps: &FailoverDeps,
    namespace: &Namespace,
    actor: &Actor,
) -> Result<(), FailoverError> {
    let action = Action {
        what: "DropReplica".to_owned(),
        namespace: namespace.name.to_string(),
        target: namespace.name.to_string(),
        before: namespace.brief(),
    };
    let begun = deps.audit.begin(actor, action).await;
    let begun = begun.map_err(Refusal::from)?;
    let dropped = deps.cluster.manager.drop_replica(&namespace.id).await;
    let (failure, after) = match &dropped {
        Ok(deleted) => (None, deleted.brief()),
        Err(refusal) => (Some(refusal.to_string()), String::new()),
    };
    deps.audit.end(begun, failure.as_deref(), after).await;
    match dropped {
        Ok(_) => Ok(()),
        Err(Refusal::Precondition(text)) => Err(FailoverError::KeepsCopy(text)),
        Err(refusal) => Err(refusal.into()),
    }
}
