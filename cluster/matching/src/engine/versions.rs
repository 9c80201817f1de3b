//! Routes tasks to worker versions.
//!
//! Each version of a task queue has its own queue and backlog, on the host of the unversioned
//! queue. When the routing changes, a scan moves the affected tasks between those backlogs. It
//! copies a task before it settles the original, so a crash leaves a duplicate, which history rejects.
//! The same scan moves tasks within a backlog if they are not stored in the current dispatch order.

use std::sync::Arc;

use cluster_deployments::{Route, Version, version};
use cluster_rpc::status;
use cluster_runtime::TaskKind;
use futures::future::join_all;
use proto_ids::{NamespaceId, maps::HashMap};
use proto_messages::{
    meridian::{matching::v1::AddTaskRequest, record::v1::VersionDirective},
    temporal::api::{
        enums::v1::{TaskQueueType, WorkerDeploymentVersionStatus},
        taskqueue::v1::TaskQueue,
    },
};
use schema_store::task_queue::{Position, TaskQueueKey};
use tonic::Status;

use super::{Engine, unreadable};
use crate::queue::{Part, Queue, ScanScope};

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
        let ttl = self.setting(&crate::polls::POLLER_TTL, queue.base());
        if is_drained && queue.pollers(ttl).is_empty() {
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
        turn: Option<i64>,
    ) -> Result<(), Status> {
        let before = self.route(queue.base());
        let is_misplaced = before.is_some() && self.is_misplaced(queue, &task);
        self.backlog.append(queue.clone(), task, turn).await?;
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

    /// Makes the queue share its rate limits with the other versions.
    pub(super) fn share_pace(&self, queue: &Queue) {
        if queue.part == Part::Root {
            let mut all = self.paces.lock();
            let known = all.entry(queue.base().clone()).or_default();
            let pace = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&pace);
            queue.share_pace(pace);
        }
    }

    /// Adds a version's queue to the index of [`Self::family`].
    pub(super) fn join_family(&self, queue: &Queue) {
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
            if self.loaded(&key).is_none() && self.has_rows(&key).await? {
                self.queue(base, version, Part::Root, &base.name).await?;
            }
        }
        Ok(())
    }

    /// Scans the queue's backlog in the background if the routing or the order has changed since the last scan.
    ///
    /// `loading` has the routes for which a queue of this sweep already loads the backlogs of all versions.
    pub(super) fn reroute(
        self: &Arc<Self>,
        queue: &Arc<Queue>,
        loading: &mut HashMap<TaskQueueKey, Arc<Route>>,
    ) {
        let route = self.route(queue.base());
        let route = route.filter(|_| queue.part == Part::Root);
        let Some(mut scope) = queue.begin_scan(route.clone()) else {
            return;
        };
        if scope == ScanScope::AllBacklogs
            && let Some(route) = route
            && let Some(loaded) = loading.insert(queue.base().clone(), route.clone())
            && Arc::ptr_eq(&loaded, &route)
        {
            scope = ScanScope::OwnBacklog;
        }
        if scope == ScanScope::OwnBacklog && !queue.has_stored_tasks() {
            return queue.end_scan();
        }
        let (engine, queue) = (self.clone(), queue.clone());
        self.tasks.spawn(TaskKind::Background, "backlog-reroute", async move {
            if let Some(Err(error)) = engine.stopping().run_until_cancelled(engine.scan(&queue, scope)).await {
                tracing::warn!(task_queue = %queue.key.name, %error, "cannot reroute the backlog; retrying");
                queue.retry_scan();
            }
            queue.end_scan();
        });
    }

    async fn scan(&self, queue: &Arc<Queue>, scope: ScanScope) -> Result<(), Status> {
        if scope == ScanScope::AllBacklogs {
            self.load_backlogs(queue.base()).await?;
        }
        let mut next = Some(Position::default());
        while let Some(from) = next {
            let page = queue
                .read_waiting(self.store.as_ref(), from)
                .await
                .map_err(unreadable)?;
            next = page.next;
            let moves = page
                .oldest_first()
                .map(|(position, task)| self.move_if_needed(queue, position, task));
            let moved = join_in_order(moves.collect()).await;
            self.read_backlog(queue);
            moved?;
        }
        Ok(())
    }

    /// Reorders a backlog of one page immediately. A longer one is left to the scan.
    pub(super) async fn reorder_if_short(&self, queue: &Arc<Queue>) -> Result<(), Status> {
        if !queue.needs_reorder() {
            return Ok(());
        }
        let page = queue.read_waiting(self.store.as_ref(), Position::default());
        let page = page.await.map_err(unreadable)?;
        if page.next.is_some() {
            return Ok(());
        }
        join_in_order(
            page.oldest_first()
                .map(|(position, task)| self.reorder(queue, position, task))
                .collect(),
        )
        .await
    }

    async fn move_if_needed(
        &self,
        queue: &Arc<Queue>,
        position: Position,
        task: &AddTaskRequest,
    ) -> Result<(), Status> {
        let base = queue.base();
        if self.route(base).is_none() || !self.is_misplaced(queue, task) {
            return self.reorder(queue, position, task).await;
        }
        let version = self.destination_of(task, base.kind);
        let target = self
            .queue(base, version.as_ref(), Part::Root, &base.name)
            .await?;
        self.append(&target, task.clone(), None).await?;
        queue.discard(position, task);
        Ok(())
    }

    async fn reorder(
        &self,
        queue: &Arc<Queue>,
        position: Position,
        task: &AddTaskRequest,
    ) -> Result<(), Status> {
        if queue.is_out_of_order(position) {
            self.append(queue, task.clone(), None).await?;
            queue.discard(position, task);
        }
        Ok(())
    }

    async fn has_rows(&self, key: &TaskQueueKey) -> Result<bool, Status> {
        let rows = self
            .store
            .task_queue_read(key, Position::default(), 1)
            .await;
        Ok(!rows.map_err(unreadable)?.is_empty())
    }
}

/// Runs moves concurrently, so that they share commits, and returns the first error when all have ended.
async fn join_in_order<Move>(moves: Vec<Move>) -> Result<(), Status>
where
    Move: Future<Output = Result<(), Status>>,
{
    // If the runtime made some of the appends yield, later tasks would overtake them.
    let results = tokio::task::unconstrained(join_all(moves));
    results.await.into_iter().collect()
}
