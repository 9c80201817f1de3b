//! Takes over what other clusters tell of namespaces.

use std::sync::Arc;

use proto_ids::{ClusterName, NamespaceId};
use proto_messages::temporal::server::api::enums::v1::NamespaceOperation;
use proto_replication::temporal::server::api::replication::v1::{
    NamespaceTaskAttributes, TaskQueueUserDataAttributes,
};

use super::{Changed, Manager, Request, Write};
use crate::{
    DURABILITY_KEY,
    error::Refusal,
    rules::{self, Change, Merge, Stamp, endpoint, settings},
};

impl Manager {
    /// Applies a message of the cluster `source` about a namespace.
    ///
    /// The cluster that makes a change sends it to all others. This cluster publishes the result only
    /// if it combines concurrent changes, is a deletion, or has Nexus data that a cluster is missing.
    pub async fn merge(
        &self,
        source: &ClusterName,
        task: &NamespaceTaskAttributes,
    ) -> Result<Changed, Refusal> {
        let acting = self.acting(
            "ReplicateNamespace",
            format!("replicated from cluster {source}"),
        );
        acting.write(&Request::Merge(Some(source), task)).await
    }

    /// Applies a message that was set aside before, as an operator asks.
    pub async fn merge_again(&self, task: &NamespaceTaskAttributes) -> Result<Changed, Refusal> {
        self.write(&Request::Merge(None, task)).await
    }

    /// Applies what a Temporal Server tells of a task queue, as [`rules::merge_task_queue`] says.
    pub async fn merge_task_queue(
        &self,
        source: &ClusterName,
        told: &TaskQueueUserDataAttributes,
    ) -> Result<Changed, Refusal> {
        let acting = self.acting(
            "ReplicateTaskQueueConfig",
            format!("replicated from cluster {source}"),
        );
        acting.write(&Request::MergeTaskQueue(source, told)).await
    }

    /// Notes that the cluster `by` has found none of its runs lacking here, as [`rules::filled`] says.
    pub async fn note_filled(&self, id: &NamespaceId, by: &ClusterName) -> Result<(), Refusal> {
        self.write(&Request::Filled(id, by)).await.map(drop)
    }

    pub(super) async fn decide_filled(
        &self,
        id: &NamespaceId,
        by: &ClusterName,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let before = self.get_by_id(id).await?;
        // Any change would make the flip fail.
        if before.is_in_planned_handover() && before.is_partial() {
            let text = format!("namespace {} is being switched over", before.name);
            return Err(Refusal::Precondition(text));
        }
        let change = rules::filled(&before, by, stamp);
        Ok(Write::update(Arc::unwrap_or_clone(before), change))
    }

    pub(super) async fn decide_task_queue(
        &self,
        source: &ClusterName,
        told: &TaskQueueUserDataAttributes,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        let Some(before) = self.find(&told.namespace_id.as_str().into()).await? else {
            return Ok(Write::Nothing(Changed::Ignored));
        };
        let mut change = rules::merge_task_queue(&before, source, told, stamp)?;
        if let Some(change) = &mut change {
            self.import_deployments(&mut change.namespace, Some(&told.task_queue_name));
        }
        Ok(Write::update(before, change))
    }

    pub(super) async fn decide_merge(
        &self,
        source: Option<&ClusterName>,
        task: &NamespaceTaskAttributes,
        stamp: Stamp,
    ) -> Result<Write, Refusal> {
        if task.deleted_at.is_some() {
            return self.decide_deletion(source, task, stamp).await;
        }
        let mut task = task.clone();
        self.screen_nexus(source, &mut task).await?;
        let name = task
            .info
            .as_ref()
            .map(|i| i.name.as_str())
            .unwrap_or_default();
        let by_id = self.find(&task.id.as_str().into()).await?;
        if by_id.is_none() && self.is_obsolete(&task).await? {
            return Ok(Write::Nothing(Changed::Ignored));
        }
        let by_name = self.find_by_name(&name.into()).await?;
        // A failover has to get through whatever is wrong with the endpoints beside it.
        let mut trial = by_id.clone().unwrap_or_default();
        trial.name = name.into();
        if let Err(error) = endpoint::merge(&mut trial, task.nexus_endpoints.as_ref()) {
            tracing::warn!(%error, ?source, "cannot merge the Nexus endpoints of a remote cluster");
            task.nexus_endpoints.get_or_insert_default().by_id.clear();
        }
        let topology = self.0.clusters.topology();
        let (known, named) = (by_id.as_ref(), by_name.as_ref());
        let mut merged = rules::merge(&topology, source, known, named, &task, stamp)?;
        if let Merge::Create(namespace) | Merge::Update(namespace) = &mut merged
            && !namespace.nexus_endpoints.is_empty()
        {
            self.endpoints().await?.shadow(namespace);
        }
        // A failover from Temporal imports the data that arrived below format level 4.
        if let (Merge::Update(namespace), Some(known), Some(source)) = (&mut merged, known, source)
            && task.task_queues.is_none()
            && known.is_active_in(source)
        {
            self.import_deployments(namespace, None);
        }
        // The database may have lost the registration, and the runs with it. Only a Meridian peer,
        // whose messages have task queues, sends the runs back and clears the mark.
        if let Merge::Create(namespace) = &mut merged
            && task.namespace_operation() == NamespaceOperation::Update
            && task.task_queues.is_some()
            && namespace.is_active_in(&topology.current)
        {
            namespace.lacks_past_of = source.cloned();
        }
        if let Merge::Create(namespace) | Merge::Update(namespace) = &mut merged {
            self.0.clusters.keep_held(known, namespace).await?;
        }
        Ok(match merged {
            Merge::Create(namespace) => Write::Create(Change {
                namespace,
                publish: None,
            }),
            Merge::Update(namespace) => {
                let (told, here) = (task.nexus_endpoints.as_ref(), &topology.current);
                let is_owed = by_id.is_some_and(|before| {
                    // The new active cluster has ignored this cluster's last messages.
                    let keeps_fenced_changes = before.is_active_in(here)
                        && task
                            .fenced_versions
                            .contains(&before.failover_version.get())
                        && !namespace.is_fenced(before.failover_version);
                    // Writes now wait for a standby that must not depend on the former active cluster.
                    let has_new_standby = namespace.is_active_in(here)
                        && before.data.get(DURABILITY_KEY) != namespace.data.get(DURABILITY_KEY)
                        && namespace.confirming_standby().is_some();
                    keeps_fenced_changes
                        || has_new_standby
                        || before.config_version.max(task.config_version) < namespace.config_version
                        || endpoint::is_owed_to_newcomer(&before, &namespace, told, here)
                        || endpoint::is_key_owed(&before, &namespace, told)
                });
                let publish = is_owed.then_some(NamespaceOperation::Update);
                Write::Update(Change { namespace, publish })
            }
            Merge::Ignored => Write::Nothing(match by_id {
                Some(known) => Changed::Unchanged(Arc::new(known)),
                None => Changed::Ignored,
            }),
        })
    }

    /// Stamps the settings that a write changes. A merged message has brought its own stamps.
    pub(super) async fn stamp_settings(
        &self,
        request: &Request<'_>,
        write: &mut Write,
    ) -> Result<(), Refusal> {
        let (Write::Create(change) | Write::Update(change)) = write else {
            return Ok(());
        };
        let (topology, after) = (self.0.clusters.topology(), &mut change.namespace);
        if !after.is_global || after.is_deleted() || !settings::stores_stamps(&topology) {
            return Ok(());
        }
        let author = match request {
            Request::Merge(..) => return Ok(()),
            Request::MergeTaskQueue(source, _) => *source,
            _ => &topology.current,
        };
        let before = self.find(&after.id).await?;
        settings::stamp_changes(before.as_ref(), after, author);
        Ok(())
    }

    /// Removes the endpoints and callback keys that this cluster must not store from a message.
    async fn screen_nexus(
        &self,
        source: Option<&ClusterName>,
        task: &mut NamespaceTaskAttributes,
    ) -> Result<(), Refusal> {
        let Some(told) = &mut task.nexus_endpoints else {
            return Ok(());
        };
        if !self.0.clusters.stores_callback_keys() {
            told.callback_keys.clear();
        }
        if let Some(source) = source.filter(|_| !told.by_id.is_empty()) {
            self.endpoints().await?.drop_foreign(told, source);
        }
        Ok(())
    }
}
