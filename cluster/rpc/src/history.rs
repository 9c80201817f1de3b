//! The client handle of the history service. A call goes to the owner of the workflow's shard; the key
//! in the history ring is the shard's number as text.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc, time::Duration};

use cluster_membership::{Member, Membership, Role};
use proto_ids::{NamespaceId, ShardId, WorkflowId};
use proto_messages::{
    meridian::history::v1::*,
    temporal::api::{common::v1::WorkflowExecution, workflowservice::v1 as api},
};
use proto_services::meridian::history::v1::{
    history_service_client::HistoryServiceClient, history_service_server::HistoryService,
};
use tonic::{IntoRequest, Response, Status, codec::CompressionEncoding, transport::Channel};

use crate::{
    channel::{Channels, INTERNAL_MESSAGE_BYTES_MAX},
    route::{RETRY_WITHIN, Route, Target},
    status, trace,
};

/// The deadline of a call that waits for visibility. A host gives up sooner.
const AWAIT_VISIBILITY_TIMEOUT: Duration = Duration::from_secs(5);
/// A heartbeat has no id, so a late retry would overwrite a newer one. A caller needs longer than this
/// to give up on a silent connection and send the next heartbeat.
const HEARTBEAT_RETRY_WITHIN: Duration = Duration::from_millis(1_500);

/// Calls the history service, wherever the workflow's shard is. Cheap to clone.
///
/// Requests may be given bare or as a [`tonic::Request`] whose `grpc-timeout` then bounds the call.
/// Dropping a call's future cancels it at the callee.
#[derive(Clone)]
pub struct HistoryClient(Arc<HistoryClientInner>);

struct HistoryClientInner {
    route: Route<dyn HistoryService>,
    shard_count: i32,
}

/// The key in the history ring of a shard.
pub fn shard_key(shard: ShardId) -> String {
    shard.get().to_string()
}

impl HistoryClient {
    /// For a process that is the whole cluster.
    pub fn local(shard_count: i32) -> Self {
        Self(Arc::new(HistoryClientInner {
            route: Route::local(Role::History),
            shard_count,
        }))
    }

    /// For one of several processes.
    pub fn routed(membership: Membership, channels: Channels, shard_count: i32) -> Self {
        let route = Route::routed(Role::History, membership, channels);
        Self(Arc::new(HistoryClientInner { route, shard_count }))
    }

    /// Names the service in this process; once, when it is built. It is not a constructor's argument
    /// because history calls matching and matching calls history.
    pub fn set_local(&self, service: Arc<dyn HistoryService>) {
        self.0.route.set_local(service);
    }

    /// The shard of a workflow.
    pub fn shard_of(&self, namespace_id: &str, workflow_id: &str) -> ShardId {
        let (namespace, workflow) = (NamespaceId::new(namespace_id), WorkflowId::new(workflow_id));
        ShardId::for_workflow(&namespace, &workflow, self.0.shard_count)
    }

    /// The shards of every history member that answers.
    pub async fn describe_shards(&self, request: DescribeShardsRequest) -> DescribeShardsResponse {
        let answers = self
            .0
            .route
            .call_each(request, |target, request| async move {
                match target {
                    Target::Local(service) => service.describe_shards(request).await,
                    Target::Remote(channel) => client(channel).describe_shards(request).await,
                }
            });
        let mut shards: Vec<_> = answers.await.into_iter().flat_map(|a| a.shards).collect();
        shards.sort_by_key(|s| s.shard_id);
        DescribeShardsResponse { shards }
    }

    /// Waits briefly for visibility to catch up with the namespace's acknowledged writes. Returns the
    /// number of shards that did not confirm that.
    pub async fn await_visibility(&self, namespace_id: &str) -> usize {
        let request = AwaitVisibilityRequest {
            namespace_id: namespace_id.to_owned(),
        };
        let responses = self
            .0
            .route
            .call_each(request, |target, request| async move {
                let call = async {
                    match target {
                        Target::Local(service) => service.await_visibility(request).await,
                        Target::Remote(channel) => client(channel).await_visibility(request).await,
                    }
                };
                let ended = tokio::time::timeout(AWAIT_VISIBILITY_TIMEOUT, call).await;
                ended.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")))
            });
        let current = responses.await.into_iter().flat_map(|r| r.shard_ids);
        let current = BTreeSet::from_iter(current);
        (1..=self.0.shard_count)
            .filter(|id| !current.contains(id))
            .count()
    }

    /// Opens a slot session on one member. It is never retried, like its polls.
    pub async fn open_slot_session(
        &self,
        member: &Member,
        request: OpenSlotSessionRequest,
    ) -> Result<OpenSlotSessionResponse, Status> {
        let response = match self.0.route.member(member)? {
            Target::Local(service) => service.open_slot_session(request.into_request()).await,
            Target::Remote(channel) => client(channel).open_slot_session(request).await,
        };
        response.map(Response::into_inner)
    }

    /// Waits for the next changes of a member's slot session.
    pub async fn poll_slot_session(
        &self,
        member: &Member,
        request: PollSlotSessionRequest,
    ) -> Result<PollSlotSessionResponse, Status> {
        let response = match self.0.route.member(member)? {
            Target::Local(service) => service.poll_slot_session(request.into_request()).await,
            Target::Remote(channel) => client(channel).poll_slot_session(request).await,
        };
        response.map(Response::into_inner)
    }

    /// The number of shards in the cluster.
    pub fn shard_count(&self) -> i32 {
        self.0.shard_count
    }

    /// Asks one member whether it can commit.
    pub async fn probe_host(&self, member: &Member) -> Result<ProbeHostResponse, Status> {
        let response = match self.0.route.member(member)? {
            Target::Local(service) => service.probe_host(Empty {}.into_request()).await,
            Target::Remote(channel) => client(channel).probe_host(Empty {}).await,
        };
        response.map(Response::into_inner)
    }

    fn key(&self, namespace_id: &str, workflow_id: Option<Cow<'_, str>>) -> Result<String, Status> {
        let workflow_id = workflow_id
            .filter(|id| !id.is_empty())
            .ok_or_else(|| status::invalid_argument("WorkflowId is not set on request."))?;
        Ok(shard_key(self.shard_of(namespace_id, &workflow_id)))
    }
}

fn client(channel: Channel) -> HistoryServiceClient {
    HistoryServiceClient::new(channel)
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(INTERNAL_MESSAGE_BYTES_MAX)
}

fn of(execution: &Option<WorkflowExecution>) -> Option<Cow<'_, str>> {
    execution.as_ref().map(|e| Cow::from(&e.workflow_id))
}

fn of_token(token: &[u8]) -> Option<Cow<'_, str>> {
    TaskToken::read(token)
        .ok()
        .map(|t| Cow::from(t.workflow_id))
}

/// Each line: method, request, answer, where the request names its workflow, and any shorter limit
/// on retries.
macro_rules! by_workflow {
    ($($method:ident($request:ident) -> $answer:ty, |$r:ident| $workflow:expr $(, retry_within = $limit:expr)?;)*) => {
        impl HistoryClient {$(
            #[doc = concat!("`", stringify!($method), "` at the owner of the workflow's shard.")]
            pub fn $method(&self, request: impl IntoRequest<$request>) -> impl Future<Output = Result<$answer, Status>> {
                // Requests and remote calls are boxed: every caller's future would otherwise be tens of kilobytes larger.
                let request = Box::new(request.into_request());
                async move {
                    let key = |$r: &$request| self.key(&$r.namespace_id, $workflow);
                    let call = self.0.route.call_copies(key, &request, RETRY_WITHIN$(.min($limit))?, |target, request| {
                        let $r: &$request = request.get_ref();
                        trace::record_workflow(|| $workflow);
                        let request = Box::new(request);
                        async move {
                            let called = match &target {
                                Target::Local(service) => trace::local(Role::History, stringify!($method), service.$method(*{ request })),
                                Target::Remote(channel) => Box::pin(async { client(channel.clone()).$method(*request).await }),
                            };
                            called.await
                        }
                    });
                    call.await.map(Response::into_inner)
                }
            }
        )*}
    };
}

by_workflow! {
    start_workflow_execution(StartWorkflowExecutionRequest) -> api::StartWorkflowExecutionResponse,
        |r| r.request.as_ref().map(|q| Cow::from(&q.workflow_id));
    signal_with_start_workflow_execution(SignalWithStartWorkflowExecutionRequest) -> api::SignalWithStartWorkflowExecutionResponse,
        |r| r.request.as_ref().map(|q| Cow::from(&q.workflow_id));
    signal_workflow_execution(SignalWorkflowExecutionRequest) -> api::SignalWorkflowExecutionResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    request_cancel_workflow_execution(RequestCancelWorkflowExecutionRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    terminate_workflow_execution(TerminateWorkflowExecutionRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    update_workflow_execution_options(UpdateWorkflowExecutionOptionsRequest) -> api::UpdateWorkflowExecutionOptionsResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    pause_workflow_execution(PauseWorkflowExecutionRequest) -> Empty,
        |r| r.request.as_ref().map(|q| Cow::from(&q.workflow_id));
    unpause_workflow_execution(UnpauseWorkflowExecutionRequest) -> Empty,
        |r| r.request.as_ref().map(|q| Cow::from(&q.workflow_id));
    complete_nexus_operation(CompleteNexusOperationRequest) -> Empty, |r| of(&r.execution);
    delete_workflow_execution(DeleteWorkflowExecutionRequest) -> Empty,
        |r| of(&r.execution);
    reset_workflow_execution(ResetWorkflowExecutionRequest) -> api::ResetWorkflowExecutionResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    describe_workflow_execution(DescribeWorkflowExecutionRequest) -> api::DescribeWorkflowExecutionResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.execution));
    get_workflow_execution_history(GetWorkflowExecutionHistoryRequest) -> api::GetWorkflowExecutionHistoryResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.execution));
    get_workflow_execution_history_reverse(GetWorkflowExecutionHistoryReverseRequest) -> api::GetWorkflowExecutionHistoryReverseResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.execution));
    query_workflow(QueryWorkflowRequest) -> api::QueryWorkflowResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.execution));
    update_workflow_execution(UpdateWorkflowExecutionRequest) -> api::UpdateWorkflowExecutionResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    poll_workflow_execution_update(PollWorkflowExecutionUpdateRequest) -> api::PollWorkflowExecutionUpdateResponse,
        |r| r.request.as_ref().and_then(|q| q.update_ref.as_ref()).and_then(|u| of(&u.workflow_execution));
    poll_workflow_execution_time_skipping(PollWorkflowExecutionTimeSkippingRequest) -> api::PollWorkflowExecutionTimeSkippingResponse,
        |r| r.request.as_ref().and_then(|q| of(&q.workflow_execution));
    execute_multi_operation(ExecuteMultiOperationRequest) -> api::ExecuteMultiOperationResponse,
        |r| r.start.as_ref().map(|q| Cow::from(&q.workflow_id));
    reset_sticky_task_queue(ResetStickyTaskQueueRequest) -> Empty,
        |r| of(&r.execution);
    respond_workflow_task_completed(RespondWorkflowTaskCompletedRequest) -> api::RespondWorkflowTaskCompletedResponse,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token));
    respond_workflow_task_failed(RespondWorkflowTaskFailedRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token));
    record_activity_task_heartbeat(RecordActivityTaskHeartbeatRequest) -> api::RecordActivityTaskHeartbeatResponse,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token)), retry_within = HEARTBEAT_RETRY_WITHIN;
    respond_activity_task_completed(RespondActivityTaskCompletedRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token));
    respond_activity_task_failed(RespondActivityTaskFailedRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token));
    respond_activity_task_canceled(RespondActivityTaskCanceledRequest) -> Empty,
        |r| r.request.as_ref().and_then(|q| of_token(&q.task_token));
    operate_activities(OperateActivitiesRequest) -> api::UpdateActivityOptionsResponse,
        |r| of(&r.execution);
    record_workflow_task_started(RecordWorkflowTaskStartedRequest) -> api::PollWorkflowTaskQueueResponse,
        |r| of(&r.execution);
    record_activity_task_started(RecordActivityTaskStartedRequest) -> api::PollActivityTaskQueueResponse,
        |r| of(&r.execution);
    check_task(CheckTaskRequest) -> Empty, |r| of(&r.execution);
    record_child_execution_completed(RecordChildExecutionCompletedRequest) -> Empty,
        |r| of(&r.parent_execution);
    schedule_first_workflow_task(ScheduleFirstWorkflowTaskRequest) -> Empty,
        |r| of(&r.execution);
    describe_schedule(DescribeScheduleRequest) -> api::DescribeScheduleResponse,
        |r| of(&r.execution);
    get_context_metadata(GetContextMetadataRequest) -> ContextMetadata, |r| of(&r.execution);
    describe_batch_operation(DescribeBatchOperationRequest) -> api::DescribeBatchOperationResponse,
        |r| of(&r.execution);
    describe_activity_execution(DescribeActivityExecutionRequest) -> api::DescribeActivityExecutionResponse,
        |r| of(&r.execution);
    end_activity_execution(EndActivityExecutionRequest) -> Empty, |r| of(&r.execution);
    describe_standalone_operation(DescribeStandaloneOperationRequest) -> api::DescribeNexusOperationExecutionResponse,
        |r| of(&r.execution);
    end_standalone_operation(EndStandaloneOperationRequest) -> Empty, |r| of(&r.execution);
    update_schedule(UpdateScheduleRequest) -> Empty,
        |r| of(&r.execution);
    patch_schedule(PatchScheduleRequest) -> Empty,
        |r| of(&r.execution);
    record_scheduled_workflow_closed(RecordScheduledWorkflowClosedRequest) -> Empty,
        |r| of(&r.execution);
    rebuild_tasks(RebuildTasksRequest) -> Empty,
        |r| of(&r.execution);
}
