//! The shard-bound part of the admin service. A port serves one admin service, so the RPCs that are
//! unrelated to replication arrive here too and are forwarded to the history service.

use std::sync::Arc;

use cluster_rpc::status as statuses;
use proto_ids::TaskId;
use proto_messages::{
    temporal::server::api::{
        enums::v1::TaskType,
        persistence::v1::{
            QueueReaderState, QueueSliceRange, QueueSliceScope, QueueState, ShardInfo, TaskKey,
        },
    },
    time,
};
use proto_replication::temporal::server::api::adminservice::v1::*;
use proto_services::temporal::server::api::adminservice::v1::admin_service_server::AdminService;
use replication_peer::{
    dlq::CATEGORY,
    last_task,
    route::{End, StreamKey},
};
use tonic::{Request, Response, Status, Streaming, codegen::BoxStream};

use super::{ReplicationHost, run_key};
use crate::apply::{rebuild, status};

#[proto_async_impl::async_impl]
impl AdminService for ReplicationHost {
    async fn stream_workflow_replication_messages(
        &self,
        request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
        let key = StreamKey::from_headers(request.metadata())?;
        let mut peer = self.peer(&key, request.metadata()).await?;
        let shard = self.shard(key.server.shard.get()).await?;
        let own_id = self.deps.clusters.current().cluster_id.clone();
        if let Some(task_id) = last_task::received_from(request.metadata(), &own_id) {
            Box::pin(self.check_last_task(&shard, &peer, &own_id, task_id)).await?;
        }
        let list = (self.confirmed_lists).get(&self.deps.clusters.current_name(), &peer.name);
        peer.announced = list.versions.clone();
        let source = Arc::new(self.source(shard).towards(&peer, &self.confirmed_lists));
        // The stream ends with its acknowledgements, which are read even while sending is blocked.
        let acks = futures::StreamExt::take_until(request.into_inner(), self.until_stale(&peer));
        let messages = self.senders.open(key, peer, source, acks);
        let mut response = Response::new(messages);
        last_task::add_sender_id(response.metadata_mut(), &own_id);
        list.announce(response.metadata_mut());
        Ok(response)
    }

    async fn get_workflow_execution_raw_history_v2(
        &self,
        request: Request<GetWorkflowExecutionRawHistoryV2Request>,
    ) -> Result<Response<GetWorkflowExecutionRawHistoryV2Response>, Status> {
        self.raw_history_v2(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn get_workflow_execution_raw_history(
        &self,
        request: Request<GetWorkflowExecutionRawHistoryRequest>,
    ) -> Result<Response<GetWorkflowExecutionRawHistoryResponse>, Status> {
        self.raw_history(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn sync_workflow_state(
        &self,
        request: Request<SyncWorkflowStateRequest>,
    ) -> Result<Response<SyncWorkflowStateResponse>, Status> {
        self.state_since(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn import_workflow_execution(
        &self,
        request: Request<ImportWorkflowExecutionRequest>,
    ) -> Result<Response<ImportWorkflowExecutionResponse>, Status> {
        let token = self.import(request.into_inner()).await?;
        Ok(Response::new(ImportWorkflowExecutionResponse { token }))
    }

    async fn add_tasks(
        &self,
        request: Request<AddTasksRequest>,
    ) -> Result<Response<AddTasksResponse>, Status> {
        self.add(request.into_inner()).await?;
        Ok(Response::new(AddTasksResponse {}))
    }

    async fn reapply_events(
        &self,
        request: Request<ReapplyEventsRequest>,
    ) -> Result<Response<ReapplyEventsResponse>, Status> {
        ReplicationHost::reapply_events(self, request.into_inner()).await?;
        Ok(Response::new(ReapplyEventsResponse {}))
    }

    async fn describe_mutable_state(
        &self,
        request: Request<DescribeMutableStateRequest>,
    ) -> Result<Response<DescribeMutableStateResponse>, Status> {
        self.mutable_state(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn refresh_workflow_tasks(
        &self,
        request: Request<RefreshWorkflowTasksRequest>,
    ) -> Result<Response<RefreshWorkflowTasksResponse>, Status> {
        self.refresh_tasks(request.into_inner()).await?;
        Ok(Response::new(RefreshWorkflowTasksResponse {}))
    }

    async fn generate_last_history_replication_tasks(
        &self,
        request: Request<GenerateLastHistoryReplicationTasksRequest>,
    ) -> Result<Response<GenerateLastHistoryReplicationTasksResponse>, Status> {
        self.send_again(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn rebuild_mutable_state(
        &self,
        request: Request<RebuildMutableStateRequest>,
    ) -> Result<Response<RebuildMutableStateResponse>, Status> {
        let request = request.into_inner();
        let namespace = self.namespace_named(&request.namespace)?;
        let key = run_key(namespace.id.as_str(), request.execution.as_ref())?;
        rebuild::from_history(&self.shard_of(&key).await?, &key).await?;
        Ok(Response::new(RebuildMutableStateResponse {}))
    }

    async fn close_shard(
        &self,
        request: Request<CloseShardRequest>,
    ) -> Result<Response<CloseShardResponse>, Status> {
        self.deps.host_admin.close_shard(request).await
    }

    async fn describe_history_host(
        &self,
        request: Request<DescribeHistoryHostRequest>,
    ) -> Result<Response<DescribeHistoryHostResponse>, Status> {
        self.deps.host_admin.describe_history_host(request).await
    }

    async fn deep_health_check(
        &self,
        request: Request<DeepHealthCheckRequest>,
    ) -> Result<Response<DeepHealthCheckResponse>, Status> {
        self.deps.host_admin.deep_health_check(request).await
    }

    async fn remove_task(
        &self,
        request: Request<RemoveTaskRequest>,
    ) -> Result<Response<RemoveTaskResponse>, Status> {
        self.deps.host_admin.remove_task(request).await
    }

    async fn get_shard(
        &self,
        request: Request<GetShardRequest>,
    ) -> Result<Response<GetShardResponse>, Status> {
        let shard = self.shard(request.into_inner().shard_id).await?;
        let mut reader_states = std::collections::HashMap::default();
        for remote in self.deps.clusters.remotes() {
            for (remote_shard, stands) in
                shard.replication_readers_of(&remote.name, remote.shard_count)
            {
                if !stands.connected {
                    continue;
                }
                let reader = StreamKey {
                    client: End {
                        cluster: i32::try_from(remote.initial_failover_version).unwrap_or(0),
                        shard: remote_shard,
                    },
                    server: End {
                        cluster: 0,
                        shard: shard.id(),
                    },
                };
                reader_states.insert(reader.reader_id(), reader_state(stands.acked));
            }
        }
        let end = *shard.replication_watermark().borrow();
        let replication = QueueState {
            reader_states,
            exclusive_reader_high_watermark: Some(task_key(end)),
        };
        let info = ShardInfo {
            shard_id: shard.id().get(),
            range_id: shard.range().get(),
            owner: self.deps.address.clone(),
            update_time: Some(time::to_proto(self.now())),
            queue_states: [(CATEGORY, replication)].into(),
            ..ShardInfo::default()
        };
        Ok(Response::new(GetShardResponse {
            shard_info: Some(info),
        }))
    }

    async fn list_history_tasks(
        &self,
        request: Request<ListHistoryTasksRequest>,
    ) -> Result<Response<ListHistoryTasksResponse>, Status> {
        let request = request.into_inner();
        if request.category != CATEGORY {
            return Err(statuses::unimplemented(
                "only the replication queue can be listed",
            ));
        }
        let shard = self.shard(request.shard_id).await?;
        let range = request.task_range.unwrap_or_default();
        let from = range.inclusive_min_task_key.map_or(0, |key| key.task_id);
        let until = range
            .exclusive_max_task_key
            .map_or(i64::MAX, |key| key.task_id);
        let from = match <[u8; 8]>::try_from(request.next_page_token.as_ref()) {
            Ok(token) => i64::from_be_bytes(token),
            Err(_) => from,
        };
        let limit = usize::try_from(request.batch_size)
            .unwrap_or(0)
            .clamp(1, 1_000);
        let read = shard
            .replication_read(TaskId::new(from), TaskId::new(until), limit)
            .await;
        let rows = read.map_err(status::shard)?;
        let next = match rows.last() {
            Some(last) if rows.len() == limit => last.task_id.next().get().to_be_bytes().to_vec(),
            _ => Vec::new(),
        };
        let tasks = rows
            .into_iter()
            .map(|row| Task {
                namespace_id: row.run.namespace_id.to_string(),
                workflow_id: row.run.workflow_id.to_string(),
                run_id: row.run.run_id.to_string(),
                task_id: row.task_id.get(),
                task_type: task_type(&row.task.kind) as i32,
                fire_time: Some(time::to_proto(row.at)),
                version: row.task.version.get(),
            })
            .collect();
        Ok(Response::new(ListHistoryTasksResponse {
            tasks,
            next_page_token: next.into(),
        }))
    }
}

fn task_key(id: TaskId) -> TaskKey {
    TaskKey {
        task_id: id.get(),
        ..TaskKey::default()
    }
}

fn reader_state(acked: TaskId) -> QueueReaderState {
    let range = QueueSliceRange {
        inclusive_min: Some(task_key(acked)),
        exclusive_max: Some(task_key(TaskId::new(i64::MAX))),
    };
    QueueReaderState {
        scopes: vec![QueueSliceScope { range: Some(range) }],
    }
}

fn task_type(kind: &cluster_core::TaskKind) -> TaskType {
    use cluster_core::TaskKind as Kind;
    match kind {
        Kind::ReplicateHistory { .. } | Kind::SyncUnwrittenRequests { .. } => {
            TaskType::ReplicationHistory
        }
        Kind::SyncActivity { .. } => TaskType::ReplicationSyncActivity,
        Kind::SyncWorkflowState => TaskType::ReplicationSyncWorkflowState,
        Kind::ReplicateDelete => TaskType::ReplicationDeleteExecution,
        _ => TaskType::Unspecified,
    }
}
