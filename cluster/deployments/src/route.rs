//! The routing of one task queue and task type, derived from the deployments that poll it.

use proto_messages::{
    meridian::record::v1::VersionDirective, temporal::api::taskqueue::v1::TaskQueueVersioningInfo,
};

use crate::{
    version::{self, Version},
    view::{VersionView, legacy_ramping_id, timestamp},
};

/// Where the tasks of a task queue go. A version of `None` means unversioned workers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Route {
    /// The versions that have polled the task queue.
    pub versions: Vec<Version>,
    /// Deleted versions, whose backlogs may still hold tasks.
    pub deleted_versions: Vec<Version>,
    /// The current version.
    pub current: Option<Version>,
    /// The highest revision of the deployments' routing.
    pub revision: i64,
    current_since: i64,
    ramping: Option<Version>,
    percentage: f32,
    ramp_since: i64,
}

impl Route {
    /// Adds a version that has polled the task queue. Among deployments, the latest change wins.
    pub(crate) fn add(&mut self, member: VersionView<'_>) {
        if !member.exists() {
            return self.deleted_versions.push(member.version());
        }
        self.versions.push(member.version());
        let state = member.deployment.state;
        self.revision = self.revision.max(state.revision);
        if member.is_current() && self.current_since <= state.current_changed_time {
            self.current = Some(member.version());
            self.current_since = state.current_changed_time;
        }
        let ramps_to_unversioned =
            member.is_current() && state.ramping_build_id.is_empty() && 0.0 < state.ramp_percentage;
        if (member.is_ramping() || ramps_to_unversioned)
            && self.ramp_since <= state.percentage_changed_time
        {
            self.ramping = member.deployment.ramping();
            self.percentage = state.ramp_percentage;
            self.ramp_since = state.percentage_changed_time;
        }
    }

    /// Whether the two routes differ at most in the versions that have no traffic.
    pub fn has_same_targets(&self, other: &Self) -> bool {
        self.current == other.current
            && self.ramping == other.ramping
            && self.percentage == other.percentage
            && self.deleted_versions == other.deleted_versions
    }

    /// Returns the version for a workflow that is not pinned.
    pub(crate) fn target(
        &self,
        workflow_id: &str,
        directive: Option<&VersionDirective>,
    ) -> Option<&Version> {
        // Temporal's hash, so that a migration keeps each workflow on its side of the ramp.
        let hash = farmhash::fingerprint32(workflow_id.as_bytes());
        let percentile = 100.0 * f64::from(hash) / (f64::from(u32::MAX) + 1.0);
        let prefers_ramp = self.ramping.is_some() && directive.is_some_and(|d| d.use_ramping);
        match prefers_ramp || percentile < f64::from(self.percentage) {
            true => self.ramping.as_ref(),
            false => self.current.as_ref(),
        }
    }

    /// Returns the routing as `DescribeTaskQueue` reports it.
    #[expect(deprecated, reason = "older clients read the string fields")]
    pub fn info(&self) -> TaskQueueVersioningInfo {
        TaskQueueVersioningInfo {
            current_deployment_version: self.current.clone(),
            current_version: version::legacy_id(self.current.as_ref()),
            ramping_deployment_version: self.ramping.clone(),
            ramping_version: legacy_ramping_id(self.ramping.as_ref(), self.percentage),
            ramping_version_percentage: self.percentage,
            update_time: timestamp(self.current_since.max(self.ramp_since)),
        }
    }
}
