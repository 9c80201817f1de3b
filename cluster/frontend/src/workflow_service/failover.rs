//! `UpdateNamespace` calls that change the active cluster.

use cluster_rpc::{origin, status};
use namespaces::{
    Namespace,
    rules::{ReplicationChange, Update},
};
use proto_messages::temporal::api::workflowservice::v1::{
    UpdateNamespaceRequest, UpdateNamespaceResponse,
};
use tonic::{Request, Status};

use super::namespace::{apply_update, update_as};
use crate::{frontend::Host, limits, refusal};

/// Serves the update. If it is a failover, checks its target and records it.
pub(super) async fn update(
    request: UpdateNamespaceRequest,
    host: &Host,
    caller: Request<()>,
) -> Result<UpdateNamespaceResponse, Status> {
    let config = request.replication_config.as_ref();
    let target = config
        .map(|c| c.active_cluster_name.clone())
        .unwrap_or_default();
    if target.is_empty() {
        return apply_update(request, host, &caller, None).await;
    }
    let before = host.manager.get(&request.namespace.as_str().into()).await;
    let before = before.map_err(refusal::of_change)?;
    if let Some(version) = caller.metadata().get(origin::ANNOUNCED_VERSION_HEADER) {
        let version = version.to_str().ok().and_then(|text| text.parse().ok());
        let version = version.ok_or_else(|| {
            status::invalid_argument("The announced failover version is not a number.")
        })?;
        return accept_announcement(host, &caller, &before, target, version).await;
    }
    let actor = origin::actor(caller.metadata(), caller.extensions());
    let mut checked_version = None;
    if is_guarded(host, &before, &target) {
        if before.active_cluster.as_str() != target {
            let hooks = &host.failover_hooks;
            hooks.check_target(&actor, before.clone(), &target).await?;
        }
        // A cluster may take over or continue alone from here on, which changes the row.
        checked_version = Some(before.notification_version);
    }
    let response = apply_update(request, host, &caller, checked_version).await?;
    if before.is_global && before.failover_version.get() != response.failover_version {
        host.failover_hooks
            .failed_over(&actor, &before, &target, response.failover_version)
            .await;
    }
    Ok(response)
}

/// Whether the target must be up and have every write. A cluster may always take a namespace for itself,
/// because that is how Temporal's tools recover from a disaster.
fn is_guarded(host: &Host, namespace: &Namespace, target: &str) -> bool {
    let limits = host.limits(namespace.name.as_str());
    let is_other_replica =
        host.clusters.current_name().as_str() != target && namespace.lives_in(&target.into());
    namespace.is_global
        && is_other_replica
        && (namespace.synchronous().is_some() || limits.is_on(&limits::FAILOVER_CHECKS_TARGET))
}

/// Applies the end of another cluster's switchover, unless this cluster is already at or past it.
/// A late announcement would otherwise undo a later failover.
async fn accept_announcement(
    host: &Host,
    caller: &Request<()>,
    stored: &Namespace,
    target: String,
    version: i64,
) -> Result<UpdateNamespaceResponse, Status> {
    if stored.failover_version.get() < version {
        let update = Update {
            replication: ReplicationChange {
                active_cluster: target.into(),
                expected_version: Some(stored.notification_version),
                is_announced: true,
                ..Default::default()
            },
            ..Default::default()
        };
        update_as(host, caller, &stored.name, &update).await?;
    }
    Ok(UpdateNamespaceResponse::default())
}
