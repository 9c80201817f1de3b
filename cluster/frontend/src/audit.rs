//! The audit log as the frontend writes and serves it. The table of RPCs says which calls it tells of; here is what it says of
//! their targets.

use std::{any::Any, sync::Arc};

use cluster_audit::{Action, Actor, Begun, Mark};
use cluster_rpc::guard::check_speaks_for;
use namespaces::{ChangeNote, Namespace};
use proto_messages::{
    meridian::audit::v1::{
        GetAuditReplicationEntriesRequest, GetAuditReplicationEntriesResponse,
        ListAuditEntriesRequest, ListAuditEntriesResponse,
    },
    temporal::{
        api::{
            common::v1::WorkflowExecution,
            operatorservice::v1 as operator,
            workflowservice::v1::{UpdateNamespaceRequest, UpdateTaskQueueConfigRequest},
        },
        server::api::common::v1::HistoryDlqKey,
    },
};
use proto_replication::temporal::server::api::adminservice::v1 as admin;
use proto_services::{Rpc, meridian::audit::v1::audit_service_server::AuditService};
use tonic::{Request, Response, Status};

use crate::{frontend::Host, refusal, validate};

/// Entries of a page, at most.
const PAGE: usize = 1_000;

/// A call that the log tells of, while it runs.
pub(crate) struct Told {
    begun: Begun,
    place: Place,
}

/// Whose state stands in the log before and after.
enum Place {
    /// A namespace, by the name in the call; as it was before.
    Namespace(String, Option<Arc<Namespace>>),
    /// Another cluster, by its name or address.
    Cluster(String),
    /// A Nexus endpoint, by its id or name.
    Endpoint(String),
    Nowhere,
}

impl Host {
    /// Notes a call before it is served. When that fails the call must not be served.
    pub(crate) async fn audit_begin<T: Rpc>(
        &self,
        actor: Actor,
        message: &T,
    ) -> Result<Told, Status> {
        let namespace = match message.workflow_id() {
            None => message.namespace(),
            Some(_) => "",
        };
        let target = target(message).unwrap_or_else(|| message.namespace().to_owned());
        let named = [message.namespace(), message.namespace_id()];
        let action = Action {
            what: self.action_name(T::ROW.name, message).to_owned(),
            namespace: named
                .into_iter()
                .find(|n| !n.is_empty())
                .unwrap_or_default()
                .to_owned(),
            target,
            before: String::new(),
        };
        self.audit_begin_on(actor, action, namespace).await
    }

    /// An override of the witness can lose writes, so it has a name of its own.
    fn action_name(&self, rpc: &'static str, message: &dyn Any) -> &'static str {
        let Some(update) = message.downcast_ref::<UpdateNamespaceRequest>() else {
            return rpc;
        };
        let asks = (update.update_info.as_ref())
            .is_some_and(|info| namespaces::overrides_witness(&info.data));
        // A tool may only send the stored value back.
        let known = self.registry.by_name(&update.namespace.as_str().into());
        if asks && !known.is_some_and(|known| namespaces::overrides_witness(&known.data)) {
            "OverrideWitness"
        } else {
            rpc
        }
    }

    /// `namespace` is the one whose record is changed.
    async fn audit_begin_on(
        &self,
        actor: Actor,
        mut action: Action,
        namespace: &str,
    ) -> Result<Told, Status> {
        let place = match action.what.as_str() {
            _ if !namespace.is_empty() => {
                let before = self.manager.get(&namespace.into()).await.ok();
                Place::Namespace(namespace.to_owned(), before)
            }
            "AddOrUpdateRemoteCluster" | "RemoveRemoteCluster" => {
                Place::Cluster(action.target.clone())
            }
            "CreateNexusEndpoint" | "UpdateNexusEndpoint" | "DeleteNexusEndpoint" => {
                Place::Endpoint(action.target.clone())
            }
            _ => Place::Nowhere,
        };
        action.before = match &place {
            Place::Namespace(_, before) => before.as_ref().map(|n| n.brief()).unwrap_or_default(),
            Place::Cluster(named) => self.cluster_brief(named),
            Place::Endpoint(named) => self.endpoint_brief(named).await,
            Place::Nowhere => String::new(),
        };
        let begun = self.audit.begin(&actor, action).await;
        let begun = begun.map_err(refusal::of_store)?;
        Ok(Told { begun, place })
    }

    /// Notes how it ended.
    pub(crate) async fn audit_end(
        &self,
        told: Told,
        refused: Option<&Status>,
        note: Option<ChangeNote>,
    ) {
        let after = match &told.place {
            Place::Namespace(_, Some(before)) => self.manager.get_by_id(&before.id).await.ok(),
            Place::Namespace(name, None) => self.manager.get(&name.as_str().into()).await.ok(),
            Place::Cluster(_) | Place::Endpoint(_) | Place::Nowhere => None,
        };
        let after = match &told.place {
            Place::Cluster(named) => self.cluster_brief(named),
            Place::Endpoint(named) => self.endpoint_brief(named).await,
            _ => note
                .unwrap_or_default()
                .append_to(after.map(|n| n.brief()).unwrap_or_default()),
        };
        let refused = refused.map(|status| format!("{:?}: {}", status.code(), status.message()));
        self.audit.end(told.begun, refused.as_deref(), after).await;
    }

    async fn endpoint_brief(&self, named: &str) -> String {
        let Ok(endpoints) = self.manager.endpoints().await else {
            return String::new();
        };
        let mut all = endpoints.all().into_values();
        let found = all.find(|e| e.id == named || e.spec.name == named);
        found.map(|endpoint| endpoint.brief()).unwrap_or_default()
    }

    fn cluster_brief(&self, named: &str) -> String {
        let all = self.clusters.all();
        let found = all
            .iter()
            .find(|c| c.address == named || c.name.as_str() == named);
        found.map(|cluster| cluster.brief()).unwrap_or_default()
    }
}

/// What a request is about, if that is more than a namespace.
fn target(message: &dyn Any) -> Option<String> {
    macro_rules! targets {
        ($($request:ty: $named:ident => $text:expr;)*) => {
            $(if let Some($named) = message.downcast_ref::<$request>() { return Some($text); })*
        };
    }
    targets! {
        UpdateTaskQueueConfigRequest: r => task_queue(r);
        operator::AddOrUpdateRemoteClusterRequest: r => r.frontend_address.clone();
        operator::RemoveRemoteClusterRequest: r => r.cluster_name.clone();
        operator::AddSearchAttributesRequest: r => attributes(&r.namespace, r.search_attributes.keys());
        operator::RemoveSearchAttributesRequest: r => attributes(&r.namespace, r.search_attributes.iter());
        operator::DeleteNamespaceRequest: r => format!("{}{}", r.namespace, r.namespace_id);
        operator::CreateNexusEndpointRequest: r => r.spec.as_ref().map(|spec| spec.name.clone()).unwrap_or_default();
        operator::UpdateNexusEndpointRequest: r => r.id.clone();
        operator::DeleteNexusEndpointRequest: r => r.id.clone();
        admin::AddOrUpdateRemoteClusterRequest: r => r.frontend_address.clone();
        admin::RemoveRemoteClusterRequest: r => r.cluster_name.clone();
        admin::PurgeDlqMessagesRequest: r => letters(r.r#type().as_str_name(), &r.source_cluster);
        admin::MergeDlqMessagesRequest: r => letters(r.r#type().as_str_name(), &r.source_cluster);
        admin::PurgeDlqTasksRequest: r => queue(r.dlq_key.as_ref());
        admin::MergeDlqTasksRequest: r => queue(r.dlq_key.as_ref());
        admin::AddTasksRequest: r => format!("{} tasks of shard {}", r.tasks.len(), r.shard_id);
        admin::RefreshWorkflowTasksRequest: r => run(&r.namespace_id, r.execution.as_ref());
        admin::RebuildMutableStateRequest: r => run(&r.namespace, r.execution.as_ref());
        admin::ImportWorkflowExecutionRequest: r => run(&r.namespace, r.execution.as_ref());
        admin::StartAdminBatchOperationRequest: r => format!("{}: {}", r.namespace, r.job_id);
        admin::CloseShardRequest: r => format!("shard {}", r.shard_id);
        admin::ForceUnloadTaskQueuePartitionRequest: r => format!("{}: {}", r.namespace, r.task_queue_partition.as_ref().map_or("", |p| &p.task_queue));
        admin::AddSearchAttributesRequest: r => attributes(&r.namespace, r.search_attributes.keys());
        admin::RemoveSearchAttributesRequest: r => attributes(&r.namespace, r.search_attributes.iter());
        admin::DeleteWorkflowExecutionRequest: r => run(&r.namespace, r.execution.as_ref());
        admin::GenerateLastHistoryReplicationTasksRequest: r => run(&r.namespace, r.execution.as_ref());
    }
    None
}

/// The limit comes first, so that a long name cannot push it out of the entry.
fn task_queue(request: &UpdateTaskQueueConfigRequest) -> String {
    let update = request.update_queue_concurrency_limit.as_ref();
    let limit = match update.map(|update| update.concurrency_limit) {
        Some(Some(limit)) => format!("concurrency limit {} for ", limit.concurrent_tasks),
        Some(None) => "no concurrency limit for ".to_owned(),
        None => String::new(),
    };
    format!(
        "{}: {limit}task queue {}",
        request.namespace, request.task_queue
    )
}

fn attributes<'a>(namespace: &str, names: impl Iterator<Item = &'a String>) -> String {
    let mut names: Vec<_> = names.map(String::as_str).collect();
    names.sort_unstable();
    format!("{namespace}: {}", names.join(", "))
}

fn letters(kind: &str, source: &str) -> String {
    format!("{kind} {source}").trim_end().to_owned()
}

fn queue(key: Option<&HistoryDlqKey>) -> String {
    let key = key.cloned().unwrap_or_default();
    letters(
        &format!("tasks of category {}", key.task_category),
        &key.source_cluster,
    )
}

fn run(namespace: &str, execution: Option<&WorkflowExecution>) -> String {
    let run = execution.cloned().unwrap_or_default();
    format!("{namespace}/{}/{}", run.workflow_id, run.run_id)
}

/// Serves the log to operators and other clusters.
pub(crate) struct Audit(pub(crate) Arc<Host>);

#[proto_async_impl::async_impl]
impl AuditService for Audit {
    async fn list_audit_entries(
        &self,
        request: Request<ListAuditEntriesRequest>,
    ) -> Result<Response<ListAuditEntriesResponse>, Status> {
        let wanted = request.into_inner();
        let size = usize::try_from(wanted.page_size).unwrap_or(0);
        let size = if size == 0 { PAGE } else { size.min(PAGE) };
        validate::storable("CopyOf", &wanted.copy_of)?;
        let read = match wanted.copy_of.as_str() {
            "" => self.0.audit.read(wanted.after_id, size).await,
            cluster => {
                self.0
                    .audit_copies
                    .read(cluster, wanted.after_id, size)
                    .await
            }
        };
        let (entries, last_id) = read.map_err(refusal::of_store)?;
        Ok(Response::new(ListAuditEntriesResponse { entries, last_id }))
    }

    async fn get_audit_replication_entries(
        &self,
        request: Request<GetAuditReplicationEntriesRequest>,
    ) -> Result<Response<GetAuditReplicationEntriesResponse>, Status> {
        check_speaks_for(request.extensions(), &request.get_ref().cluster_name)?;
        let wanted = request.into_inner();
        let (cluster, registry) = (wanted.cluster_name.into(), &self.0.registry);
        registry.catch_up().await.map_err(refusal::of_store)?;
        let is_shared = |named: &str| {
            let found = registry.by_name(&named.into());
            let found = found.or_else(|| registry.by_id(&named.into()));
            found.is_some_and(|namespace| namespace.lives_in(&cluster))
        };
        let after = Mark {
            id: wanted.after_id,
            hash: wanted.after_hash,
        };
        let read = self.0.audit.read_for_copy(&after, is_shared).await;
        let (entries, through) = read.map_err(refusal::of_store)?;
        Ok(Response::new(GetAuditReplicationEntriesResponse {
            entries,
            through_id: through.id,
            through_hash: through.hash,
        }))
    }
}
