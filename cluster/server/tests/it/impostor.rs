//! A cluster without a server behind it: the other end of replication, which says what a test has it say.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use certs::ServerTls;
use cluster_rpc::{INTERNAL_MESSAGE_BYTES_MAX, Listener, ServeOptions, tuned};
use cluster_runtime::{SharedNetwork, Tasks};
use parking_lot::Mutex;
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        stream_workflow_replication_messages_request::Attributes as Ack,
        stream_workflow_replication_messages_response::Attributes as Sent, *,
    },
    replication::v1::{ReplicationMessages, ReplicationTask, WorkflowReplicationMessages},
};
use proto_services::temporal::server::api::adminservice::v1::admin_service_server::{
    AdminService, AdminServiceServer,
};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Request, Response, Status, Streaming, codegen::BoxStream, service::Routes};

/// Tasks in one message.
const PAGE: usize = 50;

/// The cluster `east`, of one shard.
#[derive(Default)]
pub struct Impostor {
    namespaces: Mutex<Vec<ReplicationTask>>,
    tasks: watch::Sender<Vec<ReplicationTask>>,
    /// The watermark that was acknowledged: everything below is done.
    acked: watch::Sender<i64>,
}

impl Impostor {
    /// Serves until the group stops.
    pub async fn serve(
        self: &Arc<Self>,
        network: &SharedNetwork,
        tls: Option<ServerTls>,
        tasks: &Tasks,
    ) -> SocketAddr {
        let at = ([127, 0, 0, 1], 0).into();

        let listener = Listener::bind(network, at, tls, ServeOptions::public()).await;
        let listener = listener.unwrap();
        let at = listener.address();
        let server = tuned!(
            AdminServiceServer::from_arc(self.clone()),
            INTERNAL_MESSAGE_BYTES_MAX
        );
        listener.serve(tasks, "impostor", Routes::new(server));
        at
    }

    /// Tells something in the namespace replication queue.
    pub fn tell(&self, told: ReplicationTask) {
        let mut all = self.namespaces.lock();
        let source_task_id = all.len() as i64 + 1;
        all.push(ReplicationTask {
            source_task_id,
            ..told
        });
    }

    /// Sends tasks, which get the next ids.
    pub fn send(&self, tasks: impl IntoIterator<Item = ReplicationTask>) {
        self.tasks.send_modify(|all| {
            for task in tasks {
                let source_task_id = all.len() as i64 + 1;
                all.push(ReplicationTask {
                    source_task_id,
                    ..task
                });
            }
        });
    }

    /// Waits until everything that was sent is acknowledged.
    pub async fn all_taken(&self, within: Duration) {
        let begun = Instant::now();
        while let Err(missing) = self.taken(Duration::from_secs(1)).await {
            assert!(begun.elapsed() < within, "{missing}");
            // What cannot be applied is set aside once something else could be: this asks for nothing.
            self.send([ReplicationTask {
                task_type: ReplicationTaskType::SyncShardStatusTask as i32,
                ..Default::default()
            }]);
        }
    }

    async fn taken(&self, within: Duration) -> Result<(), String> {
        let wanted = self.tasks.borrow().len() as i64 + 1;
        let mut acked = self.acked.subscribe();
        let waited = tokio::time::timeout(within, acked.wait_for(|a| *a >= wanted)).await;
        match waited {
            Ok(_) => Ok(()),
            Err(_) => Err(format!(
                "only tasks below {} of {wanted} are done",
                *self.acked.borrow()
            )),
        }
    }
}

#[tonic::async_trait]
impl AdminService for Impostor {
    async fn describe_cluster(
        &self,
        _: Request<DescribeClusterRequest>,
    ) -> Result<Response<DescribeClusterResponse>, Status> {
        Ok(Response::new(DescribeClusterResponse {
            cluster_id: "2b7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e002".into(),
            cluster_name: "east".into(),
            history_shard_count: 1,
            failover_version_increment: 10,
            initial_failover_version: 2,
            is_global_namespace_enabled: true,
            ..Default::default()
        }))
    }

    async fn get_namespace_replication_messages(
        &self,
        request: Request<GetNamespaceReplicationMessagesRequest>,
    ) -> Result<Response<GetNamespaceReplicationMessagesResponse>, Status> {
        let after = request.get_ref().last_retrieved_message_id.max(0);
        let all = self.namespaces.lock();
        let new = all.iter().filter(|task| task.source_task_id > after);
        Ok(Response::new(GetNamespaceReplicationMessagesResponse {
            messages: Some(ReplicationMessages {
                replication_tasks: new.cloned().collect(),
                last_retrieved_message_id: all.len() as i64,
                ..Default::default()
            }),
        }))
    }

    async fn get_namespace(
        &self,
        _: Request<GetNamespaceRequest>,
    ) -> Result<Response<GetNamespaceResponse>, Status> {
        Err(Status::not_found("no such namespace"))
    }

    async fn get_workflow_execution_raw_history_v2(
        &self,
        _: Request<GetWorkflowExecutionRawHistoryV2Request>,
    ) -> Result<Response<GetWorkflowExecutionRawHistoryV2Response>, Status> {
        Err(Status::not_found("no such workflow"))
    }

    async fn stream_workflow_replication_messages(
        &self,
        request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
        let (mut acks, acked) = (request.into_inner(), self.acked.clone());
        let mut tasks = self.tasks.subscribe();
        let (send, receive) = mpsc::channel(4);
        tokio::spawn(async move {
            while let Some(Ok(ack)) = acks.next().await {
                if let Some(Ack::SyncReplicationState(state)) = ack.attributes {
                    acked.send_replace(state.inclusive_low_watermark);
                }
            }
        });
        let mut next = usize::try_from(*self.acked.borrow() - 1).unwrap_or(0);
        tokio::spawn(async move {
            loop {
                let page: Vec<_> = tasks
                    .borrow_and_update()
                    .iter()
                    .skip(next)
                    .take(PAGE)
                    .cloned()
                    .collect();
                next += page.len();
                let is_last = page.len() < PAGE;
                let messages = WorkflowReplicationMessages {
                    replication_tasks: page,
                    exclusive_high_watermark: next as i64 + 1,
                    exclusive_high_watermark_time: Some(Default::default()),
                    priority: 0,
                };
                let message = StreamWorkflowReplicationMessagesResponse {
                    attributes: Some(Sent::Messages(messages)),
                    ..Default::default()
                };
                if send.send(Ok(message)).await.is_err() {
                    return;
                }
                if is_last {
                    // A sign of life when there is nothing new.
                    let _ = tokio::time::timeout(Duration::from_secs(1), tasks.changed()).await;
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receive))))
    }
}
