//! An immutable snapshot of a namespace's deployments, indexed by task queue.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use proto_messages::{
    meridian::record::v1::{Deployment, VersionDirective},
    temporal::api::enums::v1::TaskQueueType,
};

use crate::{
    error::Error,
    records::{DeploymentRecord, Records, Summary},
    route::Route,
    version::Version,
    view::{self, DeploymentView, VersionView},
};

/// The Worker Deployments of a namespace. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deployments(Arc<Indexed>);

#[derive(Debug, Default)]
struct Indexed {
    records: Records,
    routes: Arc<Routes>,
}

type Routes = BTreeMap<TaskQueueType, BTreeMap<Arc<str>, Arc<Route>>>;

/// The routes are derived from the records.
impl PartialEq for Indexed {
    fn eq(&self, other: &Self) -> bool {
        self.records == other.records
    }
}

impl From<BTreeMap<String, Deployment>> for Deployments {
    fn from(wire: BTreeMap<String, Deployment>) -> Self {
        let record = |(name, wire)| (name, DeploymentRecord::from(wire).into());
        Self::default().with_records(wire.into_iter().map(record).collect())
    }
}

impl Deployments {
    /// Returns the deployments and their tombstones.
    pub fn records(&self) -> &Records {
        &self.0.records
    }

    /// Returns the replicated form.
    pub fn to_wire(&self) -> BTreeMap<String, Deployment> {
        let all = self.records().iter();
        all.map(|(name, record)| (name.clone(), record.to_wire()))
            .collect()
    }

    /// Returns a digest that is equal in clusters that have the same deployments.
    pub fn digest(&self) -> u64 {
        Summary::of_all(self.records()).digest
    }

    /// Returns the snapshot of `records`. It shares every unchanged route with this one.
    pub fn with_records(&self, records: Records) -> Self {
        let mut routes = self.0.routes.clone();
        for ((task_queue, kind), mut names) in affected_task_queues(self.records(), &records) {
            let old = self.route(task_queue, kind);
            if let Some(old) = old {
                let members = old.versions.iter().chain(&old.deleted_versions);
                names.extend(members.map(|version| version.deployment_name.as_str()));
            }
            let new = build_route(&records, names, task_queue, kind);
            if old.map(|old| &**old) == new.as_ref() {
                continue;
            }
            let of_kind = Arc::make_mut(&mut routes).entry(kind).or_default();
            match new {
                Some(new) => of_kind.insert(task_queue.into(), Arc::new(new)),
                None => of_kind.remove(task_queue),
            };
        }
        Self(Arc::new(Indexed { records, routes }))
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
    pub fn route(&self, task_queue: &str, kind: TaskQueueType) -> Option<&Arc<Route>> {
        self.0.routes.get(&kind)?.get(task_queue)
    }

    /// Whether a worker of the version has polled the task queue.
    pub fn serves(&self, version: &Version, task_queue: &str, kind: TaskQueueType) -> bool {
        let deployment = self.records().get_key_value(&version.deployment_name);
        let deployment = deployment.and_then(DeploymentView::new);
        let found = deployment.and_then(|found| found.find_version(&version.build_id));
        found.is_some_and(|found| found.polls(task_queue, kind))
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

/// Returns the task queues whose routes may differ, each with the deployments that changed it.
fn affected_task_queues<'a>(
    before: &'a Records,
    after: &'a Records,
) -> BTreeMap<(&'a str, TaskQueueType), BTreeSet<&'a str>> {
    let mut affected = BTreeMap::<_, BTreeSet<_>>::new();
    for (one, other) in [(before, after), (after, before)] {
        for (name, record) in one {
            let other = other.get(name);
            if other == Some(record) {
                continue;
            }
            // A change of the deployment's state concerns all its versions.
            let other = other.filter(|other| other.state == record.state);
            for (build_id, version) in &record.versions {
                if other.and_then(|other| other.versions.get(build_id)) != Some(version) {
                    for task_queue in view::task_queues(version) {
                        affected
                            .entry(task_queue)
                            .or_default()
                            .insert(name.as_str());
                    }
                }
            }
        }
    }
    affected
}

/// Returns `None` if no version of the named deployments has polled the task queue.
fn build_route(
    records: &Records,
    names: BTreeSet<&str>,
    task_queue: &str,
    kind: TaskQueueType,
) -> Option<Route> {
    let view = |name: &str| DeploymentView::new(records.get_key_value(name)?);
    let deployments = names.into_iter().filter_map(view);
    let versions = deployments.flat_map(DeploymentView::versions_and_tombstones);
    let mut route = None::<Route>;
    for member in versions.filter(|version| version.polls(task_queue, kind)) {
        route.get_or_insert_default().add(member);
    }
    route
}
