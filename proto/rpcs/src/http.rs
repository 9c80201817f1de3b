//! The routes of the HTTP API, as Temporal's API annotates its RPCs. Each is served twice: as it stands here, and below
//! `/api/v1`. A name in braces stands for a segment, and names the request's field that it goes to; a request with a body
//! brings all others there, one without in its query.

/// A way to call an RPC by HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The method.
    pub method: Method,
    /// The RPC.
    pub rpc: &'static str,
    /// The path.
    pub path: &'static str,
    /// The path below `/api/v1`, where it is another one.
    pub below_v1: Option<&'static str>,
}

/// The methods in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Reads.
    Get,
    /// Has a body.
    Post,
    /// Deletes.
    Delete,
}

use Method::{Delete, Get, Post};

impl Route {
    const fn new(method: Method, rpc: &'static str, path: &'static str) -> Self {
        Self {
            method,
            rpc,
            path,
            below_v1: None,
        }
    }

    const fn v1(self, path: &'static str) -> Self {
        Self {
            below_v1: Some(path),
            ..self
        }
    }
}

/// All routes.
#[rustfmt::skip] // a table
pub const ROUTES: &[Route] = &[
    Route::new(Post, "RegisterNamespace", "/cluster/namespaces").v1("/namespaces"),
    Route::new(Get, "DescribeNamespace", "/cluster/namespaces/{namespace}").v1("/namespaces/{namespace}"),
    Route::new(Get, "ListNamespaces", "/cluster/namespaces").v1("/namespaces"),
    Route::new(Post, "UpdateNamespace", "/cluster/namespaces/{namespace}/update").v1("/namespaces/{namespace}/update"),
    Route::new(Post, "StartWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_id}"),
    Route::new(Get, "GetWorkflowExecutionHistory", "/namespaces/{namespace}/workflows/{execution.workflow_id}/history"),
    Route::new(Get, "GetWorkflowExecutionHistoryReverse", "/namespaces/{namespace}/workflows/{execution.workflow_id}/history-reverse"),
    Route::new(Post, "RecordActivityTaskHeartbeat", "/namespaces/{namespace}/activity-heartbeat"),
    Route::new(Post, "RecordActivityTaskHeartbeatById", "/namespaces/{namespace}/activities/{activity_id}/heartbeat"),
    Route::new(Post, "RecordActivityTaskHeartbeatById", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/heartbeat"),
    Route::new(Post, "RespondActivityTaskCompleted", "/namespaces/{namespace}/activity-complete"),
    Route::new(Post, "RespondActivityTaskCompletedById", "/namespaces/{namespace}/activities/{activity_id}/complete"),
    Route::new(Post, "RespondActivityTaskCompletedById", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/complete"),
    Route::new(Post, "RespondActivityTaskFailed", "/namespaces/{namespace}/activity-fail"),
    Route::new(Post, "RespondActivityTaskFailedById", "/namespaces/{namespace}/activities/{activity_id}/fail"),
    Route::new(Post, "RespondActivityTaskFailedById", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/fail"),
    Route::new(Post, "RespondActivityTaskCanceled", "/namespaces/{namespace}/activity-resolve-as-canceled"),
    Route::new(Post, "RespondActivityTaskCanceledById", "/namespaces/{namespace}/activities/{activity_id}/resolve-as-canceled"),
    Route::new(Post, "RespondActivityTaskCanceledById", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/resolve-as-canceled"),
    Route::new(Post, "RequestCancelWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/cancel"),
    Route::new(Post, "SignalWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/signal/{signal_name}"),
    Route::new(Post, "SignalWithStartWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_id}/signal-with-start/{signal_name}"),
    Route::new(Post, "ResetWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/reset"),
    Route::new(Post, "TerminateWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/terminate"),
    Route::new(Get, "ListWorkflowExecutions", "/namespaces/{namespace}/workflows"),
    Route::new(Get, "ListArchivedWorkflowExecutions", "/namespaces/{namespace}/archived-workflows"),
    Route::new(Get, "CountWorkflowExecutions", "/namespaces/{namespace}/workflow-count"),
    Route::new(Post, "QueryWorkflow", "/namespaces/{namespace}/workflows/{execution.workflow_id}/query/{query.query_type}"),
    Route::new(Get, "DescribeWorkflowExecution", "/namespaces/{namespace}/workflows/{execution.workflow_id}"),
    Route::new(Get, "DescribeTaskQueue", "/namespaces/{namespace}/task-queues/{task_queue.name}"),
    Route::new(Get, "GetClusterInfo", "/cluster").v1("/cluster-info"),
    Route::new(Get, "GetSystemInfo", "/system-info"),
    Route::new(Post, "CreateSchedule", "/namespaces/{namespace}/schedules/{schedule_id}"),
    Route::new(Get, "DescribeSchedule", "/namespaces/{namespace}/schedules/{schedule_id}"),
    Route::new(Post, "UpdateSchedule", "/namespaces/{namespace}/schedules/{schedule_id}/update"),
    Route::new(Post, "PatchSchedule", "/namespaces/{namespace}/schedules/{schedule_id}/patch"),
    Route::new(Get, "ListScheduleMatchingTimes", "/namespaces/{namespace}/schedules/{schedule_id}/matching-times"),
    Route::new(Delete, "DeleteSchedule", "/namespaces/{namespace}/schedules/{schedule_id}"),
    Route::new(Get, "ListSchedules", "/namespaces/{namespace}/schedules"),
    Route::new(Get, "CountSchedules", "/namespaces/{namespace}/schedule-count"),
    Route::new(Get, "GetWorkerBuildIdCompatibility", "/namespaces/{namespace}/task-queues/{task_queue}/worker-build-id-compatibility"),
    Route::new(Get, "GetWorkerVersioningRules", "/namespaces/{namespace}/task-queues/{task_queue}/worker-versioning-rules"),
    Route::new(Get, "GetWorkerTaskReachability", "/namespaces/{namespace}/worker-task-reachability"),
    Route::new(Get, "DescribeDeployment", "/namespaces/{namespace}/deployments/{deployment.series_name}/{deployment.build_id}"),
    Route::new(Get, "DescribeWorkerDeploymentVersion", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}/{deployment_version.build_id}"),
    Route::new(Get, "ListDeployments", "/namespaces/{namespace}/deployments"),
    Route::new(Get, "GetDeploymentReachability", "/namespaces/{namespace}/deployments/{deployment.series_name}/{deployment.build_id}/reachability"),
    Route::new(Get, "GetCurrentDeployment", "/namespaces/{namespace}/current-deployment/{series_name}"),
    Route::new(Post, "SetCurrentDeployment", "/namespaces/{namespace}/current-deployment/{deployment.series_name}"),
    Route::new(Post, "SetWorkerDeploymentCurrentVersion", "/namespaces/{namespace}/worker-deployments/{deployment_name}/set-current-version"),
    Route::new(Get, "DescribeWorkerDeployment", "/namespaces/{namespace}/worker-deployments/{deployment_name}"),
    Route::new(Delete, "DeleteWorkerDeployment", "/namespaces/{namespace}/worker-deployments/{deployment_name}"),
    Route::new(Delete, "DeleteWorkerDeploymentVersion", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}/{deployment_version.build_id}"),
    Route::new(Post, "SetWorkerDeploymentRampingVersion", "/namespaces/{namespace}/worker-deployments/{deployment_name}/set-ramping-version"),
    Route::new(Get, "ListWorkerDeployments", "/namespaces/{namespace}/worker-deployments"),
    Route::new(Post, "CreateWorkerDeployment", "/namespaces/{namespace}/worker-deployments/{deployment_name}"),
    Route::new(Post, "CreateWorkerDeploymentVersion", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}"),
    Route::new(Post, "UpdateWorkerDeploymentVersionComputeConfig", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}/{deployment_version.build_id}/update-compute-config"),
    Route::new(Post, "ValidateWorkerDeploymentVersionComputeConfig", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}/{deployment_version.build_id}/validate-compute-config"),
    Route::new(Post, "UpdateWorkerDeploymentVersionMetadata", "/namespaces/{namespace}/worker-deployment-versions/{deployment_version.deployment_name}/{deployment_version.build_id}/update-metadata"),
    Route::new(Post, "SetWorkerDeploymentManager", "/namespaces/{namespace}/worker-deployments/{deployment_name}/set-manager"),
    Route::new(Post, "UpdateWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/update/{request.input.name}"),
    Route::new(Post, "StartBatchOperation", "/namespaces/{namespace}/batch-operations/{job_id}"),
    Route::new(Post, "StopBatchOperation", "/namespaces/{namespace}/batch-operations/{job_id}/stop"),
    Route::new(Get, "DescribeBatchOperation", "/namespaces/{namespace}/batch-operations/{job_id}"),
    Route::new(Get, "ListBatchOperations", "/namespaces/{namespace}/batch-operations"),
    Route::new(Post, "UpdateActivityOptions", "/namespaces/{namespace}/activities-deprecated/update-options"),
    Route::new(Post, "UpdateWorkflowExecutionOptions", "/namespaces/{namespace}/workflows/{workflow_execution.workflow_id}/update-options"),
    Route::new(Post, "PauseActivity", "/namespaces/{namespace}/activities-deprecated/pause"),
    Route::new(Post, "UnpauseActivity", "/namespaces/{namespace}/activities-deprecated/unpause"),
    Route::new(Post, "ResetActivity", "/namespaces/{namespace}/activities-deprecated/reset"),
    Route::new(Post, "CreateWorkflowRule", "/namespaces/{namespace}/workflow-rules"),
    Route::new(Get, "DescribeWorkflowRule", "/namespaces/{namespace}/workflow-rules/{rule_id}"),
    Route::new(Delete, "DeleteWorkflowRule", "/namespaces/{namespace}/workflow-rules/{rule_id}"),
    Route::new(Get, "ListWorkflowRules", "/namespaces/{namespace}/workflow-rules"),
    Route::new(Post, "TriggerWorkflowRule", "/namespaces/{namespace}/workflows/{execution.workflow_id}/trigger-rule"),
    Route::new(Post, "RecordWorkerHeartbeat", "/namespaces/{namespace}/workers/heartbeat"),
    Route::new(Get, "ListWorkers", "/namespaces/{namespace}/workers"),
    Route::new(Get, "CountWorkers", "/namespaces/{namespace}/worker-count"),
    Route::new(Post, "UpdateTaskQueueConfig", "/namespaces/{namespace}/task-queues/{task_queue}/update-config"),
    Route::new(Post, "FetchWorkerConfig", "/namespaces/{namespace}/workers/fetch-config"),
    Route::new(Post, "UpdateWorkerConfig", "/namespaces/{namespace}/workers/update-config"),
    Route::new(Get, "DescribeWorker", "/namespaces/{namespace}/workers/describe/{worker_instance_key}"),
    Route::new(Post, "PauseWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_id}/pause"),
    Route::new(Post, "UnpauseWorkflowExecution", "/namespaces/{namespace}/workflows/{workflow_id}/unpause"),
    Route::new(Post, "StartActivityExecution", "/namespaces/{namespace}/activities/{activity_id}"),
    Route::new(Post, "StartNexusOperationExecution", "/namespaces/{namespace}/nexus-operations/{operation_id}"),
    Route::new(Get, "DescribeActivityExecution", "/namespaces/{namespace}/activities/{activity_id}"),
    Route::new(Get, "DescribeNexusOperationExecution", "/namespaces/{namespace}/nexus-operations/{operation_id}"),
    Route::new(Get, "PollActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/outcome"),
    Route::new(Get, "PollNexusOperationExecution", "/namespaces/{namespace}/nexus-operations/{operation_id}/poll"),
    Route::new(Get, "ListActivityExecutions", "/namespaces/{namespace}/activities"),
    Route::new(Get, "ListNexusOperationExecutions", "/namespaces/{namespace}/nexus-operations"),
    Route::new(Get, "CountActivityExecutions", "/namespaces/{namespace}/activity-count"),
    Route::new(Get, "CountNexusOperationExecutions", "/namespaces/{namespace}/nexus-operation-count"),
    Route::new(Post, "RequestCancelActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/cancel"),
    Route::new(Post, "RequestCancelNexusOperationExecution", "/namespaces/{namespace}/nexus-operations/{operation_id}/cancel"),
    Route::new(Post, "TerminateActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/terminate"),
    Route::new(Post, "PauseActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/pause"),
    Route::new(Post, "PauseActivityExecution", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/pause"),
    Route::new(Post, "ResetActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/reset"),
    Route::new(Post, "ResetActivityExecution", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/reset"),
    Route::new(Post, "UnpauseActivityExecution", "/namespaces/{namespace}/activities/{activity_id}/unpause"),
    Route::new(Post, "UnpauseActivityExecution", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/unpause"),
    Route::new(Post, "UpdateActivityExecutionOptions", "/namespaces/{namespace}/activities/{activity_id}/update-options"),
    Route::new(Post, "UpdateActivityExecutionOptions", "/namespaces/{namespace}/workflows/{workflow_id}/activities/{activity_id}/update-options"),
    Route::new(Post, "TerminateNexusOperationExecution", "/namespaces/{namespace}/nexus-operations/{operation_id}/terminate"),
    Route::new(Get, "ListSearchAttributes", "/cluster/namespaces/{namespace}/search-attributes").v1("/namespaces/{namespace}/search-attributes"),
    Route::new(Get, "GetNexusEndpoint", "/cluster/nexus/endpoints/{id}").v1("/nexus/endpoints/{id}"),
    Route::new(Post, "CreateNexusEndpoint", "/cluster/nexus/endpoints").v1("/nexus/endpoints"),
    Route::new(Post, "UpdateNexusEndpoint", "/cluster/nexus/endpoints/{id}/update").v1("/nexus/endpoints/{id}/update"),
    Route::new(Delete, "DeleteNexusEndpoint", "/cluster/nexus/endpoints/{id}").v1("/nexus/endpoints/{id}"),
    Route::new(Get, "ListNexusEndpoints", "/cluster/nexus/endpoints").v1("/nexus/endpoints"),
    Route::new(Get, "Preflight", "/namespaces/{namespace}/preflight"),
    Route::new(Post, "StartOperation", "/namespaces/{namespace}/failovers"),
    Route::new(Get, "GetLedger", "/namespaces/{namespace}/ledger"),
    Route::new(Get, "ListOperations", "/namespaces/{namespace}/failovers"),
    Route::new(Get, "GetOperation", "/namespaces/{namespace}/failovers/{id}"),
];

/// Meridian's own service with routes. The other routes belong to Temporal's services.
pub const FAILOVER_SERVICE: &str = "meridian.failover.v1.FailoverService";
