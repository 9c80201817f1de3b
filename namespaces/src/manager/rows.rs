//! Reads and commits namespace rows, together with the records of their Worker Deployments.

use std::sync::Arc;

use proto_ids::{FormatLevel, NamespaceId, NamespaceName};
use proto_messages::meridian::record::v1::ConfiguredTaskQueues;
use schema_store::StoreError;

use super::{Changed, Manager, Request, Write};
use crate::{
    Namespace,
    deployment_records::{RecordId, Staged},
    error::Refusal,
    message,
    rules::{Authority, Change, Stamp, size, task_queue},
};

impl Manager {
    pub(super) async fn find(&self, id: &NamespaceId) -> Result<Option<Namespace>, Refusal> {
        match self.0.store.namespace_get(id).await? {
            Some(row) => Ok(Some(self.0.registry.load(row).await?)),
            None => Ok(None),
        }
    }

    pub(super) async fn find_by_name(
        &self,
        name: &NamespaceName,
    ) -> Result<Option<Namespace>, Refusal> {
        match self.0.store.namespace_get_by_name(name).await? {
            Some(row) => Ok(Some(self.0.registry.load(row).await?)),
            None => Ok(None),
        }
    }

    /// Bounds a client's write. A merge or a job is never refused, because the clusters must converge.
    pub(super) async fn check_size(&self, write: &Write) -> Result<(), Refusal> {
        match write.wanted() {
            Some(after)
                if self.authority() != Authority::Server && !size::is_within_limit(after) =>
            {
                size::check(self.find(&after.id).await?.as_ref(), after)
            }
            _ => Ok(()),
        }
    }

    /// Stores a write and its message. Fails with `Conflict` if another write came first.
    pub(super) async fn commit(
        &self,
        request: &Request<'_>,
        write: Write,
        stamp: Stamp,
    ) -> Result<Changed, StoreError> {
        let is_new = matches!(write, Write::Create(_));
        let Change {
            mut namespace,
            publish,
        } = match write {
            Write::Nothing(changed) => return Ok(self.not_written(changed).await),
            Write::Create(change) | Write::Update(change) => change,
        };
        let (store, version) = (&self.0.store, stamp.notification_version);
        let staged = self.stage_deployments(&mut namespace, version);
        self.put_deployments(&namespace.id, staged.as_ref()).await?;
        let message = publish.map(|operation| {
            let task_queues = self.task_queues_to_send(request, &namespace, staged.as_ref());
            message::encode(&namespace, operation, task_queues, stamp.now)
        });
        let row = namespace.to_record();
        match is_new {
            true => store.namespace_create(row, version, message).await?,
            false => store.namespace_update(row, version, message).await?,
        }
        // A database that failed over between the two writes can have the row without its records.
        if let Err(error) = self.put_deployments(&namespace.id, staged.as_ref()).await {
            tracing::warn!(namespace = %namespace.name, %error,
                "cannot verify the records of Worker Deployments after a write");
        }
        Ok(self.written(namespace, version).await)
    }

    /// Returns `None` below format level 5. At that level, any write moves the deployments out of
    /// the row.
    fn stage_deployments(&self, namespace: &mut Namespace, counter: i64) -> Option<Staged> {
        self.0.registry.deployment_store()?;
        // This host may not have learned yet that another one has raised the level.
        let is_allowed = FormatLevel::V5 <= self.0.clusters.format_level()
            || !namespace.deployment_records.is_empty();
        let new_id = || RecordId {
            counter,
            nonce: self.0.env.random.number(),
        };
        is_allowed.then(|| (namespace.deployment_records).stage(&namespace.deployments, new_id))
    }

    async fn put_deployments(
        &self,
        id: &NamespaceId,
        staged: Option<&Staged>,
    ) -> Result<(), StoreError> {
        match self.0.registry.deployment_store().zip(staged) {
            Some((store, staged)) => store.put(id, staged).await,
            None => Ok(()),
        }
    }

    /// An edit of deployments sends only its changes, and a digest by which a peer detects missing
    /// ones. Any other message can make a cluster active or add one, so it has all deployments.
    fn task_queues_to_send(
        &self,
        request: &Request<'_>,
        namespace: &Namespace,
        staged: Option<&Staged>,
    ) -> ConfiguredTaskQueues {
        let is_partial = matches!(request, Request::Deployments(..))
            && self.0.clusters.all_reached(namespace, FormatLevel::V5);
        match staged.filter(|_| is_partial) {
            Some(staged) => ConfiguredTaskQueues {
                deployments_digest: Some(namespace.deployments.digest()),
                ..task_queue::to_message(namespace, staged.changes.clone())
            },
            None => namespace.task_queues_message(),
        }
    }

    async fn written(&self, namespace: Namespace, version: i64) -> Changed {
        tracing::info!(namespace = %namespace.name, active_cluster = %namespace.active_cluster,
            failover_version = %namespace.failover_version, config_version = namespace.config_version,
            handover = namespace.pause.is_on(), "namespace stored");
        if let Err(error) = self.0.registry.apply_write(&namespace, version).await {
            tracing::warn!(%error, "cannot refresh the namespace registry after a write");
        }
        Changed::Written(Arc::new(namespace))
    }

    /// An earlier call may have been cut off between its write and the refresh. The caller of this
    /// one must find the stored state in the registry.
    async fn not_written(&self, changed: Changed) -> Changed {
        if let Changed::Unchanged(stored) = &changed
            && self.0.registry.by_id(&stored.id).as_ref() != Some(stored)
        {
            self.refresh().await;
        }
        changed
    }
}
