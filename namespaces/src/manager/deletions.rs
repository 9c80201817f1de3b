//! Applies other clusters' deletions, and keeps tombstones of deleted global namespaces.

use std::sync::Arc;

use proto_ids::{ClusterName, NamespaceId, NamespaceName};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use super::{Changed, Manager, Request, Write};
use crate::{
    Namespace, SYSTEM_NAMESPACE_ID,
    error::Refusal,
    rules::{self, Stamp},
};

impl Manager {
    /// Deletes this cluster's copy of a namespace, unless this cluster is one of its replicas.
    pub async fn drop_replica(&self, id: &NamespaceId) -> Result<Arc<Namespace>, Refusal> {
        let dropped = self.write(&Request::DropReplica(id)).await?;
        dropped.namespace(&id.as_str().into())
    }

    pub(super) async fn decide_drop(
        &self,
        id: &NamespaceId,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = self.get_by_id(id).await?;
        let name = self.free_name(&before).await?;
        let change = rules::drop_replica(&self.0.clusters.current_name(), &before, name, stamp)?;
        Ok(Write::update(Arc::unwrap_or_clone(before), change))
    }

    /// The name of a namespace once it is deleted.
    pub(super) async fn free_name(&self, namespace: &Namespace) -> Result<NamespaceName, Refusal> {
        for name in rules::deleted_names(namespace) {
            let holder = self.0.store.namespace_get_by_name(&name).await?;
            if holder.is_none_or(|holder| holder.id == namespace.id) {
                return Ok(name);
            }
        }
        Err(Refusal::NamespaceExists)
    }

    pub(super) async fn decide_deletion(
        &self,
        source: Option<&ClusterName>,
        task: &NamespaceTaskAttributes,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let Some(known) = self.find(&task.id.as_str().into()).await? else {
            return Ok(Write::Nothing(Changed::Ignored));
        };
        let (topology, name) = (self.0.clusters.topology(), self.free_name(&known).await?);
        let change = rules::merge_deletion(&topology, source, &known, task, name, stamp)?;
        if change.is_none() && !known.is_deleted() && known.lives_in(&topology.current) {
            tracing::warn!(namespace = %known.name, ?source,
                "ignored the deletion of a namespace by a cluster that had outdated state");
        }
        Ok(Write::update(known, change))
    }

    /// Stores the tombstone of a deleted namespace. Call it before removing the namespace's record.
    pub(super) async fn remember_deletion(&self, gone: &Namespace) -> Result<(), Refusal> {
        if !gone.replicated_deletions.is_empty() {
            // The audit log has the removal; this is not a change to the system namespace.
            let unaudited = Self(self.0.clone(), None, None);
            unaudited.write(&Request::RememberDeletion(gone)).await?;
        }
        Ok(())
    }

    pub(super) async fn decide_remembering(
        &self,
        gone: &Namespace,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let Some(system) = self.system_namespace().await? else {
            return Ok(Write::Nothing(Changed::Ignored));
        };
        let change = rules::remember_deletions(&system, gone, stamp);
        Ok(Write::update(system, change))
    }

    /// Returns true if the message is about a namespace that was deleted after it was sent.
    pub(super) async fn is_obsolete(
        &self,
        task: &NamespaceTaskAttributes,
    ) -> Result<bool, Refusal> {
        let system = self.system_namespace().await?;
        Ok(system.is_some_and(|system| rules::is_obsolete(&system, task)))
    }

    async fn system_namespace(&self) -> Result<Option<Namespace>, Refusal> {
        self.find(&SYSTEM_NAMESPACE_ID.into()).await
    }
}
