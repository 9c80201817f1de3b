//! Stores the Worker Deployments of namespaces, and keeps them away from clusters below format
//! level 4, which would drop them and give a pinned workflow's tasks to any worker.

use std::sync::Arc;

use cluster_deployments::Deployments;
use parking_lot::Mutex;
use prost::Message;
use proto_ids::{ClusterName, FormatLevel, NamespaceId, Timestamp};

use super::{Changed, Manager, Request, Write};
use crate::{
    Namespace,
    error::Refusal,
    rules::{Change, Stamp},
};

/// Returns the new deployments, or `None` to write nothing.
pub(super) type Edit<'a> = dyn Fn(&Namespace, Timestamp) -> Option<Deployments> + Sync + 'a;

impl Manager {
    /// Stores and replicates the deployments that `edit` derives from the stored namespace, and
    /// returns its result. `edit` runs again after a concurrent write.
    pub async fn edit_deployments<T: Message + Default, E: Send>(
        &self,
        id: &NamespaceId,
        edit: impl Fn(&Namespace, Timestamp) -> Result<(Deployments, T), E> + Sync,
    ) -> Result<Result<T, E>, Refusal> {
        let (outcome, response) = (Mutex::new(None), Mutex::default());
        let edit = |namespace: &Namespace, now| {
            let result = edit(namespace, now);
            let after = result.as_ref().ok().map(|(after, _)| after.clone());
            if let Ok((_, value)) = &result {
                *response.lock() = value.encode_to_vec().into();
            }
            *outcome.lock() = Some(result.map(|(_, value)| value));
            after
        };
        let changed = self
            .write(&Request::Deployments(id, &edit, &response))
            .await?;
        if let (Some(call_id), Changed::Unchanged(namespace)) = (self.call_id(), &changed)
            && let Some(first) = namespace.receipts.response(call_id)
        {
            return Ok(Ok(T::decode(first.clone()).unwrap_or_default()));
        }
        outcome.into_inner().ok_or(Refusal::Contended)
    }

    /// Deletes the records of a namespace's deployments that no longer have any effect.
    pub async fn sweep_deployment_records(&self, id: &NamespaceId) -> Result<(), Refusal> {
        let Some(store) = self.0.registry.deployment_store() else {
            return Ok(());
        };
        let known = self.0.registry.by_id(id);
        Ok(store.sweep(id, known.as_deref()).await?)
    }

    /// Whether the namespace is replicated to this cluster, and its deployments differ from those
    /// of the peer that sent `digest`.
    pub fn deployments_differ(&self, id: &NamespaceId, digest: u64) -> bool {
        let (known, here) = (self.0.registry.by_id(id), self.0.clusters.current_name());
        known.is_some_and(|known| known.is_shared_by(&here) && known.deployments.digest() != digest)
    }

    /// Fails unless every Meridian cluster of the namespace supports Worker Versioning.
    pub fn check_versioning(&self, namespace: &Namespace) -> Result<(), Refusal> {
        let mut clusters = namespace.clusters.iter();
        clusters.try_for_each(|cluster| self.check_level(namespace, cluster))
    }

    pub(super) async fn decide_deployments(
        &self,
        id: &NamespaceId,
        edit: &Edit<'_>,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = Arc::unwrap_or_clone(self.get_by_id(id).await?);
        self.check_versioning(&before)?;
        let changed = edit(&before, stamp.now).filter(|after| *after != before.deployments);
        let change = changed.map(|deployments| {
            let after = Namespace {
                deployments,
                notification_version: stamp.notification_version,
                ..before.clone()
            };
            Change::of(Some(&before), after)
        });
        Ok(Write::update(before, change))
    }

    /// Rejects an older cluster as a new replica or failover target of a namespace with deployments.
    pub(super) fn check_new_clusters(
        &self,
        before: &Namespace,
        change: Option<&Change>,
    ) -> Result<(), Refusal> {
        let Some(change) = change.filter(|_| before.deployments.iter().next().is_some()) else {
            return Ok(());
        };
        let after = &change.namespace;
        let is_new = |cluster: &&ClusterName| {
            !before.lives_in(cluster)
                || (after.is_active_in(cluster) && !before.is_active_in(cluster))
        };
        let mut new = after.clusters.iter().filter(is_new);
        new.try_for_each(|cluster| self.check_level(after, cluster))
    }

    /// Imports the deployments from Temporal's data of one task queue, or of all.
    pub(super) fn import_deployments(&self, namespace: &mut Namespace, only: Option<&str>) {
        if self.0.clusters.format_level() < FormatLevel::V4 {
            return;
        }
        let all = namespace.worker_versioning.iter();
        let selected = all.filter(|(name, _)| only.is_none_or(|only| only == *name));
        match namespace.deployments.imported(selected) {
            Ok(imported) => namespace.deployments = imported,
            Err(error) => tracing::warn!(namespace = %namespace.name, %error,
                "cannot import the Worker Deployments of a Temporal cluster"),
        }
    }

    fn check_level(&self, namespace: &Namespace, cluster: &ClusterName) -> Result<(), Refusal> {
        let clusters = &self.0.clusters;
        let level = match *cluster == clusters.current_name() {
            true => Some(clusters.format_level()),
            false => clusters
                .get(cluster)
                .and_then(|peer| Some(peer.release.as_ref()?.format_level)),
        };
        match level.filter(|level| *level < FormatLevel::V4) {
            None => Ok(()),
            Some(level) => Err(Refusal::Precondition(format!(
                "Worker Versioning in namespace {} needs format level 4, but cluster {cluster} is at \
                 level {level}. Upgrade all its hosts to Meridian 0.4.0 or later",
                namespace.name
            ))),
        }
    }
}
