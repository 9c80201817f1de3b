//! Changes namespaces: reads, lets the rules decide, and writes by compare-and-set on the store's counter
//! together with the message to other clusters. The writes of one process take turns, and a write
//! that another process overtakes reads again.
//!
//! Changes that operators ask for are in the audit log by the calls that bring them. Those that the server makes by itself,
//! and those that it takes over from other clusters, are put there by [`Manager::acting`].

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use cluster_audit::{AuditLog, Begun};
use cluster_runtime::Env;
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, NamespaceName, Timestamp};
use proto_messages::temporal::api::{
    rules::v1::WorkflowRule, workflowservice::v1::UpdateTaskQueueConfigRequest,
};
use proto_replication::temporal::server::api::replication::v1::{
    NamespaceTaskAttributes, TaskQueueUserDataAttributes,
};
use schema_store::{StoreError, namespace::NamespaceStore};

use crate::{
    CopyStage, SYSTEM_NAMESPACE, SYSTEM_NAMESPACE_ID,
    clusters::Clusters,
    error::Refusal,
    namespace::Namespace,
    registry::Registry,
    rules::{self, Change, EndpointChange, NewCopy, Registration, Stamp, Update},
};

mod acting;
mod callback_keys;
mod change_note;
mod copies;
mod deletions;
mod deployments;
mod durability;
mod endpoints;
mod master;
mod merging;
mod once;
mod rows;
mod turns;
mod update;

use acting::Acting;
pub use change_note::ChangeNote;
pub use durability::PeerVersions;
use turns::Turns;

/// Tries of a write that other processes keep overtaking. There is no backoff: the winner has just
/// finished, so this is the best moment for the next try.
const TRIES: usize = 100;

/// How long the system namespace keeps closed runs.
const SYSTEM_RETENTION: std::time::Duration = std::time::Duration::from_secs(7 * 86_400);

/// The configuration of namespace changes.
#[derive(Clone, Debug)]
pub struct ManagerOptions {
    /// The cluster that registers and deprecates global namespaces.
    pub master_cluster: ClusterName,
}

/// Changes namespaces. Cheap to clone.
#[derive(Clone)]
pub struct Manager(
    Arc<ManagerInner>,
    Option<Arc<Acting>>,
    Option<durability::Confirming>,
);

struct ManagerInner {
    options: ManagerOptions,
    store: Arc<dyn NamespaceStore>,
    registry: Registry,
    clusters: Clusters,
    audit: AuditLog,
    env: Env,
    turns: Turns,
    witness: OnceLock<Arc<dyn crate::Revoker>>,
}

/// How an accepted change ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Changed {
    /// Written.
    Written(Arc<Namespace>),
    /// Nothing had to be written.
    Unchanged(Arc<Namespace>),
    /// The message is not for this cluster.
    Ignored,
}

/// The request.
enum Request<'a> {
    Create(Registration, NamespaceId),
    CreateCopy(&'a NewCopy),
    AdvanceCopy(&'a NamespaceId, CopyStage),
    Update(&'a NamespaceName, Update),
    Deprecate(&'a NamespaceName),
    Delete(&'a NamespaceId, Duration),
    DropReplica(&'a NamespaceId),
    Wiped(&'a NamespaceId),
    RememberDeletion(&'a Namespace),
    Filled(&'a NamespaceId, &'a ClusterName),
    TaskQueue(&'a UpdateTaskQueueConfigRequest, usize),
    CreateRule(&'a NamespaceName, &'a WorkflowRule, usize),
    DeleteRule(&'a NamespaceName, &'a str),
    Endpoint(&'a str, &'a EndpointChange),
    Deployments(&'a NamespaceId, &'a deployments::Edit<'a>, &'a Mutex<Bytes>),
    SettleEndpoint,
    CallbackKey(&'a NamespaceId),
    Merge(Option<&'a ClusterName>, &'a NamespaceTaskAttributes),
    MergeTaskQueue(&'a ClusterName, &'a TaskQueueUserDataAttributes),
}

/// The write.
enum Write {
    Create(Change),
    Update(Change),
    Nothing(Changed),
}

impl Manager {
    /// A manager over the store; the registry is refreshed after each write.
    pub fn new(
        options: ManagerOptions,
        store: Arc<dyn NamespaceStore>,
        registry: Registry,
        clusters: Clusters,
        audit: AuditLog,
        env: Env,
    ) -> Self {
        let inner = ManagerInner {
            options,
            store,
            registry,
            clusters,
            audit,
            env,
            turns: Turns::default(),
            witness: OnceLock::new(),
        };
        Self(Arc::new(inner), None, None)
    }

    /// Makes sure that the server's own namespace exists. Called at start by every process.
    pub async fn ensure_system(&self) -> Result<(), Refusal> {
        let wanted = Registration {
            name: SYSTEM_NAMESPACE.into(),
            description: "The namespace of the server itself.".to_owned(),
            retention: SYSTEM_RETENTION,
            ..Registration::default()
        };
        match self.create(wanted, SYSTEM_NAMESPACE_ID.into()).await {
            Ok(_) | Err(Refusal::NamespaceExists) => Ok(()),
            Err(refusal) => Err(refusal),
        }
    }

    /// Registers a namespace.
    pub async fn register(&self, wanted: Registration) -> Result<Arc<Namespace>, Refusal> {
        let id = self.0.env.random.uuid().to_string();
        self.create(wanted, id.into()).await
    }

    /// Changes a namespace as [`Update`] says. Making another cluster active is one of the ways.
    pub async fn update(
        &self,
        name: &NamespaceName,
        wanted: Update,
    ) -> Result<Arc<Namespace>, Refusal> {
        let request = Request::Update(name, wanted);
        self.write(&request).await?.namespace(name)
    }

    /// Closes a namespace to new workflows.
    pub async fn deprecate(&self, name: &NamespaceName) -> Result<Arc<Namespace>, Refusal> {
        self.write(&Request::Deprecate(name)).await?.namespace(name)
    }

    /// Deletes a namespace: it is closed to calls at once, and has another name. What it holds is removed by the worker role,
    /// and its record `delay` after that.
    pub async fn delete(
        &self,
        id: &NamespaceId,
        delay: Duration,
    ) -> Result<Arc<Namespace>, Refusal> {
        let deleted = self.write(&Request::Delete(id, delay)).await?;
        deleted.namespace(&id.as_str().into())
    }

    /// Changes the configuration of a task queue, which may have so many fairness weights.
    pub async fn configure_task_queue(
        &self,
        wanted: &UpdateTaskQueueConfigRequest,
        overrides_max: usize,
    ) -> Result<Arc<Namespace>, Refusal> {
        let request = Request::TaskQueue(wanted, overrides_max);
        let changed = self.write(&request).await?;
        changed.namespace(&wanted.namespace.as_str().into())
    }

    /// Adds a workflow rule to a namespace, which may have so many.
    pub async fn create_workflow_rule(
        &self,
        name: &NamespaceName,
        rule: &WorkflowRule,
        rules_max: usize,
    ) -> Result<Arc<Namespace>, Refusal> {
        let request = Request::CreateRule(name, rule, rules_max);
        self.write(&request).await?.namespace(name)
    }

    /// Takes a workflow rule away.
    pub async fn delete_workflow_rule(
        &self,
        name: &NamespaceName,
        id: &str,
    ) -> Result<(), Refusal> {
        self.write(&Request::DeleteRule(name, id)).await.map(drop)
    }

    /// Notes that nothing but the record of a deleted namespace is left.
    pub async fn note_wiped(&self, id: &NamespaceId) -> Result<(), Refusal> {
        self.write(&Request::Wiped(id)).await.map(drop)
    }

    /// Removes the record of a namespace.
    pub async fn remove(&self, id: &NamespaceId) -> Result<(), Refusal> {
        let Some(gone) = self.find(id).await? else {
            return Ok(());
        };
        self.remember_deletion(&gone).await?;
        self.sweep_deployment_records(id).await?;
        let begun = self.begin(&gone, Some(&gone)).await?;
        let removed = self.0.store.namespace_delete(id).await;
        let removed = removed.map_err(Refusal::from);
        self.end(begun, &removed, |()| String::new()).await;
        removed?;
        self.refresh().await;
        Ok(())
    }

    /// The namespace as stored now, by name.
    pub async fn get(&self, name: &NamespaceName) -> Result<Arc<Namespace>, Refusal> {
        self.stored(name).await.map(Arc::new)
    }

    /// The namespace as stored now, by id.
    pub async fn get_by_id(&self, id: &NamespaceId) -> Result<Arc<Namespace>, Refusal> {
        self.find(id)
            .await?
            .map(Arc::new)
            .ok_or_else(|| Refusal::NamespaceNotFound(id.to_string()))
    }

    /// Namespaces by name, after `after`.
    pub async fn list(
        &self,
        after: Option<NamespaceName>,
        limit: usize,
    ) -> Result<Vec<Namespace>, Refusal> {
        let records = self.0.store.namespace_list(after, limit).await?;
        let mut all = Vec::new();
        for record in records {
            all.push(self.0.registry.load(record).await?);
        }
        Ok(all)
    }

    async fn create(
        &self,
        wanted: Registration,
        id: NamespaceId,
    ) -> Result<Arc<Namespace>, Refusal> {
        let name = wanted.name.clone();
        let request = Request::Create(wanted, id);
        self.write(&request).await?.namespace(&name)
    }

    async fn stored(&self, name: &NamespaceName) -> Result<Namespace, Refusal> {
        self.find_by_name(name)
            .await?
            .ok_or_else(|| Refusal::NamespaceNotFound(name.to_string()))
    }

    async fn write(&self, request: &Request<'_>) -> Result<Changed, Refusal> {
        let mut begun = None;
        let note = self.change_note();
        let write = Box::pin(self.try_to_write(request, &mut begun, note.as_ref()));
        let written = self.0.turns.write(write).await;
        let after = |changed: &Changed| match changed {
            Changed::Written(namespace) | Changed::Unchanged(namespace) => {
                note.unwrap_or_default().append_to(namespace.brief())
            }
            Changed::Ignored => String::new(),
        };
        self.end(begun, &written, after).await;
        self.await_confirmation(request, &written).await?;
        written
    }

    async fn try_to_write(
        &self,
        request: &Request<'_>,
        begun: &mut Option<Begun>,
        note: Option<&ChangeNote>,
    ) -> Result<Changed, Refusal> {
        let store = &self.0.store;
        for _ in 0..TRIES {
            let version = store.namespace_version().await?;
            let now = Timestamp::from_nanos(self.0.env.clock.now_nanos());
            let stamp = Stamp {
                now,
                notification_version: version,
                bounds: self.bounds(request),
            };
            if let Some(changed) = self.find_receipt().await? {
                return Ok(Changed::Unchanged(changed));
            }
            let mut write = self.decide(request, stamp).await?;
            self.add_receipt(&mut write, request.response(), stamp);
            self.check_size(&write).await?;
            self.stamp_settings(request, &mut write).await?;
            let mut changes = None;
            if note.is_some()
                && let Some(wanted) = write.wanted()
            {
                // The commit fails if this row is not the one that was decided on.
                let before = self.find(&wanted.id).await?;
                changes = before
                    .as_ref()
                    .and_then(|before| wanted.changes_since(before));
                if begun.is_none() {
                    *begun = self.begin(wanted, before.as_ref()).await?;
                }
            }
            match self.commit(request, write, stamp).await {
                Err(StoreError::Conflict(_)) => {}
                Err(error) => return Err(error.into()),
                Ok(changed) => {
                    if let Some(note) = note {
                        note.set(changes);
                    }
                    return Ok(changed);
                }
            }
        }
        Err(Refusal::Contended)
    }

    async fn decide(&self, request: &Request<'_>, stamp: Stamp) -> Result<Write, Refusal> {
        let named = match request {
            Request::Create(wanted, _) => wanted.clusters.as_slice(),
            Request::Update(_, wanted) => &wanted.clusters,
            _ => &[],
        };
        self.0.clusters.resolve_all(named).await;
        let topology = self.0.clusters.topology();
        match request {
            Request::Create(wanted, id) => {
                if self
                    .0
                    .store
                    .namespace_get_by_name(&wanted.name)
                    .await?
                    .is_some()
                {
                    return Err(Refusal::NamespaceExists);
                }
                let (wanted, id) = (wanted.clone(), id.clone());
                let change = rules::register(&topology, self.is_master(), wanted, id, stamp);
                let change = change.map_err(|refusal| self.with_master_remedy(refusal))?;
                self.authority().check(None, &change.namespace)?;
                self.check_synchronous(None, &change.namespace)?;
                Ok(Write::Create(self.with_callback_key(change)))
            }
            Request::CreateCopy(wanted) => self.decide_copy(wanted, stamp).await,
            Request::AdvanceCopy(id, stage) => self.decide_copy_stage(id, *stage, stamp).await,
            Request::Update(name, wanted) => self.decide_update(name, wanted, stamp).await,
            Request::Deprecate(name) => {
                let before = self.stored(name).await?;
                let change = rules::deprecate(&before, self.is_master(), stamp);
                let change = change.map_err(|refusal| self.with_master_remedy(refusal))?;
                Ok(Write::update(before, change))
            }
            Request::Delete(id, delay) => {
                let before = self.get_by_id(id).await?;
                let name = self.free_name(&before).await?;
                rules::delete(&topology, &before, name, *delay, stamp).map(Write::Update)
            }
            Request::DropReplica(id) => self.decide_drop(id, stamp).await,
            Request::TaskQueue(wanted, most) => {
                let before = self.stored(&wanted.namespace.as_str().into()).await?;
                let change = rules::configure_task_queue(&before, wanted, *most, stamp)?;
                crate::concurrency::check(&topology, Some(&before), &change.namespace)?;
                Ok(Write::Update(change))
            }
            Request::CreateRule(name, rule, most) => {
                let before = self.stored(name).await?;
                rules::create_workflow_rule(&before, rule, *most, stamp).map(Write::Update)
            }
            Request::DeleteRule(name, id) => {
                let before = self.stored(name).await?;
                rules::delete_workflow_rule(&before, id, stamp).map(Write::Update)
            }
            Request::Endpoint(id, wanted) => {
                let endpoints = self.endpoints().await?;
                endpoints.change(id, wanted, stamp).map(Write::Update)
            }
            Request::Deployments(id, edit, _) => self.decide_deployments(id, edit, stamp).await,
            Request::SettleEndpoint => self.decide_settling(stamp).await,
            Request::CallbackKey(id) => self.decide_callback_key(id, stamp).await,
            Request::Wiped(id) => {
                let before = self.get_by_id(id).await?;
                let change = rules::wiped(&before, stamp);
                Ok(Write::update(Arc::unwrap_or_clone(before), change))
            }
            Request::RememberDeletion(gone) => self.decide_remembering(gone, stamp).await,
            Request::Filled(id, by) => self.decide_filled(id, by, stamp).await,
            Request::Merge(source, task) => self.decide_merge(*source, task, stamp).await,
            Request::MergeTaskQueue(source, told) => {
                self.decide_task_queue(source, told, stamp).await
            }
        }
    }

    async fn refresh(&self) {
        if let Err(error) = self.0.registry.refresh().await {
            // The periodic look will see it.
            tracing::warn!(%error, "cannot refresh the namespace registry after a write");
        }
    }
}

impl Request<'_> {
    /// The response of its last decision, unless the response follows from the namespace.
    fn response(&self) -> Bytes {
        match self {
            Self::Deployments(.., response) => response.lock().clone(),
            _ => Bytes::new(),
        }
    }
}

impl Write {
    /// The namespace as it is to be written.
    fn wanted(&self) -> Option<&Namespace> {
        match self {
            Self::Create(change) | Self::Update(change) => Some(&change.namespace),
            Self::Nothing(_) => None,
        }
    }

    fn update(before: Namespace, change: Option<Change>) -> Self {
        change.map_or_else(
            || Self::Nothing(Changed::Unchanged(Arc::new(before))),
            Self::Update,
        )
    }
}

impl Changed {
    fn namespace(self, name: &NamespaceName) -> Result<Arc<Namespace>, Refusal> {
        match self {
            Self::Written(namespace) | Self::Unchanged(namespace) => Ok(namespace),
            Self::Ignored => Err(Refusal::NamespaceNotFound(name.to_string())),
        }
    }
}

impl fmt::Debug for Manager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Manager of {:?}", self.0.registry)
    }
}
