//! Routes tasks to worker versions.
//!
//! Each version of a task queue has its own queue and backlog, on the host of the unversioned
//! queue. When the routing changes, a scan moves the affected tasks between those backlogs. It
//! copies a task before it settles the original, so a crash leaves a duplicate, which history rejects.

use std::sync::Arc;

use cluster_deployments::{Route, Version, version};
use cluster_rpc::status;
use cluster_runtime::TaskKind;
use futures::future::join_all;
use proto_ids::{NamespaceId, TaskId, maps::HashMap};
use proto_messages::{
    meridian::{matching::v1::AddTaskRequest, record::v1::VersionDirective},
    temporal::api::{
        enums::v1::{TaskQueueType, WorkerDeploymentVersionStatus},
        taskqueue::v1::TaskQueue,
    },
};
use schema_store::task_queue::{BacklogTask, TaskQueueKey};
use tonic::Status;

use super::{Engine, decode};
use crate::{
    queue::{Class, Part, Queue, ScanScope},
    task::Waiting,
};

/// Tasks that a scan reads and moves at a time.
const SCAN_PAGE: usize = 256;

/// Returns the stored key of a version's queue. The suffix makes the name unambiguous, and differs
/// from that of a partition.
pub(super) fn stored_key(base: &TaskQueueKey, version: Option<&Version>) -> TaskQueueKey {
    let mut key = base.clone();
    if let Some(version) = version {
        key.name = format!(
            "/_sys/{}/{}/v{}",
            base.name,
            version::id(version),
            base.name.len()
        );
    }
    key
}

impl Engine {
    /// Returns the version whose workers get a task, or `None` for unversioned workers.
    pub(crate) fn destination(
        &self,
        namespace_id: &str,
        queue: Option<&TaskQueue>,
        kind: i32,
        workflow_id: &str,
        directive: Option<&VersionDirective>,
    ) -> Option<Version> {
        let Some(namespace) = self.registry.by_id(&NamespaceId::from(namespace_id)) else {
            return directive?.pinned.clone();
        };
        let kind = TaskQueueType::try_from(kind).ok()?;
        namespace
            .deployments
            .destination(&queue?.name, kind, workflow_id, directive)
            .cloned()
    }

    pub(crate) fn destination_of(&self, task: &AddTaskRequest, kind: i32) -> Option<Version> {
        let workflow_id = task.execution.as_ref().map_or("", |run| &run.workflow_id);
        let (queue, directive) = (task.task_queue.as_ref(), task.directive.as_deref());
        self.destination(&task.namespace_id, queue, kind, workflow_id, directive)
    }

    pub(crate) fn route(&self, base: &TaskQueueKey) -> Option<Arc<Route>> {
        let namespace = self.registry.by_id(&base.namespace_id)?;
        namespace
            .deployments
            .route(&base.name, base.kind.try_into().ok()?)
            .cloned()
    }

    /// Fails if the queue belongs to a drained version without workers. Its workers are not
    /// expected to return, so a query would only time out.
    pub(crate) fn check_queryable(&self, queue: &Queue) -> Result<(), Status> {
        let Some(own) = queue.version().filter(|_| !queue.has_worker()) else {
            return Ok(());
        };
        let namespace = self.registry.by_id(&queue.base().namespace_id);
        let is_drained = namespace.is_some_and(|namespace| {
            let found = namespace.deployments.version(own);
            found.is_ok_and(|found| found.status() == WorkerDeploymentVersionStatus::Drained)
        });
        if is_drained && queue.pollers().is_empty() {
            return Err(status::failed_precondition(format!(
                "the workflow is pinned to version {}, which is drained and has no pollers. \
                 Start a worker of that version to query the workflow",
                version::id(own)
            )));
        }
        Ok(())
    }

    /// Whether a stored task of the queue now belongs to another version.
    pub(crate) fn is_misplaced(&self, queue: &Queue, task: &AddTaskRequest) -> bool {
        self.destination_of(task, queue.key.kind).as_ref() != queue.version()
    }

    /// Stores a task. A scan for a concurrent routing change may miss it, so it requests another.
    pub(super) async fn append(
        &self,
        queue: &Arc<Queue>,
        task: AddTaskRequest,
    ) -> Result<(), Status> {
        let before = self.route(queue.base());
        let is_misplaced = before.is_some() && self.is_misplaced(queue, &task);
        self.backlog.append(queue.clone(), task).await?;
        if is_misplaced || before != self.route(queue.base()) {
            queue.request_scan();
        }
        self.read_backlog(queue);
        Ok(())
    }

    /// Returns the loaded queues of a task queue: the unversioned one and those of its versions.
    pub(crate) fn family(&self, base: &TaskQueueKey) -> Vec<Arc<Queue>> {
        let keys = self.version_keys.lock().get(base).cloned();
        let keys = std::iter::once(base).chain(keys.iter().flatten());
        keys.filter_map(|key| self.loaded(key)).collect()
    }

    /// Adds a version's queue to the index of [`Self::family`]. All members share their rate limits.
    pub(super) fn join_family(&self, queue: &Queue) {
        if queue.part == Part::Root {
            let mut all = self.paces.lock();
            let known = all.entry(queue.base().clone()).or_default();
            let pace = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&pace);
            queue.share_pace(pace);
        }
        if queue.version().is_some() {
            let mut index = self.version_keys.lock();
            index
                .entry(queue.base().clone())
                .or_default()
                .push(queue.key.clone());
        }
    }

    pub(super) fn leave_family(&self, queue: &Queue) {
        let mut index = self.version_keys.lock();
        if let Some(keys) = index.get_mut(queue.base()) {
            keys.retain(|key| *key != queue.key);
            if keys.is_empty() {
                index.remove(queue.base());
            }
        }
    }

    /// Loads the queues of a versioned task queue that have a backlog. They may have no pollers.
    pub(crate) async fn load_backlogs(&self, base: &TaskQueueKey) -> Result<(), Status> {
        let Some(route) = self.route(base) else {
            return Ok(());
        };
        let versions = route.versions.iter().chain(&route.deleted_versions);
        let versions: Vec<_> = versions.map(Some).chain([None]).collect();
        for version in versions {
            let key = stored_key(base, version);
            if self.loaded(&key).is_none()
                && !self.read(&key, TaskId::default(), 1).await?.is_empty()
            {
                self.queue(base, version, Part::Root, &base.name).await?;
            }
        }
        Ok(())
    }

    /// Scans the queue's backlog in the background if the routing has changed since the last scan.
    ///
    /// `loading` has the routes for which a queue of this sweep already loads the backlogs of all versions.
    pub(super) fn reroute(
        self: &Arc<Self>,
        queue: &Arc<Queue>,
        loading: &mut HashMap<TaskQueueKey, Arc<Route>>,
    ) {
        let route = self.route(queue.base());
        let route = route.filter(|_| queue.part == Part::Root);
        let begin = |route: Arc<Route>| Some((queue.begin_scan(route.clone())?, route));
        let Some((mut scope, route)) = route.and_then(begin) else {
            return;
        };
        if scope == ScanScope::AllBacklogs
            && let Some(loaded) = loading.insert(queue.base().clone(), route.clone())
            && Arc::ptr_eq(&loaded, &route)
        {
            scope = ScanScope::OwnBacklog;
        }
        let (acknowledged, stored) = queue.ids();
        if scope == ScanScope::OwnBacklog && stored <= acknowledged {
            return queue.end_scan();
        }
        let (engine, queue) = (self.clone(), queue.clone());
        self.tasks.spawn(TaskKind::Background, "backlog-reroute", async move {
            if let Some(Err(error)) = engine.stopping().run_until_cancelled(engine.scan(&queue, scope)).await {
                tracing::warn!(task_queue = %queue.key.name, %error, "cannot reroute the backlog; retrying");
                queue.request_scan();
            }
            queue.end_scan();
        });
    }

    async fn scan(&self, queue: &Arc<Queue>, scope: ScanScope) -> Result<(), Status> {
        if scope == ScanScope::AllBacklogs {
            self.load_backlogs(queue.base()).await?;
        }
        let (mut after, end) = queue.ids();
        while after < end {
            let rows = self.read(&queue.key, after, SCAN_PAGE).await?;
            after = rows.last().map_or(end, |row| row.task_id);
            let moves: Vec<_> = rows
                .into_iter()
                .filter_map(|row| decode(row.task_id, row.data))
                .filter(|(id, task)| {
                    queue.holds(*id, &Class::of(task)) && self.is_misplaced(queue, &task.request)
                })
                .map(|(id, task)| self.copy(queue.base(), id, task))
                .collect();
            let results = join_all(moves).await;
            let moved = results.iter().flatten().cloned().collect();
            queue.remove_moved(&moved);
            self.read_backlog(queue);
            results
                .into_iter()
                .try_for_each(|result| result.map(drop))?;
        }
        Ok(())
    }

    async fn copy(
        &self,
        base: &TaskQueueKey,
        id: TaskId,
        task: Waiting,
    ) -> Result<(TaskId, Class), Status> {
        let (class, task) = (Class::of(&task), task.request);
        let version = self.destination_of(&task, base.kind);
        let target = self
            .queue(base, version.as_ref(), Part::Root, &base.name)
            .await?;
        self.append(&target, task).await.map(|()| (id, class))
    }

    async fn read(
        &self,
        key: &TaskQueueKey,
        after: TaskId,
        limit: usize,
    ) -> Result<Vec<BacklogTask>, Status> {
        let rows = self.store.task_queue_read(key, after, limit).await;
        rows.map_err(|error| status::unavailable(format!("cannot read the backlog: {error}")))
    }
}
