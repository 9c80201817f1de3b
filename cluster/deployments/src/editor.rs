//! Changes deployments in the active cluster. After an error, the caller discards the editor.
//!
//! Checks that need I/O, such as whether a version has pollers, are left to the caller.

mod routing;
mod size;

use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::{
    meridian::record::v1::{
        DeploymentStamp, DeploymentState, DeploymentVersion, DeploymentVersionState,
    },
    temporal::api::{
        enums::v1::{TaskQueueType, WorkerDeploymentVersionStatus as Status},
        workflowservice::v1::UpdateWorkerDeploymentVersionMetadataRequest,
    },
};

pub use self::routing::Caller;
use crate::{
    deployments::{self, Deployments},
    error::Error,
    merge::{advance, prune},
    records::Records,
    version::{self, Version},
    view::{DeploymentView, VersionView, type_bit},
};

/// The limits of a namespace.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Deployments per namespace.
    pub deployments: usize,
    /// Versions per deployment.
    pub versions: usize,
    /// Task queue names per version.
    pub task_queues: usize,
    /// The encoded size of all deployments.
    pub bytes: usize,
}

/// A change in progress.
#[derive(Clone, Debug)]
pub struct Editor {
    before: Deployments,
    records: Records,
    now: DeploymentStamp,
    limits: Limits,
}

impl Editor {
    /// Begins a change under the namespace's failover version.
    pub fn new(
        before: &Deployments,
        version: FailoverVersion,
        now: Timestamp,
        limits: Limits,
    ) -> Self {
        Self {
            before: before.clone(),
            records: before.records().clone(),
            now: DeploymentStamp {
                failover_version: version.get(),
                time: now.nanos(),
            },
            limits,
        }
    }

    /// Returns the changed deployments.
    pub fn finish(mut self) -> Deployments {
        prune(&mut self.records);
        self.before.with_records(self.records)
    }

    /// Returns a deployment with the changes so far.
    pub fn get(&self, name: &str) -> Result<DeploymentView<'_>, Error> {
        deployments::find(&self.records, name)
    }

    /// Returns a version with the changes so far.
    pub fn version(&self, version: &Version) -> Result<VersionView<'_>, Error> {
        self.get(&version.deployment_name)?
            .version(&version.build_id)
    }

    /// Creates a deployment. Idempotent by request ID.
    pub fn create(&mut self, name: &str, identity: &str, request_id: &str) -> Result<(), Error> {
        match self.get(name) {
            Ok(found) if found.state.create_request_id == request_id => Ok(()),
            Ok(_) => Err(Error::AlreadyExists(format!(
                "Worker Deployment with name {name:?} already exists"
            ))),
            Err(_) => {
                self.ensure(name, identity)?;
                self.state_mut(name).create_request_id = request_id.to_owned();
                Ok(())
            }
        }
    }

    /// Creates a version of an existing deployment. Idempotent by request ID.
    pub fn create_version(
        &mut self,
        version: &Version,
        identity: &str,
        request_id: &str,
    ) -> Result<(), Error> {
        match self
            .get(&version.deployment_name)?
            .version(&version.build_id)
        {
            Ok(found) if found.state.create_request_id == request_id => Ok(()),
            Ok(_) => Err(Error::AlreadyExists(format!(
                "Worker Deployment Version {:?} already exists",
                version::legacy_id(Some(version))
            ))),
            Err(_) => {
                self.ensure_version(version)?;
                let state = self.version_state_mut(version);
                state.create_request_id = request_id.to_owned();
                state.last_modifier = identity.to_owned();
                Ok(())
            }
        }
    }

    /// Creates a deployment unless it exists.
    pub fn ensure(&mut self, name: &str, identity: &str) -> Result<(), Error> {
        if self.get(name).is_ok() {
            return Ok(());
        }
        let limit = self.limits.deployments;
        if limit <= deployments::existing(&self.records).count() {
            return Err(Error::Limit(format!(
                "reached maximum deployments in namespace ({limit})"
            )));
        }
        let create_time = self.now.time;
        let state = self.state_mut(name);
        *state = DeploymentState {
            stamp: state.stamp,
            create_time,
            last_modifier: identity.to_owned(),
            ..Default::default()
        };
        self.check_size(name)
    }

    /// Creates a version and its deployment unless they exist.
    pub fn ensure_version(&mut self, version: &Version) -> Result<(), Error> {
        if self.version(version).is_ok() {
            return Ok(());
        }
        let name = &version.deployment_name;
        let is_new = !self.records.contains_key(name);
        self.ensure(name, "")?;
        if is_new {
            // After a forced failover, a poller can create a deployment whose routing has not been
            // replicated yet. The lowest stamp lets that routing win.
            self.state_mut(name).stamp = Some(DeploymentStamp {
                failover_version: 0,
                time: 1,
            });
        }
        let limit = self.limits.versions;
        if limit <= self.get(name)?.versions().count() {
            return Err(Error::Limit(format!(
                "cannot add version {} since maximum number of versions ({limit}) have been registered in the deployment",
                version::legacy_id(Some(version))
            )));
        }
        let create_time = self.now.time;
        let record = self.version_mut(version);
        *record = DeploymentVersion {
            generation: record
                .generation
                .saturating_add(record.state.is_some().into()),
            // Unstamped, so that it loses against any change that another cluster has made.
            state: Some(DeploymentVersionState {
                create_time,
                ..Default::default()
            }),
            ..Default::default()
        };
        self.check_size(&version.deployment_name)
    }

    /// Records that a worker of the version polls a task queue.
    pub fn register(
        &mut self,
        version: &Version,
        task_queue: &str,
        kind: TaskQueueType,
    ) -> Result<(), Error> {
        self.ensure_version(version)?;
        let limit = self.limits.task_queues;
        let task_queues = &mut self.version_mut(version).task_queues;
        if limit <= task_queues.len() && !task_queues.contains_key(task_queue) {
            return Err(Error::Limit(format!(
                "cannot add task queue {task_queue} since maximum number of task queues ({limit}) have been registered in deployment"
            )));
        }
        *task_queues.entry(task_queue.to_owned()).or_default() |= type_bit(kind);
        self.check_size(&version.deployment_name)
    }

    /// Upserts and then removes entries of a version's metadata.
    pub fn update_metadata(
        &mut self,
        version: &Version,
        request: &UpdateWorkerDeploymentVersionMetadataRequest,
    ) -> Result<(), Error> {
        self.version(version)?;
        let state = self.version_state_mut(version);
        state.metadata_stamp = None;
        state.metadata.extend(request.upsert_entries.clone());
        for key in &request.remove_entries {
            state.metadata.remove(key);
        }
        state.last_modifier.clone_from(&request.identity);
        match request.upsert_entries.is_empty() {
            true => Ok(()),
            false => self.check_size(&version.deployment_name),
        }
    }

    /// Marks a version as draining or drained, unless its state has changed since it was `checked`.
    pub fn set_drainage(&mut self, checked: VersionView<'_>, status: Status) {
        let (version, now) = (checked.version(), self.now.time);
        if self
            .version(&version)
            .is_ok_and(|found| found.state == checked.state)
        {
            let state = self.version_state_mut(&version);
            state.drained = status == Status::Drained;
            state.drainage_changed_time = now;
        }
    }

    /// Deletes a version if it exists. `identity` is `None` if the server deletes it to make room.
    pub fn delete_version(
        &mut self,
        version: &Version,
        identity: Option<&str>,
        skip_drainage: bool,
    ) -> Result<(), Error> {
        let Ok(found) = self
            .get(&version.deployment_name)?
            .version(&version.build_id)
        else {
            return Ok(());
        };
        let refuse = |reason| {
            let id = version::id(version);
            Err(Error::Precondition(format!(
                "version '{id}' cannot be deleted since it is {reason}"
            )))
        };
        if found.is_active() {
            return refuse("current or ramping");
        }
        if let Some(identity) = identity {
            routing::check_manager(found.deployment, identity)?;
        }
        if found.status() == Status::Draining && !skip_drainage {
            return refuse("draining");
        }
        let siblings = found.deployment.versions_and_tombstones();
        let stamp = self.stamp_after(siblings.map(|sibling| sibling.state.stamp));
        let state = self.version_state_mut(version);
        advance(&mut state.stamp, stamp);
        *state = DeploymentVersionState {
            stamp: state.stamp,
            deleted: true,
            create_time: state.create_time,
            ..Default::default()
        };
        Ok(())
    }

    /// Deletes a deployment if it exists.
    pub fn delete(&mut self, name: &str) -> Result<(), Error> {
        let Ok(found) = self.get(name) else {
            return Ok(());
        };
        if found.versions().next().is_some() {
            return Err(Error::Precondition(
                "deployment has versions, can't be deleted".into(),
            ));
        }
        let all = self.records.iter().filter_map(DeploymentView::new);
        let stamp = self.stamp_after(all.map(|deployment| deployment.state.stamp));
        let state = self.state_mut(name);
        advance(&mut state.stamp, stamp);
        state.deleted = true;
        Ok(())
    }

    /// Returns the stamp for a new tombstone. If a clock that went back made it the oldest one, it
    /// would be dropped before any other cluster receives it.
    fn stamp_after(
        &self,
        others: impl Iterator<Item = Option<DeploymentStamp>>,
    ) -> DeploymentStamp {
        let latest = others.flatten().map(|stamp| stamp.time).max();
        DeploymentStamp {
            time: latest.unwrap_or_default().saturating_add(1),
            ..self.now
        }
    }

    /// Stamps a deployment's state for a change.
    fn state_mut(&mut self, name: &str) -> &mut DeploymentState {
        let record = self.records.entry(name.to_owned()).or_default();
        let state = record.edit().state.get_or_insert_default();
        advance(&mut state.stamp, self.now);
        state.deleted = false;
        state
    }

    fn version_mut(&mut self, version: &Version) -> &mut DeploymentVersion {
        let record = self
            .records
            .entry(version.deployment_name.clone())
            .or_default();
        let versions = &mut record.edit().versions;
        versions.entry(version.build_id.clone()).or_default().edit()
    }

    /// Stamps a version's state for a change. The metadata keeps its stamp.
    fn version_state_mut(&mut self, version: &Version) -> &mut DeploymentVersionState {
        let now = self.now;
        let state = self.version_mut(version).state.get_or_insert_default();
        (state.metadata_stamp).get_or_insert(state.stamp.unwrap_or_default());
        advance(&mut state.stamp, now);
        state.deleted = false;
        state
    }
}
