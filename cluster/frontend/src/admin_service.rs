//! The admin service for peer clusters and debugging tools, on the frontend's port. The directory and the namespaces
//! are answered here, in a file per RPC or small family; what is bound to a shard goes to its owner, streams included;
//! the dead-letter queues are served where they are kept. The table of RPCs (`proto-rpcs`) says which is which.

use std::sync::Arc;

use cluster_rpc::{
    ReplicationClient,
    guard::{AuthenticatedPeer, check_speaks_for},
    status,
};
use proto_ids::{NamespaceId, ShardId};
use proto_messages::{Wire, temporal::server::api::persistence::v1::ReplicationTaskInfo};
use proto_replication::temporal::server::api::adminservice::v1::{
    AddTasksRequest, AddTasksResponse, GetNamespaceReplicationMessagesRequest,
    GetNamespaceReplicationMessagesResponse, StreamWorkflowReplicationMessagesRequest,
    StreamWorkflowReplicationMessagesResponse,
};
use proto_services::{
    Rpc, temporal::server::api::adminservice::v1::admin_service_server::AdminService,
};
use tonic::{Request, Response, Status, Streaming, codegen::BoxStream};

use crate::frontend::Host;

mod clusters;
mod delete_workflow;
mod history_hosts;
mod namespaces;
mod refused;
mod search_attributes;
mod task_queues;

pub(crate) static KEYS: &[&dyn cluster_runtime::AnyKey] = &[&namespaces::TASK_QUEUES_TO_TEMPORAL];

/// Header by which a peer tells the cluster id (UUID) of its store.
const CLIENT_STORE: &str = "meridian-client-cluster-uuid";

/// The category of replication tasks.
const REPLICATION: i32 = 3;

/// Names the shard of the side that serves the stream.
const SERVER_SHARD: &str = "temporal-server-shard-id";

/// The services behind the admin RPCs that are not the frontend's own.
#[derive(Clone)]
pub struct Delegates {
    /// Shards' owners.
    pub replication: ReplicationClient,
    /// The service that keeps dead letters; its other RPCs are not called.
    pub dead_letters: Option<Arc<dyn AdminService>>,
}

/// Serves peers and tools.
pub(crate) struct Admin {
    host: Arc<Host>,
    delegates: Delegates,
}

impl Admin {
    pub(crate) fn new(host: Arc<Host>, delegates: Delegates) -> Self {
        Self { host, delegates }
    }

    /// Each stream is checked again, because it names its cluster itself.
    fn relay_streams(
        &self,
        link: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Response<BoxStream<StreamWorkflowReplicationMessagesResponse>> {
        let host = self.host.clone();
        self.delegates
            .replication
            .relay_streams(link, move |stream| {
                host.readiness.check()?;
                host.check_stream_peer(stream)?;
                server_shard(stream)
            })
    }

    fn dead_letters(&self) -> Result<&Arc<dyn AdminService>, Status> {
        let keeper = self.delegates.dead_letters.as_ref();
        keeper
            .ok_or_else(|| status::unimplemented("this frontend does not serve dead-letter queues"))
    }
}

macro_rules! admin_service {
    ($($server:ident $method:ident($request:ty) -> $answer:ty;)*) => {
        #[proto_async_impl::async_impl]
        impl AdminService for Admin {
            async fn stream_workflow_replication_messages(
                &self,
                request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
            ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
                self.host.readiness.check()?;
                self.host.check_stream_peer(&request)?;
                if request.metadata().contains_key(cluster_rpc::multiplex::HEADER) {
                    return Ok(self.relay_streams(request));
                }
                let shard = server_shard(&request)?;
                self.delegates.replication.stream(shard, request).await
            }

            async fn get_namespace_replication_messages(
                &self,
                request: Request<GetNamespaceReplicationMessagesRequest>,
            ) -> Result<Response<GetNamespaceReplicationMessagesResponse>, Status> {
                check_speaks_for(request.extensions(), &request.get_ref().cluster_name)?;
                namespaces::hold_long_poll(&self.host, &request).await;
                let told = request.metadata().get(CLIENT_STORE);
                let store_id = told.and_then(|id| id.to_str().ok()).map(str::to_owned);
                let serve = |message| namespaces::messages(&self.host, message, store_id);
                self.host.run_plain(request, serve).await
            }

            async fn add_tasks(
                &self,
                request: Request<AddTasksRequest>,
            ) -> Result<Response<AddTasksResponse>, Status> {
                if self.host.other_cluster(&request).is_some() {
                    let ids = replicated(request.get_ref())?;
                    self.host.check_peer_ids(&request, ids).await?;
                }
                let replication = &self.delegates.replication;
                let call = |message| replication.add_tasks(Request::new(message));
                self.host.run_plain(request, call).await
            }

            $(
                async fn $method(
                    &self,
                    request: Request<$request>,
                ) -> Result<Response<$answer>, Status> {
                    admin_service!(@$server self, $method, $request, request)
                }
            )*
        }
    };
    (@here $admin:expr, $method:ident, $type:ty, $request:ident) => {
        $admin.host.run_here($request).await
    };
    (@shard $admin:expr, $method:ident, $type:ty, $request:ident) => {{
        let replication = &$admin.delegates.replication;
        let id = NamespaceId::new($request.get_ref().namespace_id());
        $admin.host.check_peer_ids(&$request, vec![id]).await?;
        let call = |message| replication.$method(Request::new(message));
        $admin.host.run_plain($request, call).await
    }};
    (@workflow $admin:expr, $method:ident, $type:ty, $request:ident) => {{
        let (host, replication) = (&$admin.host, &$admin.delegates.replication);
        let peer = $request.extensions().get::<AuthenticatedPeer>().cloned();
        let call = |message: $type| async move {
            let namespace = host.namespace_named(&message.namespace).await?;
            host.check_peer(peer.as_ref(), &namespace)?;
            replication.$method(namespace.id.as_str(), message).await
        };
        host.run_plain($request, call).await
    }};
    (@dead_letters $admin:expr, $method:ident, $type:ty, $request:ident) => {{
        let keeper = $admin.dead_letters()?;
        let call = |message: $type| async move {
            let answer = keeper.$method(Request::new(message)).await;
            answer.map(Response::into_inner)
        };
        $admin.host.run_plain($request, call).await
    }};
}

proto_services::admin_service_rpcs!(admin_service);

/// The namespaces of the replication tasks in a request. A cluster adds no others: those of the other queues are for operators.
fn replicated(request: &AddTasksRequest) -> Result<Vec<NamespaceId>, Status> {
    let read = request.tasks.iter().map(|task| {
        if task.category_id != REPLICATION {
            return Err(Status::permission_denied(format!(
                "a remote cluster may add only replication tasks, not tasks of category {}",
                task.category_id
            )));
        }
        let data = task.blob.as_ref().map(|blob| blob.data.clone());
        match ReplicationTaskInfo::from_wire(data.unwrap_or_default()) {
            Ok(task) => Ok(NamespaceId::new(task.namespace_id)),
            Err(error) => Err(status::invalid_argument(format!(
                "cannot decode a task: {error}"
            ))),
        }
    });
    read.collect()
}

fn server_shard<T>(request: &Request<T>) -> Result<ShardId, Status> {
    let text = request
        .metadata()
        .get(SERVER_SHARD)
        .and_then(|v| v.to_str().ok());
    let shard = text.and_then(|t| t.parse::<i32>().ok());
    shard.map(ShardId::new).ok_or_else(|| {
        status::invalid_argument(format!("header {SERVER_SHARD} is missing or not a number"))
    })
}
