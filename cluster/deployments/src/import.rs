//! Imports deployments from the task queue data that a Temporal cluster replicates.
//!
//! Each task queue has a copy of the routing, which may be old. The data has no failover version,
//! so its times decide. Importing the same data again changes nothing.

use prost::Message;
use proto_messages::{
    meridian::record::v1::{DeploymentStamp, DeploymentState, DeploymentVersionState},
    temporal::{
        api::{
            deployment::v1::RoutingConfig,
            enums::v1::{TaskQueueType, WorkerDeploymentVersionStatus as Status},
        },
        server::api::{
            persistence::v1::{DeploymentData, WorkerDeploymentVersionData},
            taskqueue::v1::TaskQueueUserData,
        },
    },
    time,
};

use crate::{
    deployments::Deployments,
    merge::{advance, prune},
    records::Records,
    version::Version,
    view::type_bit,
};

impl Deployments {
    /// Returns these deployments, updated from Temporal's data of the named task queues.
    pub fn imported<'a>(
        &self,
        task_queues: impl IntoIterator<Item = (&'a String, &'a TaskQueueUserData)>,
    ) -> Result<Self, prost::DecodeError> {
        let mut records = self.records().clone();
        for (task_queue, data) in task_queues {
            for kind in [
                TaskQueueType::Workflow,
                TaskQueueType::Activity,
                TaskQueueType::Nexus,
            ] {
                if let Some(data) = data.per_type.get(&kind.into()) {
                    let data = DeploymentData::decode(data.deployment_data.clone())?;
                    import(&mut records, task_queue, kind, data);
                }
            }
        }
        prune(&mut records);
        Ok(self.with_records(records))
    }
}

fn import(records: &mut Records, task_queue: &str, kind: TaskQueueType, data: DeploymentData) {
    for (name, data) in data.deployments_data {
        let record = records.entry(name).or_default().edit();
        let times = data
            .versions
            .values()
            .map(|version| nanos(version.update_time));
        let state = record.state.get_or_insert_with(|| DeploymentState {
            stamp: Some(stamp_at(1)),
            create_time: times.min().unwrap_or_default(),
            ..Default::default()
        });
        import_routing(state, data.routing_config.unwrap_or_default());
        for (build_id, data) in data.versions {
            let version = record.versions.entry(build_id).or_default().edit();
            import_version(version.state.get_or_insert_default(), &data);
            *version
                .task_queues
                .entry(task_queue.to_owned())
                .or_default() |= type_bit(kind);
        }
    }
}

fn import_routing(state: &mut DeploymentState, routing: RoutingConfig) {
    let current_changed_time = nanos(routing.current_version_changed_time);
    let percentage_changed_time = nanos(routing.ramping_version_percentage_changed_time);
    let changed = current_changed_time.max(percentage_changed_time);
    let known = state
        .current_changed_time
        .max(state.percentage_changed_time);
    if (changed, routing.revision_number) <= (known, state.revision)
        || routing.ramping_version_percentage.is_nan()
    {
        return;
    }
    let build_id = |version: Option<Version>| version.unwrap_or_default().build_id;
    advance(&mut state.stamp, stamp_at(changed));
    state.current_build_id = build_id(routing.current_deployment_version);
    state.ramping_build_id = build_id(routing.ramping_deployment_version);
    state.ramp_percentage = routing.ramping_version_percentage;
    state.current_changed_time = current_changed_time;
    state.ramping_changed_time = nanos(routing.ramping_version_changed_time);
    state.percentage_changed_time = percentage_changed_time;
    state.revision = routing.revision_number;
}

fn import_version(state: &mut DeploymentVersionState, data: &WorkerDeploymentVersionData) {
    let updated = nanos(data.update_time);
    match state.stamp {
        Some(stamp) if updated <= stamp.time => return,
        Some(_) => {}
        None => state.create_time = updated,
    }
    advance(&mut state.stamp, stamp_at(updated));
    state.deleted = data.deleted;
    state.drained = data.status() == Status::Drained;
    if !matches!(
        data.status(),
        Status::Unspecified | Status::Created | Status::Inactive
    ) {
        state.drainage_changed_time = updated;
    }
}

fn stamp_at(time: i64) -> DeploymentStamp {
    DeploymentStamp {
        failover_version: 0,
        time,
    }
}

fn nanos(at: Option<prost_types::Timestamp>) -> i64 {
    at.map_or(0, |at| time::from_proto(&at).nanos())
}
