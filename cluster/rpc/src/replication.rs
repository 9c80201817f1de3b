//! The client handle of what history hosts do for replication: applying tasks of other clusters, and the
//! part of the admin service that is bound to a shard. A call goes to the owner of the shard; the key in
//! the history ring is the shard's number as text, as for the history service.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_membership::{Member, Membership, Role};
use futures::future::try_join_all;
use proto_ids::{NamespaceId, ShardId, WorkflowId};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::{meridian::replication::v1::*, temporal::server::api::adminservice::v1::*};
use proto_services::{
    meridian::replication::v1::{
        replication_apply_service_client::ReplicationApplyServiceClient,
        replication_apply_service_server::ReplicationApplyService,
        write_sample_service_server::WriteSampleService,
    },
    temporal::server::api::adminservice::v1::{
        admin_service_client::AdminServiceClient, admin_service_server::AdminService,
    },
};
use tonic::{
    IntoRequest, Request, Response, Status, Streaming, codegen::BoxStream, transport::Channel,
};

use crate::{
    channel::{Channels, INTERNAL_MESSAGE_BYTES_MAX},
    history::shard_key,
    route::{Route, Target},
    status,
};

mod relay;
mod write_sample;

/// Calls a shard's owner for replication, wherever it is. Cheap to clone.
#[derive(Clone)]
pub struct ReplicationClient(Arc<ReplicationClientInner>);

struct ReplicationClientInner {
    apply: Route<dyn ReplicationApplyService>,
    admin: Route<dyn AdminService>,
    sampler: Route<dyn WriteSampleService>,
    shard_count: i32,
}

impl ReplicationClient {
    /// For a process that is the whole cluster.
    pub fn local(shard_count: i32) -> Self {
        Self(Arc::new(ReplicationClientInner {
            apply: Route::local(Role::History),
            admin: Route::local(Role::History),
            sampler: Route::local(Role::History),
            shard_count,
        }))
    }

    /// For one of several processes.
    pub fn routed(membership: Membership, channels: Channels, shard_count: i32) -> Self {
        Self(Arc::new(ReplicationClientInner {
            apply: Route::routed(Role::History, membership.clone(), channels.clone()),
            sampler: Route::routed(Role::History, membership.clone(), channels.clone()),
            admin: Route::routed(Role::History, membership, channels),
            shard_count,
        }))
    }

    /// Names the services in this process; once, when they are built.
    pub fn set_local(&self, apply: Arc<dyn ReplicationApplyService>, admin: Arc<dyn AdminService>) {
        self.0.apply.set_local(apply);
        self.0.admin.set_local(admin);
    }

    /// Shards of this cluster.
    pub fn shard_count(&self) -> i32 {
        self.0.shard_count
    }

    /// The shard of a workflow.
    pub fn shard_of(&self, namespace_id: &str, workflow_id: &str) -> ShardId {
        let (namespace, workflow) = (NamespaceId::new(namespace_id), WorkflowId::new(workflow_id));
        ShardId::for_workflow(&namespace, &workflow, self.0.shard_count)
    }

    /// Groups items by the host that owns their shard now. No group is empty.
    pub fn group_by_host<T>(&self, items: Vec<T>, shard_id: impl Fn(&T) -> i32) -> Vec<Vec<T>> {
        let key = |item: &T| shard_key(ShardId::new(shard_id(item)));
        self.0.apply.group(items, key)
    }

    /// Freezes the request's namespace on all shards, with one call for each host. Returns the first
    /// shard that failed.
    pub async fn freeze_all(&self, request: &FreezeNamespaceRequest) -> Result<(), (i32, Status)> {
        let freeze = |shard_id: i32, other_shard_ids: Vec<i32>| async move {
            let request = FreezeNamespaceRequest {
                shard_id,
                other_shard_ids,
                ..request.clone()
            };
            let response = self.freeze_namespace(request).await;
            response.map_err(|status| (shard_id, status))
        };
        let hosts = self.shards_by_host().into_iter().map(|shards| async move {
            let response = freeze(shards[0], shards[1..].to_vec()).await?;
            // The other shards have moved, or the host is of an earlier release.
            let frozen = BTreeSet::from_iter(response.other_shard_ids);
            let others = shards[1..].iter().filter(|id| !frozen.contains(id));
            let others: Vec<_> = others.map(|id| freeze(*id, Vec::new())).collect();
            try_join_all(others).await
        });
        try_join_all(hosts).await.map(drop)
    }

    /// Returns the ids of all shards, grouped by their host.
    pub fn shards_by_host(&self) -> Vec<Vec<i32>> {
        self.group_by_host((1..=self.0.shard_count).collect(), |id| *id)
    }

    /// Passes a stream of another cluster on to the shard's owner. The caller's headers go along.
    pub async fn stream(
        &self,
        shard: ShardId,
        request: Request<Streaming<StreamWorkflowReplicationMessagesRequest>>,
    ) -> Result<Response<BoxStream<StreamWorkflowReplicationMessagesResponse>>, Status> {
        match self.0.admin.find(&self.of_shard(shard.get())?)? {
            Target::Local(service) => service.stream_workflow_replication_messages(request).await,
            Target::Remote(channel) => {
                let (mut metadata, extensions, inbound) = request.into_parts();
                // Compression is negotiated for each hop.
                metadata.remove("grpc-accept-encoding");
                metadata.remove("grpc-encoding");
                // An inbound error ends the stream; the peer sees the stream end and opens another.
                let inbound = futures::StreamExt::filter_map(inbound, |m| async { m.ok() });
                let request = Request::from_parts(metadata, extensions, inbound);
                let made = admin(channel)
                    .stream_workflow_replication_messages(request)
                    .await?;
                let (metadata, messages, extensions) = made.into_parts();
                let messages: BoxStream<_> = Box::pin(messages);
                Ok(Response::from_parts(metadata, messages, extensions))
            }
        }
    }

    /// The shards of every history member that answers, in order. A shard that two members report is
    /// left out, because either report may be stale.
    pub async fn get_shard_replication_status(
        &self,
        request: GetShardReplicationStatusRequest,
    ) -> GetShardReplicationStatusResponse {
        let answers = self
            .0
            .apply
            .call_each(request, |target, request| async move {
                match target {
                    Target::Local(service) => service.get_shard_replication_status(request).await,
                    Target::Remote(channel) => {
                        apply(channel).get_shard_replication_status(request).await
                    }
                }
            });
        let mut all = GetShardReplicationStatusResponse::default();
        for answer in answers.await {
            all.shards.extend(answer.shards);
            all.namespaces.extend(answer.namespaces);
        }
        retain_unique(&mut all.shards);
        all
    }

    /// Reads the change logs of every history member. The shards of a member that fails, or does not
    /// respond `within` the limit, are left out.
    pub async fn poll_shard_changes(
        &self,
        request: PollShardChangesRequest,
        within: Duration,
    ) -> Vec<ShardChanges> {
        let responses = self
            .0
            .apply
            .call_each(request, |target, request| async move {
                let call = async {
                    match target {
                        Target::Local(service) => service.poll_shard_changes(request).await,
                        Target::Remote(channel) => apply(channel).poll_shard_changes(request).await,
                    }
                };
                // The caller polls often and reports missing shards itself, so no warning is logged.
                match tokio::time::timeout(within, call).await {
                    Ok(Ok(response)) => Ok(response),
                    _ => Ok(Response::new(PollShardChangesResponse::default())),
                }
            });
        responses
            .await
            .into_iter()
            .flat_map(|response| response.shards)
            .collect()
    }

    /// What a history member tells of itself.
    pub async fn describe_member(
        &self,
        member: &Member,
    ) -> Result<DescribeHistoryHostResponse, Status> {
        let request = Request::new(DescribeHistoryHostRequest::default());
        let answer = match self.0.admin.member(member)? {
            Target::Local(service) => service.describe_history_host(request).await,
            Target::Remote(channel) => admin(channel).describe_history_host(request).await,
        };
        answer.map(Response::into_inner)
    }

    /// The health of one history member: a service with one host.
    pub async fn check_member(&self, member: &Member) -> Result<DeepHealthCheckResponse, Status> {
        let request = Request::new(DeepHealthCheckRequest {});
        let answer = match self.0.admin.member(member)? {
            Target::Local(service) => service.deep_health_check(request).await,
            Target::Remote(channel) => admin(channel).deep_health_check(request).await,
        };
        answer.map(Response::into_inner)
    }

    fn of_workflow(
        &self,
        namespace_id: &str,
        execution: Option<&WorkflowExecution>,
    ) -> Result<String, Status> {
        let workflow_id = execution
            .map(|e| e.workflow_id.as_str())
            .filter(|id| !id.is_empty())
            .ok_or_else(|| status::invalid_argument("WorkflowId is not set on request."))?;
        Ok(shard_key(self.shard_of(namespace_id, workflow_id)))
    }

    fn of_shard(&self, shard: i32) -> Result<String, Status> {
        if (1..=self.0.shard_count).contains(&shard) {
            return Ok(shard_key(ShardId::new(shard)));
        }
        Err(status::invalid_argument(format!(
            "shard {shard} does not exist"
        )))
    }
}

/// Sorts the shards, and removes all entries of those that occur more than once.
fn retain_unique(shards: &mut Vec<ShardStatus>) {
    shards.sort_by_key(|shard| shard.shard_id);
    let repeated = shards
        .windows(2)
        .filter(|two| two[0].shard_id == two[1].shard_id);
    let repeated = BTreeSet::from_iter(repeated.map(|two| two[0].shard_id));
    shards.retain(|shard| !repeated.contains(&shard.shard_id));
}

fn apply(channel: Channel) -> ReplicationApplyServiceClient {
    ReplicationApplyServiceClient::new(channel)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
}

fn admin(channel: Channel) -> AdminServiceClient {
    AdminServiceClient::new(channel)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
}

/// Each line: service, method, request, answer, and the key of its shard.
macro_rules! by_shard {
    ($($service:ident $method:ident($request:ident) -> $answer:ty, |$c:ident, $r:ident| $key:expr;)*) => {
        impl ReplicationClient {$(
            #[doc = concat!("`", stringify!($method), "` at the owner of the shard.")]
            pub async fn $method(&self, request: impl IntoRequest<$request>) -> Result<$answer, Status> {
                let key = |$r: &$request| { let $c = self; $key };
                let call = self.0.$service.call(key, request.into_request(), |target, request| async move {
                    match target {
                        Target::Local(service) => service.$method(request).await,
                        Target::Remote(channel) => $service(channel).$method(request).await,
                    }
                });
                call.await.map(Response::into_inner)
            }
        )*}
    };
}

by_shard! {
    apply apply(ApplyRequest) -> ApplyResponse,
        |c, r| c.of_shard(r.shard_id);
    apply list_shard_unreplicated(ListShardUnreplicatedRequest) -> ListShardUnreplicatedResponse,
        |c, r| c.of_shard(r.shard_id);
    apply get_shard_history_digests(GetShardHistoryDigestsRequest) -> GetHistoryDigestsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply freeze_namespace(FreezeNamespaceRequest) -> FreezeNamespaceResponse,
        |c, r| c.of_shard(r.shard_id);
    apply unfreeze_namespace(UnfreezeNamespaceRequest) -> UnfreezeNamespaceResponse,
        |c, r| c.of_shard(r.shard_id);
    apply await_confirmation(AwaitConfirmationRequest) -> AwaitConfirmationResponse,
        |c, r| c.of_shard(r.shard_id);
    apply list_shard_runs(ListShardRunsRequest) -> ListShardRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply list_changed_runs(ListChangedRunsRequest) -> ListChangedRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply list_shard_run_keys(ListShardRunKeysRequest) -> ListShardRunKeysResponse,
        |c, r| c.of_shard(r.shard_id);
    apply compare_with_peer(CompareWithPeerRequest) -> CompareWithPeerResponse,
        |c, r| c.of_shard(r.shard_id);
    apply compare_shard_runs(CompareShardRunsRequest) -> CompareRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply repeat_deletions(RepeatDeletionsRequest) -> RepeatDeletionsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply repair_shard_run(RepairRunRequest) -> RepairRunResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    apply discard_shard_unconfirmed(DiscardUnconfirmedRequest) -> DiscardUnconfirmedResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    apply flush_buffered_events(FlushBufferedEventsRequest) -> FlushBufferedEventsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply export_runs(ExportRunsRequest) -> ExportRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply recreate_run(RecreateRunRequest) -> RecreateRunResponse,
        |c, r| c.of_shard(r.shard_id);
    apply import_runs(ImportRunsRequest) -> ImportRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply activate_runs(CopiedRunsRequest) -> ActivateRunsResponse,
        |c, r| c.of_shard(r.shard_id);
    apply get_replays(CopiedRunsRequest) -> GetReplaysResponse,
        |c, r| c.of_shard(r.shard_id);
    admin get_workflow_execution_raw_history_v2(GetWorkflowExecutionRawHistoryV2Request) -> GetWorkflowExecutionRawHistoryV2Response,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    admin get_workflow_execution_raw_history(GetWorkflowExecutionRawHistoryRequest) -> GetWorkflowExecutionRawHistoryResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    admin sync_workflow_state(SyncWorkflowStateRequest) -> SyncWorkflowStateResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    admin reapply_events(ReapplyEventsRequest) -> ReapplyEventsResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.workflow_execution.as_ref());
    admin refresh_workflow_tasks(RefreshWorkflowTasksRequest) -> RefreshWorkflowTasksResponse,
        |c, r| c.of_workflow(&r.namespace_id, r.execution.as_ref());
    admin add_tasks(AddTasksRequest) -> AddTasksResponse,
        |c, r| c.of_shard(r.shard_id);
    admin close_shard(CloseShardRequest) -> CloseShardResponse,
        |c, r| c.of_shard(r.shard_id);
    admin get_shard(GetShardRequest) -> GetShardResponse,
        |c, r| c.of_shard(r.shard_id);
    admin describe_history_host(DescribeHistoryHostRequest) -> DescribeHistoryHostResponse,
        |c, r| c.of_shard(r.shard_id);
    admin remove_task(RemoveTaskRequest) -> RemoveTaskResponse,
        |c, r| c.of_shard(r.shard_id);
    admin list_history_tasks(ListHistoryTasksRequest) -> ListHistoryTasksResponse,
        |c, r| c.of_shard(r.shard_id);
}

/// Requests that name a namespace by its name, which has no shard: the caller gives the id beside it.
macro_rules! by_named_workflow {
    ($($method:ident($request:ident) -> $answer:ty;)*) => {
        impl ReplicationClient {$(
            #[doc = concat!("`", stringify!($method), "` at the owner of the workflow's shard.")]
            pub async fn $method(&self, namespace_id: &str, request: $request) -> Result<$answer, Status> {
                let key = |r: &$request| self.of_workflow(namespace_id, r.execution.as_ref());
                let call = self.0.admin.call(key, Request::new(request), |target, request| async move {
                    match target {
                        Target::Local(service) => service.$method(request).await,
                        Target::Remote(channel) => admin(channel).$method(request).await,
                    }
                });
                call.await.map(Response::into_inner)
            }
        )*}
    };
}

by_named_workflow! {
    import_workflow_execution(ImportWorkflowExecutionRequest) -> ImportWorkflowExecutionResponse;
    rebuild_mutable_state(RebuildMutableStateRequest) -> RebuildMutableStateResponse;
    describe_mutable_state(DescribeMutableStateRequest) -> DescribeMutableStateResponse;
    generate_last_history_replication_tasks(GenerateLastHistoryReplicationTasksRequest) -> GenerateLastHistoryReplicationTasksResponse;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_with_two_owners_does_not_make_up_for_one_without_any() {
        let mut shards = Vec::from([2, 4, 1, 2].map(|shard_id| ShardStatus {
            shard_id,
            ..Default::default()
        }));
        retain_unique(&mut shards);
        assert_eq!(Vec::from_iter(shards.iter().map(|s| s.shard_id)), [1, 4]);
    }
}
