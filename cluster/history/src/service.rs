//! The gRPC face of the service: each RPC is one call into [`crate::api`].

use std::sync::Arc;

use proto_async_impl::async_impl;
use proto_messages::{meridian::history::v1::*, temporal::api::workflowservice::v1 as public};
use proto_services::meridian::history::v1::history_service_server::HistoryService as Rpc;
use tonic::{Request, Response, Status};

use cluster_rpc::{
    deadline::timeout_of,
    quota::{Priority, ServiceQuota},
};

use crate::{
    api,
    engine::{Engine, HistoryDeps},
    settings::{HOST_RATE, NAMESPACE_RATE},
};

/// The history service. Cheap to clone.
#[derive(Clone)]
pub struct HistoryService {
    engine: Engine,
    quota: Arc<ServiceQuota>,
}

impl HistoryService {
    /// A service over these.
    pub fn new(deps: HistoryDeps) -> Arc<Self> {
        let quota = ServiceQuota::new(
            deps.settings.clone(),
            deps.clock.clone(),
            &HOST_RATE,
            &NAMESPACE_RATE,
        );
        Arc::new(Self {
            quota: Arc::new(quota),
            engine: Engine::new(deps),
        })
    }

    /// Holds a call to the rate limits. What workers and other runs report goes first, new work last.
    fn admit(&self, rpc: &'static str, namespace_id: &str) -> Result<(), Status> {
        let priority = match rpc.split('_').next() {
            Some("respond" | "record" | "complete") => Priority::Progress,
            Some("start") => Priority::Start,
            _ => Priority::Event,
        };
        let registry = &self.engine.deps.registry;
        let name = || registry.by_id(&namespace_id.into()).map(|n| n.name.clone());
        let admitted = self.quota.admit(priority, name);
        if admitted.is_err() {
            self.engine.meters.begin(rpc).end(&admitted);
        }
        admitted
    }
}

/// Each line: RPC, request, answer, and who serves it; `timeout` for those that need the caller's.
macro_rules! serve {
    ($($method:ident($request:ty $(, $timeout:ident)?) -> $answer:ty, $call:path;)*) => {
        #[async_impl]
        impl Rpc for HistoryService {
            $(async fn $method(&self, request: Request<$request>) -> Result<Response<$answer>, Status> {
                self.admit(stringify!($method), &request.get_ref().namespace_id)?;
                $(let $timeout = timeout_of(request.metadata());)?
                // Not a helper that takes the future: that would hold and copy it twice.
                let serving = self.engine.meters.begin(stringify!($method));
                let engine = self.engine.for_call(request.metadata());
                let answer = $call(&engine, request.into_inner() $(, $timeout)?).await;
                serving.end(&answer);
                answer.map(Response::new)
            })*

            async fn probe_host(&self, _: Request<Empty>) -> Result<Response<ProbeHostResponse>, Status> {
                Ok(Response::new(api::admin::probe_host(&self.engine).await))
            }

            async fn await_visibility(
                &self,
                request: Request<AwaitVisibilityRequest>,
            ) -> Result<Response<AwaitVisibilityResponse>, Status> {
                api::admin::await_visibility(&self.engine, request.into_inner()).await.map(Response::new)
            }

            // No quota applies, because a refused poll would end the session and pause its task queue.
            async fn open_slot_session(
                &self,
                request: Request<OpenSlotSessionRequest>,
            ) -> Result<Response<OpenSlotSessionResponse>, Status> {
                api::slots::open_session(&self.engine, request.into_inner()).await.map(Response::new)
            }

            async fn poll_slot_session(
                &self,
                request: Request<PollSlotSessionRequest>,
            ) -> Result<Response<PollSlotSessionResponse>, Status> {
                api::slots::poll_session(&self.engine, request.into_inner()).await.map(Response::new)
            }

            async fn describe_shards(
                &self,
                request: Request<DescribeShardsRequest>,
            ) -> Result<Response<DescribeShardsResponse>, Status> {
                let serving = self.engine.meters.begin("describe_shards");
                let answer = api::admin::describe_shards(&self.engine, request.into_inner()).await;
                serving.end(&answer);
                answer.map(Response::new)
            }
        }
    };
}

serve! {
    start_workflow_execution(StartWorkflowExecutionRequest, timeout) -> public::StartWorkflowExecutionResponse,
        api::start::start;
    signal_with_start_workflow_execution(SignalWithStartWorkflowExecutionRequest, timeout) -> public::SignalWithStartWorkflowExecutionResponse,
        api::start::signal_with_start;
    execute_multi_operation(ExecuteMultiOperationRequest, timeout) -> public::ExecuteMultiOperationResponse,
        api::start::update_with_start;
    get_workflow_execution_history(GetWorkflowExecutionHistoryRequest, timeout) -> public::GetWorkflowExecutionHistoryResponse,
        api::get_history::get_history;
    query_workflow(QueryWorkflowRequest, timeout) -> public::QueryWorkflowResponse, api::query::query;
    signal_workflow_execution(SignalWorkflowExecutionRequest) -> public::SignalWorkflowExecutionResponse, api::signal::signal;
    request_cancel_workflow_execution(RequestCancelWorkflowExecutionRequest) -> Empty,
        api::cancel::cancel;
    terminate_workflow_execution(TerminateWorkflowExecutionRequest) -> Empty,
        api::terminate::terminate;
    update_workflow_execution_options(UpdateWorkflowExecutionOptionsRequest) -> public::UpdateWorkflowExecutionOptionsResponse,
        api::options::update;
    pause_workflow_execution(PauseWorkflowExecutionRequest) -> Empty, api::pause::pause;
    unpause_workflow_execution(UnpauseWorkflowExecutionRequest) -> Empty, api::pause::unpause;
    complete_nexus_operation(CompleteNexusOperationRequest) -> Empty, api::nexus::complete;
    delete_workflow_execution(DeleteWorkflowExecutionRequest) -> Empty, api::delete::delete;
    reset_workflow_execution(ResetWorkflowExecutionRequest) -> public::ResetWorkflowExecutionResponse,
        api::reset::reset;
    describe_workflow_execution(DescribeWorkflowExecutionRequest) -> public::DescribeWorkflowExecutionResponse,
        api::describe::describe;
    get_workflow_execution_history_reverse(GetWorkflowExecutionHistoryReverseRequest) -> public::GetWorkflowExecutionHistoryReverseResponse,
        api::get_history::reverse;
    update_workflow_execution(UpdateWorkflowExecutionRequest) -> public::UpdateWorkflowExecutionResponse,
        api::update::update;
    poll_workflow_execution_update(PollWorkflowExecutionUpdateRequest) -> public::PollWorkflowExecutionUpdateResponse,
        api::update::poll;
    poll_workflow_execution_time_skipping(PollWorkflowExecutionTimeSkippingRequest, timeout) -> public::PollWorkflowExecutionTimeSkippingResponse,
        api::time_skipping::poll;
    reset_sticky_task_queue(ResetStickyTaskQueueRequest) -> Empty,
        api::workflow_task::reset_sticky;
    respond_workflow_task_completed(RespondWorkflowTaskCompletedRequest) -> public::RespondWorkflowTaskCompletedResponse,
        api::workflow_task::completed;
    respond_workflow_task_failed(RespondWorkflowTaskFailedRequest) -> Empty,
        api::workflow_task::failed;
    record_activity_task_heartbeat(RecordActivityTaskHeartbeatRequest) -> public::RecordActivityTaskHeartbeatResponse,
        api::activity::heartbeat;
    respond_activity_task_completed(RespondActivityTaskCompletedRequest) -> Empty,
        api::activity::completed;
    respond_activity_task_failed(RespondActivityTaskFailedRequest) -> Empty,
        api::activity::failed;
    respond_activity_task_canceled(RespondActivityTaskCanceledRequest) -> Empty,
        api::activity::canceled;
    operate_activities(OperateActivitiesRequest) -> public::UpdateActivityOptionsResponse,
        api::operate_activities::operate;
    record_workflow_task_started(RecordWorkflowTaskStartedRequest) -> public::PollWorkflowTaskQueueResponse,
        api::workflow_task::started;
    check_task(CheckTaskRequest) -> Empty, api::check_task::check_task;
    record_activity_task_started(RecordActivityTaskStartedRequest) -> public::PollActivityTaskQueueResponse,
        api::activity::started;
    record_child_execution_completed(RecordChildExecutionCompletedRequest) -> Empty,
        api::child::record_completed;
    schedule_first_workflow_task(ScheduleFirstWorkflowTaskRequest) -> Empty,
        api::child::schedule_first_workflow_task;
    describe_schedule(DescribeScheduleRequest) -> public::DescribeScheduleResponse,
        api::schedule::describe;
    update_schedule(UpdateScheduleRequest) -> Empty, api::schedule::update;
    patch_schedule(PatchScheduleRequest) -> Empty, api::schedule::patch;
    record_scheduled_workflow_closed(RecordScheduledWorkflowClosedRequest) -> Empty,
        api::schedule::record_closed;
    get_context_metadata(GetContextMetadataRequest) -> ContextMetadata, api::context_metadata::get;
    describe_batch_operation(DescribeBatchOperationRequest) -> public::DescribeBatchOperationResponse,
        api::batch::describe;
    describe_activity_execution(DescribeActivityExecutionRequest, timeout) -> public::DescribeActivityExecutionResponse,
        api::standalone::describe;
    end_activity_execution(EndActivityExecutionRequest) -> Empty, api::standalone::end;
    describe_standalone_operation(DescribeStandaloneOperationRequest, timeout) -> public::DescribeNexusOperationExecutionResponse,
        api::standalone_operation::describe;
    end_standalone_operation(EndStandaloneOperationRequest) -> Empty, api::standalone_operation::end;
    rebuild_tasks(RebuildTasksRequest) -> Empty, api::admin::rebuild_tasks;
}
