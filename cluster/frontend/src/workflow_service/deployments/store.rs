//! Reads and changes the stored deployments of a call's namespace.

use cluster_deployments::{Deployments, Editor, Error, Limits};
use cluster_rpc::status;
use namespaces::{HostView, Manager, Namespace, WriteRight};
use prost::Message;
use proto_ids::FormatLevel;
use proto_messages::temporal::api::enums::v1::{ResourceExhaustedCause, ResourceExhaustedScope};
use tonic::Status;

use crate::{edge::Call, frontend::Host, limits, refusal};

/// The size of a namespace's deployments. The message of a failover carries them all.
const BYTES_MAX: usize = 4 << 20;

/// The same below format level 5, where the namespace row and every message carry them.
const ROW_BYTES_MAX: usize = 1 << 20;

/// Fails while a cluster of the namespace runs a release without Worker Versioning.
pub(crate) fn check_available(host: &Host, call: &Call) -> Result<(), Status> {
    host.manager
        .check_versioning(&call.namespace)
        .map_err(refusal::of_change)
}

/// Reads from the store, because the registry may not have another frontend's change yet.
pub(super) async fn read(host: &Host, call: &Call) -> Result<Deployments, Status> {
    let stored = host.manager.get_by_id(&call.namespace.id).await;
    Ok(stored.map_err(refusal::of_change)?.deployments.clone())
}

/// Applies the change that a client has asked for, atomically and once. `change` runs again after a
/// concurrent write.
pub(super) async fn edit<T: Message + Default>(
    host: &Host,
    call: &Call,
    change: impl Fn(&mut Editor) -> Result<T, Error> + Sync,
) -> Result<T, Status> {
    edit_with(&host.manager_for(&call.headers), host, call, change).await
}

/// Like [`edit`], for a change that the server makes beside the client's call.
pub(super) async fn maintain(
    host: &Host,
    call: &Call,
    change: impl Fn(&mut Editor) -> Result<(), Error> + Sync,
) -> Result<(), Status> {
    edit_with(&host.manager, host, call, change).await
}

async fn edit_with<T: Message + Default>(
    manager: &Manager,
    host: &Host,
    call: &Call,
    change: impl Fn(&mut Editor) -> Result<T, Error> + Sync,
) -> Result<T, Status> {
    let edited = manager.edit_deployments(&call.namespace.id, |namespace, now| {
        check_writable(host, namespace)?;
        let mut editor = Editor::new(
            &namespace.deployments,
            namespace.failover_version,
            now,
            limits(host, call),
        );
        let value = change(&mut editor).map_err(to_status)?;
        Ok((editor.finish(), value))
    });
    edited.await.map_err(refusal::of_change)?
}

/// Only the active cluster writes. The target of a switchover could miss a write during the handover.
pub(super) fn check_writable(host: &Host, namespace: &Namespace) -> Result<(), Status> {
    let (name, here) = (namespace.name.as_str(), host.clusters.current_name());
    match namespace.write_right(&here, HostView::default()) {
        WriteRight::Granted => Ok(()),
        WriteRight::Standby => Err(status::namespace_not_active(
            name,
            here.as_str(),
            namespace.active_cluster.as_str(),
        )),
        _ => Err(status::namespace_unavailable(name)),
    }
}

pub(super) fn limits(host: &Host, call: &Call) -> Limits {
    let settings = host.limits(call.namespace.name.as_str());
    Limits {
        deployments: settings.get(&limits::DEPLOYMENTS),
        versions: settings.get(&limits::DEPLOYMENT_VERSIONS),
        task_queues: settings.get(&limits::VERSION_TASK_QUEUES),
        bytes: match host.clusters.all_reached(&call.namespace, FormatLevel::V5) {
            true => BYTES_MAX,
            false => ROW_BYTES_MAX,
        },
    }
}

pub(super) fn to_status(error: Error) -> Status {
    match error {
        Error::NotFound(text) => status::not_found(text),
        Error::AlreadyExists(text) => Status::already_exists(text),
        Error::Precondition(text) => status::failed_precondition(text),
        Error::Limit(text) => status::resource_exhausted(
            ResourceExhaustedCause::WorkerDeploymentLimits,
            ResourceExhaustedScope::Namespace,
            text,
        ),
    }
}
