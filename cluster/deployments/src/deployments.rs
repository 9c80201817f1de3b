//! An immutable snapshot of a namespace's deployments, indexed by task queue.

use std::{collections::BTreeMap, sync::Arc};

use proto_messages::{
    meridian::record::v1::{Deployment, VersionDirective},
    temporal::api::enums::v1::TaskQueueType,
};

use crate::{
    error::Error,
    route::Route,
    version::Version,
    view::{DeploymentView, VersionView},
};

/// The stored form: deployments and their tombstones, by name.
pub(crate) type Records = BTreeMap<String, Deployment>;

/// The Worker Deployments of a namespace. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deployments(Arc<Indexed>);

#[derive(Debug, Default, PartialEq)]
struct Indexed {
    records: Records,
    routes: BTreeMap<TaskQueueType, BTreeMap<String, Route>>,
}

impl From<Records> for Deployments {
    fn from(records: Records) -> Self {
        let mut routes = BTreeMap::<_, BTreeMap<_, Route>>::new();
        let deployments = records.iter().filter_map(DeploymentView::new);
        for member in deployments.flat_map(DeploymentView::versions_and_tombstones) {
            for (name, kind) in member.task_queues() {
                let of_kind = routes.entry(kind).or_default();
                of_kind.entry(name.to_owned()).or_default().add(member);
            }
        }
        Self(Arc::new(Indexed { records, routes }))
    }
}

impl Deployments {
    /// Returns the stored form.
    pub fn records(&self) -> &BTreeMap<String, Deployment> {
        &self.0.records
    }

    /// Returns the deployments in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = DeploymentView<'_>> {
        existing(self.records())
    }

    /// Returns a deployment.
    pub fn get(&self, name: &str) -> Result<DeploymentView<'_>, Error> {
        find(self.records(), name)
    }

    /// Returns a version.
    pub fn version(&self, version: &Version) -> Result<VersionView<'_>, Error> {
        self.get(&version.deployment_name)?
            .version(&version.build_id)
    }

    /// Returns the routing of a task queue, or `None` if no versioned worker has polled it.
    pub fn route(&self, task_queue: &str, kind: TaskQueueType) -> Option<&Route> {
        self.0.routes.get(&kind)?.get(task_queue)
    }

    /// Whether a worker of the version has polled the task queue.
    pub fn serves(&self, version: &Version, task_queue: &str, kind: TaskQueueType) -> bool {
        let route = self.route(task_queue, kind);
        route.is_some_and(|route| route.versions.contains(version))
    }

    /// Returns the version whose workers get a task, or `None` for unversioned workers.
    ///
    /// An activity of a pinned workflow is pinned too, unless its task queue is not in the version.
    pub fn destination<'a>(
        &'a self,
        task_queue: &str,
        kind: TaskQueueType,
        workflow_id: &str,
        directive: Option<&'a VersionDirective>,
    ) -> Option<&'a Version> {
        directive
            .and_then(|directive| directive.pinned.as_ref())
            .filter(|pinned| {
                kind == TaskQueueType::Workflow || self.serves(pinned, task_queue, kind)
            })
            .or_else(|| self.route(task_queue, kind)?.target(workflow_id, directive))
    }
}

pub(crate) fn existing(records: &Records) -> impl Iterator<Item = DeploymentView<'_>> {
    let all = records.iter().filter_map(DeploymentView::new);
    all.filter(|deployment| deployment.exists())
}

pub(crate) fn find<'a>(records: &'a Records, name: &str) -> Result<DeploymentView<'a>, Error> {
    let found = records.get_key_value(name).and_then(DeploymentView::new);
    found
        .filter(|deployment| deployment.exists())
        .ok_or_else(|| Error::no_deployment(name))
}
