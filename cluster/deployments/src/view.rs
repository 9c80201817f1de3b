//! Read access to deployments and versions, and their forms in the public API.
//!
//! A version's status is derived from the deployment's routing, so no merge can make them disagree.

#![expect(deprecated, reason = "older clients read the string fields")]

use std::cmp::Reverse;

use prost::Message;
use proto_ids::Timestamp;
use proto_messages::{
    meridian::record::v1::{DeploymentState, DeploymentVersion, DeploymentVersionState},
    temporal::api::{
        deployment::v1::{
            RoutingConfig, VersionDrainageInfo, VersionMetadata, WorkerDeploymentInfo,
            WorkerDeploymentVersionInfo, worker_deployment_info::WorkerDeploymentVersionSummary,
            worker_deployment_version_info::VersionTaskQueueInfo,
        },
        enums::v1::{
            RoutingConfigUpdateState, TaskQueueType, VersionDrainageStatus,
            WorkerDeploymentVersionStatus as Status,
        },
        workflowservice::v1::list_worker_deployments_response::WorkerDeploymentSummary,
    },
    time,
};

use crate::{
    error::Error,
    records::{DeploymentRecord, Shared},
    version::{self, Version},
};

/// A deployment.
#[derive(Clone, Copy, Debug)]
pub struct DeploymentView<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its routing and ownership.
    pub state: &'a DeploymentState,
    record: &'a DeploymentRecord,
}

/// A version of a deployment.
#[derive(Clone, Copy, Debug)]
pub struct VersionView<'a> {
    /// Its times, drainage and metadata.
    pub state: &'a DeploymentVersionState,
    pub(crate) deployment: DeploymentView<'a>,
    pub(crate) build_id: &'a str,
    record: &'a DeploymentVersion,
}

impl<'a> DeploymentView<'a> {
    pub(crate) fn new((name, record): (&'a String, &'a Shared<DeploymentRecord>)) -> Option<Self> {
        let state = record.state.as_ref()?;
        Some(Self {
            name,
            state,
            record,
        })
    }

    /// A version that another cluster added concurrently cancels the deletion.
    pub(crate) fn exists(self) -> bool {
        !self.state.deleted || self.versions().next().is_some()
    }

    pub(crate) fn versions_and_tombstones(self) -> impl Iterator<Item = VersionView<'a>> {
        let all = self.record.versions.iter();
        all.filter_map(move |entry| self.member(entry))
    }

    fn member(
        self,
        (build_id, record): (&'a String, &'a Shared<DeploymentVersion>),
    ) -> Option<VersionView<'a>> {
        Some(VersionView {
            state: record.state.as_ref()?,
            deployment: self,
            build_id,
            record,
        })
    }

    pub(crate) fn find_version(self, build_id: &str) -> Option<VersionView<'a>> {
        let found = self.member(self.record.versions.get_key_value(build_id)?);
        found.filter(|version| version.exists())
    }

    /// Returns its versions in the order of their build IDs.
    pub fn versions(self) -> impl Iterator<Item = VersionView<'a>> {
        self.versions_and_tombstones()
            .filter(|version| version.exists())
    }

    /// Returns one of its versions.
    pub fn version(self, build_id: &str) -> Result<VersionView<'a>, Error> {
        self.find_version(build_id).ok_or_else(|| {
            let name = self.name;
            Error::NotFound(format!(
                "build ID '{build_id}' not found in Worker Deployment '{name}'"
            ))
        })
    }

    /// Returns the current version.
    pub fn current(self) -> Option<Version> {
        self.named(&self.state.current_build_id)
    }

    /// Returns the ramping version, unless there is none or the ramp goes to unversioned workers.
    pub fn ramping(self) -> Option<Version> {
        self.named(&self.state.ramping_build_id)
    }

    fn named(self, build_id: &str) -> Option<Version> {
        (!build_id.is_empty()).then(|| version::new(self.name, build_id))
    }

    /// Returns a token that changes with the routing and the manager. It is valid in every cluster.
    pub fn conflict_token(self) -> Vec<u8> {
        self.state.stamp.unwrap_or_default().encode_to_vec()
    }

    /// Returns the current and the ramping version.
    pub fn routing_config(self) -> RoutingConfig {
        let state = self.state;
        RoutingConfig {
            current_deployment_version: self.current(),
            current_version: version::legacy_id(self.current().as_ref()),
            ramping_deployment_version: self.ramping(),
            ramping_version: legacy_ramping_id(self.ramping().as_ref(), state.ramp_percentage),
            ramping_version_percentage: state.ramp_percentage,
            current_version_changed_time: timestamp(state.current_changed_time),
            ramping_version_changed_time: timestamp(state.ramping_changed_time),
            ramping_version_percentage_changed_time: timestamp(state.percentage_changed_time),
            revision_number: state.revision,
        }
    }

    /// Returns its description, with the newest version first.
    pub fn info(self) -> WorkerDeploymentInfo {
        let mut versions: Vec<_> = self.versions().collect();
        versions.sort_by_key(|version| Reverse(version.state.create_time));
        WorkerDeploymentInfo {
            name: self.name.to_owned(),
            version_summaries: versions.into_iter().map(VersionView::summary).collect(),
            create_time: timestamp(self.state.create_time),
            routing_config: Some(self.routing_config()),
            last_modifier_identity: self.state.last_modifier.clone(),
            manager_identity: self.state.manager.clone(),
            routing_config_update_state: RoutingConfigUpdateState::Completed.into(),
        }
    }

    /// Returns its entry in a list.
    pub fn summary(self) -> WorkerDeploymentSummary {
        let summary = |build_id| self.version(build_id).ok().map(VersionView::summary);
        let latest = self
            .versions()
            .max_by_key(|version| version.state.create_time);
        WorkerDeploymentSummary {
            name: self.name.to_owned(),
            create_time: timestamp(self.state.create_time),
            routing_config: Some(self.routing_config()),
            latest_version_summary: latest.map(VersionView::summary),
            current_version_summary: summary(&self.state.current_build_id),
            ramping_version_summary: summary(&self.state.ramping_build_id),
        }
    }
}

impl<'a> VersionView<'a> {
    /// Returns its identity.
    pub fn version(self) -> Version {
        version::new(self.deployment.name, self.build_id)
    }

    /// If another cluster concurrently routed tasks to the version, that cancels its deletion.
    pub(crate) fn exists(self) -> bool {
        !self.state.deleted || self.is_active()
    }

    pub(crate) fn is_current(self) -> bool {
        self.build_id == self.deployment.state.current_build_id
    }

    pub(crate) fn is_ramping(self) -> bool {
        self.build_id == self.deployment.state.ramping_build_id
    }

    /// Whether it is the current or the ramping version.
    pub fn is_active(self) -> bool {
        self.is_current() || self.is_ramping()
    }

    /// Returns the task queues that its workers have polled.
    pub fn task_queues(self) -> impl Iterator<Item = (&'a str, TaskQueueType)> {
        task_queues(self.record)
    }

    pub(crate) fn polls(self, task_queue: &str, kind: TaskQueueType) -> bool {
        let bits = self.record.task_queues.get(task_queue);
        bits.is_some_and(|bits| bits & type_bit(kind) != 0)
    }

    /// Returns its stage in a rollout.
    pub fn status(self) -> Status {
        let state = self.state;
        if self.is_current() {
            Status::Current
        } else if self.is_ramping() {
            Status::Ramping
        } else if state.drained {
            Status::Drained
        } else if state.drainage_changed_time != 0 {
            Status::Draining
        } else if self.record.task_queues.is_empty() && !state.create_request_id.is_empty() {
            Status::Created
        } else {
            Status::Inactive
        }
    }

    /// Returns its description.
    pub fn info(self) -> WorkerDeploymentVersionInfo {
        let summary = self.summary();
        let task_queues = self.task_queues().map(|(name, kind)| VersionTaskQueueInfo {
            name: name.to_owned(),
            r#type: kind.into(),
        });
        let entries = self.state.metadata.clone().into_iter().collect();
        WorkerDeploymentVersionInfo {
            version: summary.version,
            status: summary.status,
            deployment_version: summary.deployment_version,
            create_time: summary.create_time,
            routing_changed_time: summary.routing_update_time,
            current_since_time: summary.current_since_time,
            ramping_since_time: summary.ramping_since_time,
            first_activation_time: summary.first_activation_time,
            last_current_time: summary.last_current_time,
            last_deactivation_time: summary.last_deactivation_time,
            ramp_percentage: match self.is_ramping() {
                true => self.deployment.state.ramp_percentage,
                false => 0.0,
            },
            task_queue_infos: task_queues.collect(),
            drainage_info: summary.drainage_info,
            metadata: (!self.state.metadata.is_empty()).then_some(VersionMetadata { entries }),
            last_modifier_identity: self.state.last_modifier.clone(),
            ..Default::default()
        }
    }

    fn summary(self) -> WorkerDeploymentVersionSummary {
        let (state, routing) = (self.state, self.deployment.state);
        let drainage = match self.status() {
            Status::Draining => Some(VersionDrainageStatus::Draining),
            Status::Drained => Some(VersionDrainageStatus::Drained),
            _ => None,
        };
        WorkerDeploymentVersionSummary {
            version: version::legacy_id(Some(&self.version())),
            status: self.status().into(),
            deployment_version: Some(self.version()),
            create_time: timestamp(state.create_time),
            drainage_status: drainage.unwrap_or_default().into(),
            drainage_info: drainage.map(|status| VersionDrainageInfo {
                status: status.into(),
                last_changed_time: timestamp(state.drainage_changed_time),
                last_checked_time: timestamp(state.drainage_changed_time),
            }),
            current_since_time: timestamp(routing.current_changed_time)
                .filter(|_| self.is_current()),
            ramping_since_time: timestamp(routing.ramping_changed_time)
                .filter(|_| self.is_ramping()),
            routing_update_time: timestamp(state.routing_changed_time),
            first_activation_time: timestamp(state.first_activation_time),
            last_current_time: timestamp(state.last_current_time),
            last_deactivation_time: timestamp(state.last_deactivation_time),
            ..Default::default()
        }
    }
}

pub(crate) fn task_queues(
    version: &DeploymentVersion,
) -> impl Iterator<Item = (&str, TaskQueueType)> {
    version.task_queues.iter().flat_map(|(name, bits)| {
        [
            TaskQueueType::Workflow,
            TaskQueueType::Activity,
            TaskQueueType::Nexus,
        ]
        .into_iter()
        .filter(move |kind| bits & type_bit(*kind) != 0)
        .map(move |kind| (name.as_str(), kind))
    })
}

/// The bit of a task type in `DeploymentVersion::task_queues`.
pub(crate) fn type_bit(kind: TaskQueueType) -> u32 {
    1 << kind as u32
}

pub(crate) fn timestamp(nanos: i64) -> Option<prost_types::Timestamp> {
    (nanos != 0).then(|| time::to_proto(Timestamp::from_nanos(nanos)))
}

/// Empty if there is no ramp.
pub(crate) fn legacy_ramping_id(ramping: Option<&Version>, percentage: f32) -> String {
    match ramping.is_some() || 0.0 < percentage {
        true => version::legacy_id(ramping),
        false => String::new(),
    }
}
