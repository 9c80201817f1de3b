//! `UpdateNamespace`, which also changes the active cluster.

use std::sync::Arc;

use cluster_rpc::{guard::AuthenticatedPeer, origin, status};
use namespaces::{
    Manager, Namespace,
    rules::{Activation, Expected, HANDOVER_MAX, Transition, Update},
};
use proto_ids::NamespaceName;
use proto_messages::temporal::api::{
    enums::v1::{NamespaceState, ReplicationState},
    replication::v1::NamespaceReplicationConfig,
    workflowservice::v1::{UpdateNamespaceRequest, UpdateNamespaceResponse},
};
use proto_services::Rpc;
use tonic::{Request, Status};

use super::namespace::{check_name, described, names, without_server_keys};
use crate::{archive, edge::ServeHere, frontend::Host, limits, refusal, validate};

impl ServeHere for UpdateNamespaceRequest {
    /// The cluster where a namespace is active may say that it is active here from now on, and nothing else: a switchover ends
    /// so.
    fn is_for_clusters(&self, host: &Host, peer: &AuthenticatedPeer) -> bool {
        let known = host.registry.by_name(&self.namespace.as_str().into());
        let is_active = known.is_some_and(|n| peer.speaks_for(n.active_cluster.as_str()));
        let announcement = UpdateNamespaceRequest {
            namespace: self.namespace.clone(),
            replication_config: Some(NamespaceReplicationConfig {
                active_cluster_name: host.clusters.current_name().to_string(),
                ..Default::default()
            }),
            ..Default::default()
        };
        is_active && *self == announcement
    }

    async fn serve_for(
        self,
        host: &Host,
        caller: Request<()>,
    ) -> Result<UpdateNamespaceResponse, Status> {
        check_name(host, &self.namespace)?;
        Box::pin(update(self, host, caller)).await
    }

    async fn serve(self, host: &Host) -> Result<UpdateNamespaceResponse, Status> {
        self.serve_for(host, Request::new(())).await
    }
}

/// Serves the update. If it is a failover, checks its target and records it.
async fn update(
    request: UpdateNamespaceRequest,
    host: &Host,
    caller: Request<()>,
) -> Result<UpdateNamespaceResponse, Status> {
    let config = request.replication_config.as_ref();
    let target = config
        .map(|c| c.active_cluster_name.clone())
        .unwrap_or_default();
    if target.is_empty() {
        return apply_update(request, host, &caller, Expected::Any).await;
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
    let mut checked = Expected::Any;
    if is_guarded(host, &before, &target) {
        if before.active_cluster.as_str() != target {
            let hooks = &host.failover_hooks;
            hooks.check_target(&actor, before.clone(), &target).await?;
        }
        // A cluster may take over or continue alone from here on, which changes the row.
        checked = Expected::Version(before.notification_version);
    }
    let update = Box::pin(apply_update(request, host, &caller, checked));
    host.failover_hooks
        .fail_over(&actor, &before, &target, update)
        .await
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
        let update = Update::of(
            Transition::Activate(target.into(), Activation::Announced),
            Expected::Version(stored.notification_version),
        );
        update_as(host, caller, &stored.name, &update).await?;
    }
    Ok(UpdateNamespaceResponse::default())
}

/// Applies the request. It fails unless the stored row is the expected one.
async fn apply_update(
    mut request: UpdateNamespaceRequest,
    host: &Host,
    caller: &Request<()>,
    expected: Expected,
) -> Result<UpdateNamespaceResponse, Status> {
    if let Some(config) = &mut request.config {
        archive::admit_update(host, &request.namespace, config).await?;
        for (field, name) in &config.custom_search_attribute_aliases {
            validate::storable("CustomSearchAttributeAliases", field)?;
            validate::storable("CustomSearchAttributeAliases", name)?;
        }
    }
    let info = request.update_info.unwrap_or_default();
    let replication = request.replication_config.unwrap_or_default();
    let wanted = Update {
        state: NamespaceState::try_from(info.state)
            .map_err(|_| status::invalid_argument("Invalid namespace state update."))?,
        description: info.description,
        owner_email: info.owner_email,
        data: without_server_keys(info.data),
        config: request.config,
        delete_bad_binary: request.delete_bad_binary,
        transition: transition(&replication)?,
        clusters: names(replication.clusters),
        promote: request.promote_namespace,
        expected,
        has_witness_consent: false,
    };
    let namespace = update_as(host, caller, &request.namespace.into(), &wanted).await?;
    let told = described(host, &namespace);
    Ok(UpdateNamespaceResponse {
        namespace_info: told.namespace_info,
        config: told.config,
        replication_config: told.replication_config,
        failover_version: told.failover_version,
        is_global_namespace: told.is_global_namespace,
    })
}

/// Updates the namespace with the caller's authority.
async fn update_as(
    host: &Host,
    caller: &Request<()>,
    name: &NamespaceName,
    wanted: &Update,
) -> Result<Arc<Namespace>, Status> {
    let update = |manager: Manager| async move { manager.update(name, wanted.clone()).await };
    host.change_as(caller, UpdateNamespaceRequest::ROW, name.as_str(), update)
        .await
}

/// A request that names an active cluster is a failover, whatever replication state it names.
fn transition(config: &NamespaceReplicationConfig) -> Result<Transition, Status> {
    let state = ReplicationState::try_from(config.state)
        .map_err(|_| status::invalid_argument("Invalid replication state."))?;
    if !config.active_cluster_name.is_empty() {
        return Ok(Transition::activate(config.active_cluster_name.as_str()));
    }
    Ok(match state {
        ReplicationState::Unspecified => Transition::None,
        ReplicationState::Normal => Transition::EndHandover,
        ReplicationState::Handover => Transition::BeginHandover(HANDOVER_MAX),
    })
}
