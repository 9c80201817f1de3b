//! The worker version that a queue serves, and when its backlog is scanned for tasks to move.

use std::sync::Arc;

use cluster_deployments::{Route, Version};
use parking_lot::Mutex;
use proto_messages::temporal::api::{
    deployment::v1::WorkerDeploymentOptions, enums::v1::WorkerVersioningMode,
};
use schema_store::task_queue::TaskQueueKey;

use super::Queue;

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

/// What a scan covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanScope {
    /// The order changed, or versions were only added. Their own queues load the other backlogs.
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

    /// Returns the scan that `route` or the order makes due, if any. The caller then calls [`Self::end_scan`].
    pub(crate) fn begin_scan(&self, route: Option<Arc<Route>>) -> Option<ScanScope> {
        let mut scan = self.versioning.scan.lock();
        if scan.is_running {
            return None;
        }
        let mut state = self.state.lock();
        // Tasks would get their turns before older ones that are still on their way.
        let needs_reorder =
            !state.is_inheriting() && std::mem::take(&mut state.backlog.needs_reorder);
        drop(state);
        let rerouted = route.and_then(|route| match scan.route.replace(route.clone()) {
            Some(old) if Arc::ptr_eq(&old, &route) || old == route => None,
            Some(old) if old.has_same_targets(&route) => Some(ScanScope::OwnBacklog),
            _ => Some(ScanScope::AllBacklogs),
        });
        let scope = rerouted.or(needs_reorder.then_some(ScanScope::OwnBacklog))?;
        scan.is_running = true;
        Some(scope)
    }

    pub(super) fn is_scanning(&self) -> bool {
        self.versioning.scan.lock().is_running
    }

    pub(crate) fn end_scan(&self) {
        self.versioning.scan.lock().is_running = false;
    }

    /// Makes another scan due, also if one is running.
    pub(crate) fn request_scan(&self) {
        self.versioning.scan.lock().route = None;
    }

    /// Makes a scan due again after it failed.
    pub(crate) fn retry_scan(&self) {
        self.request_scan();
        self.state.lock().backlog.needs_reorder = true;
    }

    pub(crate) fn has_stored_tasks(&self) -> bool {
        !self.state.lock().backlog.is_empty()
    }
}
