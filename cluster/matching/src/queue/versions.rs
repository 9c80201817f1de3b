//! The worker version that a queue serves, and the removal of tasks that moved to another version.

use std::{collections::BTreeMap, sync::Arc};

use cluster_deployments::{Route, Version};
use parking_lot::Mutex;
use proto_ids::TaskId;
use proto_messages::temporal::api::{
    deployment::v1::WorkerDeploymentOptions, enums::v1::WorkerVersioningMode,
};
use schema_store::task_queue::TaskQueueKey;

use super::{Class, Queue};
use crate::task::{Origin, Waiting};

/// Boxed, so that unversioned queues stay small.
#[derive(Debug, Default)]
pub(super) struct Versioning {
    /// The key of the unversioned queue, and the version.
    identity: Option<Box<(TaskQueueKey, Version)>>,
    scan: Mutex<Scan>,
}

#[derive(Debug, Default)]
struct Scan {
    /// The routing that the backlog was last checked against.
    route: Option<Arc<Route>>,
    is_running: bool,
}

/// What a change of the routing requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanScope {
    /// Versions were only added. Their own queues load the backlogs of the others.
    OwnBacklog,
    /// Unloaded queues of the same task queue may have misplaced tasks too.
    AllBacklogs,
}

impl Queue {
    /// Makes this the queue of a version of the task queue `base`.
    pub(crate) fn of_version(mut self, base: &TaskQueueKey, version: Option<&Version>) -> Self {
        self.versioning.identity = version.map(|version| Box::new((base.clone(), version.clone())));
        self
    }

    /// The key without the version. It decides the owner, and has the name that clients know.
    pub(crate) fn base(&self) -> &TaskQueueKey {
        self.versioning
            .identity
            .as_deref()
            .map_or(&self.key, |(base, _)| base)
    }

    pub(crate) fn version(&self) -> Option<&Version> {
        self.versioning
            .identity
            .as_deref()
            .map(|(_, version)| version)
    }

    pub(super) fn deployment_options(&self) -> Option<WorkerDeploymentOptions> {
        self.version().map(|version| WorkerDeploymentOptions {
            deployment_name: version.deployment_name.clone(),
            build_id: version.build_id.clone(),
            worker_versioning_mode: WorkerVersioningMode::Versioned.into(),
        })
    }

    /// Returns the scan that `route` makes due, if any. The caller then calls [`Self::end_scan`].
    pub(crate) fn begin_scan(&self, route: Arc<Route>) -> Option<ScanScope> {
        let mut scan = self.versioning.scan.lock();
        if scan.is_running {
            return None;
        }
        let scope = match scan.route.replace(route.clone()) {
            Some(old) if Arc::ptr_eq(&old, &route) || old == route => return None,
            Some(old) if old.has_same_targets(&route) => ScanScope::OwnBacklog,
            _ => ScanScope::AllBacklogs,
        };
        scan.is_running = true;
        Some(scope)
    }

    pub(crate) fn end_scan(&self) {
        self.versioning.scan.lock().is_running = false;
    }

    /// Makes another scan due, also if one is running.
    pub(crate) fn request_scan(&self) {
        self.versioning.scan.lock().route = None;
    }

    /// Whether a stored task still waits in this queue.
    pub(crate) fn holds(&self, id: TaskId, class: &Class) -> bool {
        let state = self.state.lock();
        !state.closed && (state.backlog.is_unread(id, class) || state.backlog.is_open(id))
    }

    /// Settles stored tasks that are now durable in other queues.
    pub(crate) fn remove_moved(&self, moved: &BTreeMap<TaskId, Class>) {
        let mut state = self.state.lock();
        let is_moved =
            |task: &Waiting| matches!(task.origin, Origin::Backlog(id) if moved.contains_key(&id));
        state.matcher.remove_tasks(is_moved);
        for (id, class) in moved {
            state.backlog.settle_moved(*id, class);
        }
    }

    /// The number of unread rows whose tasks were moved.
    pub(crate) fn moved_count(&self) -> i64 {
        self.state.lock().backlog.moved_count() as i64
    }
}
