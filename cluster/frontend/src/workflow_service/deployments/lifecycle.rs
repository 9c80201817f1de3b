//! Creates and deletes deployments and versions, and updates the metadata of versions.

#![expect(deprecated, reason = "older clients send the string fields")]

use cluster_deployments::{Editor, Error, Version, version};
use cluster_rpc::status;
use proto_messages::temporal::api::{
    enums::v1::WorkerDeploymentVersionStatus, workflowservice::v1::*,
};
use tonic::Status;

use super::{disabled, drainage, store, task_queues};
use crate::{
    edge::{Call, Serve},
    frontend::{Host, NewId},
    refusal, validate,
};

/// The version that is deleted to make room for a new one, if the deployment is full.
#[derive(Default)]
pub(super) struct Surplus(Option<Version>);

impl Surplus {
    /// Finds the oldest version that has neither traffic, pinned workflows nor pollers.
    pub(super) async fn find(host: &Host, call: &Call, new: &Version) -> Result<Self, Status> {
        let (all, name) = (store::read(host, call).await?, &new.deployment_name);
        let count = all.get(name).map_or(0, |found| found.versions().count());
        if count < store::limits(host, call).versions || all.version(new).is_ok() {
            return Ok(Self(None));
        }
        let all = drainage::refresh(host, call, name).await?;
        let mut unused: Vec<_> = all
            .get(name)
            .into_iter()
            .flat_map(|found| found.versions())
            .collect();
        unused.retain(|old| {
            !old.is_active() && old.status() != WorkerDeploymentVersionStatus::Draining
        });
        unused.sort_by_key(|old| old.state.create_time);
        // A concurrent poll may have made room and added the version.
        unused.retain(|_| all.version(new).is_err());
        for old in unused {
            if task_queues::has_pollers(host, call, old).await? {
                continue;
            }
            let old = old.version();
            let latest = drainage::refresh_for_deletion(host, call, &old).await?;
            let status = latest.version(&old).map(|found| found.status());
            if !matches!(status, Ok(WorkerDeploymentVersionStatus::Draining)) {
                return Ok(Self(Some(old)));
            }
        }
        Ok(Self(None))
    }

    pub(super) fn delete(&self, editor: &mut Editor) -> Result<(), Error> {
        self.0
            .iter()
            .try_for_each(|old| editor.delete_version(old, None, false))
    }
}

impl Serve for CreateWorkerDeploymentRequest {
    fn identify(&mut self, new_id: NewId<'_>) {
        if self.request_id.is_empty() {
            self.request_id = new_id();
        }
    }

    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let name = &self.deployment_name;
        validate::deployment_name(name, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        store::edit(host, call, |editor| {
            editor.create(name, &self.identity, &self.request_id)?;
            let conflict_token = editor.get(name)?.conflict_token().into();
            Ok(CreateWorkerDeploymentResponse { conflict_token })
        })
        .await
    }
}

impl Serve for CreateWorkerDeploymentVersionRequest {
    fn identify(&mut self, new_id: NewId<'_>) {
        if self.request_id.is_empty() {
            self.request_id = new_id();
        }
    }

    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let version = validate::requested_version(self.deployment_version.as_ref(), "", limits)?;
        validate::length("Identity", &self.identity, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        if self
            .compute_config
            .is_some_and(|config| !config.scaling_groups.is_empty())
        {
            return Err(disabled::compute_config());
        }
        let surplus = Surplus::find(host, call, &version).await?;
        store::edit(host, call, |editor| {
            surplus.delete(editor)?;
            editor.create_version(&version, &self.identity, &self.request_id)?;
            Ok(CreateWorkerDeploymentVersionResponse {})
        })
        .await
    }
}

impl Serve for UpdateWorkerDeploymentVersionMetadataRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        if self.upsert_entries.is_empty() && self.remove_entries.is_empty() {
            return Err(status::invalid_argument(
                "At least one of remove_entries or upsert_entries must be provided",
            ));
        }
        let version =
            validate::requested_version(self.deployment_version.as_ref(), &self.version, limits)?;
        validate::length("Identity", &self.identity, limits)?;
        store::edit(host, call, |editor| {
            editor.update_metadata(&version, &self)?;
            let metadata = Some(
                editor
                    .version(&version)?
                    .info()
                    .metadata
                    .unwrap_or_default(),
            );
            Ok(UpdateWorkerDeploymentVersionMetadataResponse { metadata })
        })
        .await
    }
}

impl Serve for DeleteWorkerDeploymentVersionRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        let version =
            validate::requested_version(self.deployment_version.as_ref(), &self.version, limits)?;
        let manager = host.manager_for(&call.headers);
        if (manager
            .changed_by_call()
            .await
            .map_err(refusal::of_change)?)
        .is_some()
        {
            return Ok(Default::default());
        }
        let all = match self.skip_drainage {
            true => store::read(host, call).await?,
            false => drainage::refresh_for_deletion(host, call, &version).await?,
        };
        let has_pollers = match all.version(&version) {
            Ok(found) => task_queues::has_pollers(host, call, found).await?,
            Err(_) => false,
        };
        store::edit(host, call, |editor| {
            editor.delete_version(&version, Some(&self.identity), self.skip_drainage)?;
            if has_pollers {
                let id = version::id(&version);
                return Err(Error::Precondition(format!(
                    "version '{id}' cannot be deleted since it has active pollers"
                )));
            }
            Ok(DeleteWorkerDeploymentVersionResponse {})
        })
        .await
    }
}

impl Serve for DeleteWorkerDeploymentRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<Self::Answer, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::deployment_name(&self.deployment_name, limits)?;
        store::edit(host, call, |editor| editor.delete(&self.deployment_name)).await?;
        Ok(DeleteWorkerDeploymentResponse {})
    }
}
