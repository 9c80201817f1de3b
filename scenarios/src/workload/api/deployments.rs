//! Worker Deployments that both sides of a partition change, and workflows that are pinned to them.

use proto_messages::temporal::api::{
    deployment::v1::{WorkerDeploymentOptions, WorkerDeploymentVersion},
    enums::v1::{VersioningBehavior, WorkerVersioningMode},
    workflowservice::v1 as api,
};
use tonic::Status;

use super::{Caller, PARKED, non_empty, queue};
use crate::{
    oracle::{Setting, SettingKind},
    world::NAMESPACE,
};

/// The first version of each shared deployment.
const FIRST: &str = "first";

/// Starts a workflow before its task queue has a version, so that its task is rerouted, and pins it.
pub(super) async fn pin_workflow(caller: &Caller) -> Result<(), Status> {
    let (name, id) = (
        &shared(caller.round),
        &caller.id(&format!("{PARKED}pinned")),
    );
    set_current(caller, name, FIRST).await?;
    caller.start_parked(id).await?;
    let deployment_options = Some(WorkerDeploymentOptions {
        deployment_name: name.clone(),
        build_id: FIRST.to_owned(),
        worker_versioning_mode: WorkerVersioningMode::Versioned.into(),
    });
    let request = api::PollWorkflowTaskQueueRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: Some(queue(id)),
        deployment_options: deployment_options.clone(),
        ..Default::default()
    };
    let rpc = rpc!(api.poll_workflow_task_queue);
    let task = caller.call(id, rpc, request).await?;
    let request = api::RespondWorkflowTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: non_empty(task.task_token)?,
        versioning_behavior: VersioningBehavior::Pinned.into(),
        deployment_options,
        ..Default::default()
    };
    let rpc = rpc!(api.respond_workflow_task_completed);
    caller.call(id, rpc, request).await?;
    Ok(())
}

/// Ramps this client's version of an earlier round's deployment, and makes it current.
pub(super) async fn roll_out_shared(caller: &Caller) -> Result<(), Status> {
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    let (name, build_id) = (&shared(round), caller.id("build"));
    let request = api::SetWorkerDeploymentRampingVersionRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_name: name.clone(),
        build_id: build_id.clone(),
        percentage: 50.0,
        allow_no_pollers: true,
        ignore_missing_task_queues: true,
        ..Default::default()
    };
    let rpc = rpc!(api.set_worker_deployment_ramping_version);
    caller.call(name, rpc, request).await?;
    set_current(caller, name, &build_id).await
}

/// Creates a deployment with a version in every fourth round, changes both, and deletes them.
pub(super) async fn create_and_delete(caller: &Caller) -> Result<(), Status> {
    if !caller.round.is_multiple_of(4) {
        return Ok(());
    }
    let name = &caller.id("temporary");
    let version = Some(WorkerDeploymentVersion {
        deployment_name: name.clone(),
        build_id: FIRST.to_owned(),
    });
    let request = api::CreateWorkerDeploymentRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_name: name.clone(),
        ..Default::default()
    };
    let rpc = rpc!(api.create_worker_deployment);
    caller.call(name, rpc, request).await?;
    let request = api::CreateWorkerDeploymentVersionRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_version: version.clone(),
        ..Default::default()
    };
    let rpc = rpc!(api.create_worker_deployment_version);
    caller.call(name, rpc, request).await?;
    let request = api::SetWorkerDeploymentManagerRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_name: name.clone(),
        identity: caller.id("operator"),
        ..Default::default()
    };
    let rpc = rpc!(api.set_worker_deployment_manager);
    caller.call(name, rpc, request).await?;
    let request = api::UpdateWorkerDeploymentVersionMetadataRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_version: version.clone(),
        upsert_entries: [(name.clone(), Default::default())].into(),
        ..Default::default()
    };
    let rpc = rpc!(api.update_worker_deployment_version_metadata);
    caller.call(name, rpc, request).await?;
    let request = api::DeleteWorkerDeploymentVersionRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_version: version,
        ..Default::default()
    };
    let rpc = rpc!(api.delete_worker_deployment_version);
    caller.call(name, rpc, request).await?;
    let request = api::DeleteWorkerDeploymentRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_name: name.clone(),
        ..Default::default()
    };
    let rpc = rpc!(api.delete_worker_deployment);
    caller.call(name, rpc, request).await?;
    Ok(())
}

async fn set_current(caller: &Caller, name: &str, build_id: &str) -> Result<(), Status> {
    let request = api::SetWorkerDeploymentCurrentVersionRequest {
        namespace: NAMESPACE.to_owned(),
        deployment_name: name.to_owned(),
        build_id: build_id.to_owned(),
        identity: caller.id("operator"),
        allow_no_pollers: true,
        ignore_missing_task_queues: true,
        ..Default::default()
    };
    let rpc = rpc!(api.set_worker_deployment_current_version);
    let setting = Setting::new(SettingKind::CurrentVersion, name, build_id);
    caller.set(setting, rpc, request).await.map(drop)
}

fn shared(round: u64) -> String {
    format!("shared-{round}")
}
