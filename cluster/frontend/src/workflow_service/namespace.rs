//! The namespace RPCs. They are always served here: any cluster may change a namespace, and the others
//! hear of it.

use std::{collections::HashMap, sync::Arc};

use cluster_rpc::{guard::AuthenticatedPeer, status};
use namespaces::{Archival, Manager, Namespace, SYNC_PHASE_KEY, SyncPhase, rules::Registration};
use proto_ids::ClusterName;
use proto_messages::{
    temporal::api::{
        enums::v1::{ArchivalState, ReplicationState},
        namespace::v1::namespace_info::{Capabilities, Limits as ApiLimits},
        replication::v1::ClusterReplicationConfig,
        workflowservice::v1::{
            DeprecateNamespaceRequest, DeprecateNamespaceResponse, DescribeNamespaceRequest,
            DescribeNamespaceResponse, ListNamespacesRequest, ListNamespacesResponse,
            RegisterNamespaceRequest, RegisterNamespaceResponse,
        },
    },
    time,
};
use proto_rpcs::capability;
use proto_services::Rpc;
use tonic::{Request, Status};

use crate::{
    archive,
    edge::{ChangeHere, ServeHere},
    frontend::Host,
    limits, refusal, validate,
};

/// Namespaces of a page, and the default.
const PAGE: i32 = 100;

impl ServeHere for RegisterNamespaceRequest {
    async fn serve(self, host: &Host) -> Result<RegisterNamespaceResponse, Status> {
        self.serve_for(host, Request::new(())).await
    }

    async fn serve_for(
        self,
        host: &Host,
        caller: Request<()>,
    ) -> Result<RegisterNamespaceResponse, Status> {
        check_name(host, &self.namespace)?;
        let archival = Archival {
            history_state: self.history_archival_state,
            history_uri: self.history_archival_uri,
            visibility_state: self.visibility_archival_state,
            visibility_uri: self.visibility_archival_uri,
        };
        let mut retention = self.workflow_execution_retention_period;
        time::cap_duration(retention.as_mut());
        let wanted = Registration {
            name: self.namespace.into(),
            description: self.description,
            owner_email: self.owner_email,
            data: without_server_keys(self.data),
            retention: time::duration_from_proto(retention.as_ref()),
            archival: archive::admit_new(host, archival).await?,
            is_global: self.is_global_namespace,
            active_cluster: self.active_cluster_name.into(),
            clusters: names(self.clusters),
        };
        let wanted = &wanted;
        let register = |manager: Manager| async move { manager.register(wanted.clone()).await };
        host.change_as(&caller, Self::ROW, wanted.name.as_str(), register)
            .await?;
        Ok(RegisterNamespaceResponse {})
    }
}

impl ServeHere for DescribeNamespaceRequest {
    /// Operators ask any cluster of a namespace where that is active.
    fn is_for_clusters(&self, _: &Host, _: &AuthenticatedPeer) -> bool {
        true
    }

    fn known_namespace(&self, host: &Host) -> Option<Arc<Namespace>> {
        if self.id.is_empty() {
            host.registry.by_name(&self.namespace.as_str().into())
        } else {
            host.registry.by_id(&self.id.as_str().into())
        }
    }

    async fn serve(self, host: &Host) -> Result<DescribeNamespaceResponse, Status> {
        let (name, id) = (self.namespace, self.id);
        validate::length("Id", &id, host.limits(&name))?;
        let namespace = match (name.is_empty(), id.is_empty()) {
            (false, false) => {
                return Err(status::invalid_argument(
                    "Only one of namespace name or Id should be set on request.",
                ));
            }
            (true, true) => return Err(status::invalid_argument("Namespace not set on request.")),
            (false, true) if self.weak_consistency => host.namespace_named(&name).await?,
            (false, true) => {
                check_name(host, &name)?;
                let found = host.manager.get(&name.into()).await;
                found.map_err(refusal::of_change)?
            }
            (true, false) if self.weak_consistency => {
                let found = host.registry.resolve_id(&id.as_str().into()).await;
                let found = found.map_err(refusal::of_store)?;
                found.ok_or_else(|| status::namespace_not_found(&id))?
            }
            (true, false) => {
                let found = host.manager.get_by_id(&id.into()).await;
                found.map_err(refusal::of_change)?
            }
        };
        Ok(described(host, &namespace))
    }
}

impl ServeHere for ListNamespacesRequest {
    async fn serve(self, host: &Host) -> Result<ListNamespacesResponse, Status> {
        self.serve_for(host, Request::new(())).await
    }

    async fn serve_for(
        self,
        host: &Host,
        caller: Request<()>,
    ) -> Result<ListNamespacesResponse, Status> {
        let size = if self.page_size <= 0 {
            PAGE
        } else {
            self.page_size
        };
        let size = usize::try_from(size).unwrap_or(1);
        let token = String::from_utf8(self.next_page_token.to_vec())
            .map_err(|_| status::invalid_argument("Invalid NextPageToken."))?;
        validate::storable("NextPageToken", &token)?;
        let after = (!token.is_empty()).then(|| token.into());
        let page = host
            .manager
            .list(after, size)
            .await
            .map_err(refusal::of_change)?;
        let next = match page.last() {
            Some(last) if page.len() == size => last.name.to_string(),
            _ => String::new(),
        };
        let deleted_too = self.namespace_filter.is_some_and(|f| f.include_deleted);
        let cluster = host.other_cluster(&caller);
        let shown = (page.iter())
            .filter(|n| (deleted_too || !n.is_deleted()) && host.check_peer(cluster, n).is_ok());
        Ok(ListNamespacesResponse {
            namespaces: shown.map(|n| described(host, n)).collect(),
            next_page_token: next.into(),
        })
    }
}

impl ChangeHere for DeprecateNamespaceRequest {
    async fn change(
        self,
        host: &Host,
        manager: &Manager,
    ) -> Result<DeprecateNamespaceResponse, Status> {
        check_name(host, &self.namespace)?;
        let name = self.namespace.into();
        manager.deprecate(&name).await.map_err(refusal::of_change)?;
        Ok(DeprecateNamespaceResponse {})
    }
}

/// The namespace as clients are told about it. Workers act on the capabilities.
pub(crate) fn described(host: &Host, namespace: &Namespace) -> DescribeNamespaceResponse {
    let limits = host.limits(namespace.name.as_str());
    let of = |key| i64::try_from(limits.get(key)).unwrap_or(i64::MAX);
    let mut info = namespace.info();
    // The stored phase may be from before a forced failover.
    let phase = namespace.synchronous().map(|sync| {
        if namespace.is_partial() {
            sync.phase.min(SyncPhase::Enforced)
        } else {
            sync.phase
        }
    });
    SyncPhase::describe(phase, &mut info.data);
    info.supports_schedules = limits.is_on(&limits::SCHEDULES);
    let has_standalone =
        const { capability("standalone_activities") } && limits.is_on(&limits::STANDALONE);
    info.capabilities = Some(Capabilities {
        eager_workflow_start: limits.is_on(&limits::EAGER_START),
        workflow_task_completion_pagination: limits.is_on(&limits::COMPLETION_PAGES),
        sync_update: const { capability("sync_update") },
        async_update: const { capability("async_update") },
        worker_heartbeats: const { capability("worker_heartbeats") }
            && limits.is_on(&limits::WORKER_HEARTBEATS),
        // ShutdownWorker ends a worker's polls, and tasks come with advice.
        worker_poll_complete_on_shutdown: true,
        poller_autoscaling: true,
        workflow_pause: const { capability("workflow_pause") }
            && limits.is_on(&limits::WORKFLOW_PAUSE),
        reported_problems_search_attribute: limits.get(&limits::PROBLEMS_TO_REPORT) > 0,
        standalone_activities: has_standalone,
        standalone_activity_start_delay: has_standalone,
        standalone_nexus_operation: const { capability("standalone_nexus_operation") }
            && limits.is_on(&limits::STANDALONE_NEXUS),
        standalone_activity_operator_commands: has_standalone
            && limits.is_on(&limits::STANDALONE_OPERATED),
        ..Default::default()
    });
    info.limits = Some(ApiLimits {
        blob_size_limit_error: of(&limits::BLOB_SIZE),
        memo_size_limit_error: of(&limits::MEMO_SIZE),
        workflow_task_completion_size_limit_error: of(&limits::COMPLETION_SIZE),
    });
    let mut config = namespace.config();
    for state in [
        &mut config.history_archival_state,
        &mut config.visibility_archival_state,
    ] {
        if *state == ArchivalState::Unspecified as i32 {
            *state = ArchivalState::Disabled as i32;
        }
    }
    let mut replication = namespace.replication_config();
    if replication.state() == ReplicationState::Unspecified {
        replication.set_state(ReplicationState::Normal);
    }
    DescribeNamespaceResponse {
        namespace_info: Some(info),
        config: Some(config),
        replication_config: Some(replication),
        failover_version: namespace.failover_version.get(),
        is_global_namespace: namespace.is_global,
        failover_history: namespace.failover_statuses(),
        ..Default::default()
    }
}

/// Drops the key that only the server writes, which tools send back too.
pub(super) fn without_server_keys(mut data: HashMap<String, String>) -> HashMap<String, String> {
    data.remove(SYNC_PHASE_KEY);
    data
}

pub(super) fn names(clusters: Vec<ClusterReplicationConfig>) -> Vec<ClusterName> {
    clusters
        .into_iter()
        .map(|c| c.cluster_name.into())
        .collect()
}

pub(super) fn check_name(host: &Host, name: &str) -> Result<(), Status> {
    if name.is_empty() {
        return Err(status::invalid_argument("Namespace not set on request."));
    }
    if name.len() > host.limits(name).get(&limits::ID_LENGTH) {
        return Err(status::invalid_argument("Namespace length exceeds limit."));
    }
    validate::storable("Namespace", name)
}
