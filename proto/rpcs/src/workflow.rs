//! The rows of the public API.

use crate::{Rpc, kinds::*};

const TASK_HAS_ENDED: &str = "The repeat gets NOT_FOUND, as for a task that has timed out, and \
    the worker drops its cached run. A receipt would have to keep the response's new tasks.";
const CALLER_WAITS_IN_MEMORY: &str = "The repeat gets NOT_FOUND. Only the host that dispatched \
    the task knows it, and the caller that waits for it repeats its own call.";
const REPORTS_CURRENT_STATE: &str = "The repeat reports whether the activity is cancelled, paused \
    or ended now, as the next heartbeat would.";

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    // The cluster and its namespaces.
    served("GetSystemInfo",                                SYSTEM).unlimited(),
    served("GetClusterInfo",                               SYSTEM),
    served("GetSearchAttributes",                          SYSTEM),
    served("ListNamespaces",                               SYSTEM),
    served("DescribeNamespace",                            RECORD),
    served("RegisterNamespace",                            CHANGE_RECORD).once(),
    served("UpdateNamespace",                              CHANGE_RECORD).once(),
    served("DeprecateNamespace",                           CHANGE_RECORD).once(),

    // Workflows.
    served("StartWorkflowExecution",                       START).deduplicated().unfenced_success(),
    served("SignalWithStartWorkflowExecution",             START).deduplicated().unfenced_success(),
    served("ExecuteMultiOperation",                        START_AND_UPDATE),
    served("SignalWorkflowExecution",                      ACT).deduplicated().unfenced_success(),
    served("RequestCancelWorkflowExecution",               ACT).deduplicated(),
    served("TerminateWorkflowExecution",                   ACT).once(),
    served("ResetWorkflowExecution",                       ACT).once(),
    served("DeleteWorkflowExecution",                      ACT).once(),
    served("UpdateWorkflowExecution",                      UPDATE).flag("sync_update"),
    served("PollWorkflowExecutionUpdate",                  WAIT).flag("async_update"),
    served("QueryWorkflow",                                QUERY),
    served("DescribeWorkflowExecution",                    READ),
    served("GetWorkflowExecutionHistory",                  HISTORY),
    served("GetWorkflowExecutionHistoryReverse",           READ_LOW),
    served("PauseWorkflowExecution",                       ACT).once().flag("workflow_pause"),
    served("UnpauseWorkflowExecution",                     ACT).once().flag("workflow_pause"),
    served("UpdateWorkflowExecutionOptions",               WRITE).once(),
    served("PollWorkflowExecutionTimeSkipping",            WAIT),

    // Workers and their tasks.
    served("PollWorkflowTaskQueue",                        POLL),
    served("RespondWorkflowTaskCompleted",                 COMPLETE).harmless(TASK_HAS_ENDED),
    served("RespondWorkflowTaskFailed",                    COMPLETE).harmless(TASK_HAS_ENDED),
    served("RespondQueryTaskCompleted",                    COMPLETE_QUERY).harmless(CALLER_WAITS_IN_MEMORY),
    served("ResetStickyTaskQueue",                         WRITE_LOW).repeatable().unfenced_success(),
    served("PollActivityTaskQueue",                        POLL),
    served("RecordActivityTaskHeartbeat",                  COMPLETE).harmless(REPORTS_CURRENT_STATE),
    served("RecordActivityTaskHeartbeatById",              COMPLETE).harmless(REPORTS_CURRENT_STATE),
    served("RespondActivityTaskCompleted",                 COMPLETE).once_per_token(),
    served("RespondActivityTaskCompletedById",             COMPLETE).once(),
    served("RespondActivityTaskFailed",                    COMPLETE).once_per_token(),
    served("RespondActivityTaskFailedById",                COMPLETE).once(),
    served("RespondActivityTaskCanceled",                  COMPLETE).once_per_token(),
    served("RespondActivityTaskCanceledById",              COMPLETE).once(),
    served("ShutdownWorker",                               BEST_EFFORT),
    served("RecordWorkerHeartbeat",                        WRITE_LOW).repeatable().unfenced_success().flag("worker_heartbeats"),
    served("ListWorkers",                                  READ),
    served("CountWorkers",                                 READ),
    served("DescribeWorker",                               READ),
    served("FetchWorkerConfig",                            READ_LOW).refusing(),
    served("UpdateWorkerConfig",                           WRITE_LOW).refusing(),

    // Task queues.
    served("DescribeTaskQueue",                            READ),
    served("ListTaskQueuePartitions",                      READ_LOCAL),
    served("UpdateTaskQueueConfig",                        WRITE).once().audited(),

    // Lists.
    served("ListWorkflowExecutions",                       LIST),
    served("ScanWorkflowExecutions",                       LIST),
    served("ListOpenWorkflowExecutions",                   LIST),
    served("ListClosedWorkflowExecutions",                 LIST),
    served("CountWorkflowExecutions",                      LIST),
    served("ListArchivedWorkflowExecutions",               LIST),

    // Schedules.
    served("CreateSchedule",                               WRITE).once().flag("supports_schedules"),
    served("DescribeSchedule",                             READ).flag("supports_schedules"),
    served("UpdateSchedule",                               WRITE).once().flag("supports_schedules"),
    served("PatchSchedule",                                WRITE).once().flag("supports_schedules"),
    served("DeleteSchedule",                               WRITE).once().flag("supports_schedules"),
    served("ListSchedules",                                LIST).flag("supports_schedules"),
    served("CountSchedules",                               LIST),
    served("ListScheduleMatchingTimes",                    READ),

    // Batches.
    served("StartBatchOperation",                          WRITE).once(),
    served("StopBatchOperation",                           WRITE).once(),
    served("DescribeBatchOperation",                       READ),
    served("ListBatchOperations",                          LIST),

    // Activities of workflows, under the older names.
    served("PauseActivity",                                WRITE).once(),
    served("UnpauseActivity",                              WRITE).once(),
    served("ResetActivity",                                WRITE).once(),
    served("UpdateActivityOptions",                        WRITE).once(),

    // Activities, in a workflow or without one.
    served("PauseActivityExecution",                       ACT).once(),
    served("UnpauseActivityExecution",                     ACT).once(),
    served("ResetActivityExecution",                       ACT).once(),
    served("UpdateActivityExecutionOptions",               ACT).once(),
    served("StartActivityExecution",                       START).deduplicated().flag("standalone_activities"),
    served("DescribeActivityExecution",                    HISTORY).flag("standalone_activities"),
    served("PollActivityExecution",                        WAIT).flag("standalone_activities"),
    served("ListActivityExecutions",                       LIST).flag("standalone_activities"),
    served("CountActivityExecutions",                      LIST).flag("standalone_activities"),
    served("RequestCancelActivityExecution",               ACT).once().flag("standalone_activities"),
    served("TerminateActivityExecution",                   ACT).once().flag("standalone_activities"),
    served("DeleteActivityExecution",                      ACT).once().flag("standalone_activities"),

    // Nexus.
    served("PollNexusTaskQueue",                           POLL).flag("nexus"),
    served("RespondNexusTaskCompleted",                    COMPLETE_NEXUS).harmless(CALLER_WAITS_IN_MEMORY).flag("nexus"),
    served("RespondNexusTaskFailed",                       COMPLETE_NEXUS).harmless(CALLER_WAITS_IN_MEMORY).flag("nexus"),
    served("StartNexusOperationExecution",                 START).once().flag("standalone_nexus_operation"),
    served("DescribeNexusOperationExecution",              HISTORY).flag("standalone_nexus_operation"),
    served("PollNexusOperationExecution",                  WAIT).flag("standalone_nexus_operation"),
    served("ListNexusOperationExecutions",                 LIST).flag("standalone_nexus_operation"),
    served("CountNexusOperationExecutions",                LIST).flag("standalone_nexus_operation"),
    served("RequestCancelNexusOperationExecution",         ACT).once().flag("standalone_nexus_operation"),
    served("TerminateNexusOperationExecution",             ACT).once().flag("standalone_nexus_operation"),
    served("DeleteNexusOperationExecution",                ACT).once().flag("standalone_nexus_operation"),

    // Worker deployments.
    served("ListWorkerDeployments",                        LIST),
    served("DescribeWorkerDeployment",                     READ),
    served("DescribeWorkerDeploymentVersion",              READ),
    served("SetWorkerDeploymentCurrentVersion",            WRITE).once(),
    served("SetWorkerDeploymentRampingVersion",            WRITE).once(),
    served("SetWorkerDeploymentManager",                   WRITE).once(),
    served("UpdateWorkerDeploymentVersionMetadata",        WRITE).once(),
    served("DeleteWorkerDeployment",                       WRITE).once(),
    served("DeleteWorkerDeploymentVersion",                WRITE).once(),
    served("CreateWorkerDeployment",                       WRITE).once().flag("server_scaled_deployments"),
    served("CreateWorkerDeploymentVersion",                WRITE).once().flag("server_scaled_deployments"),
    served("UpdateWorkerDeploymentVersionComputeConfig",   WRITE).flag("server_scaled_deployments").refusing(),
    served("ValidateWorkerDeploymentVersionComputeConfig", READ).flag("server_scaled_deployments").refusing(),

    // Versioning before worker deployments.
    served("UpdateWorkerBuildIdCompatibility",             WRITE).flag("build_id_based_versioning").refusing(),
    served("GetWorkerBuildIdCompatibility",                READ).flag("build_id_based_versioning").refusing(),
    served("UpdateWorkerVersioningRules",                  WRITE).refusing(),
    served("GetWorkerVersioningRules",                     READ).refusing(),
    served("GetWorkerTaskReachability",                    LIST).refusing(),
    served("DescribeDeployment",                           READ).refusing(),
    served("ListDeployments",                              LIST).refusing(),
    served("GetDeploymentReachability",                    LIST).refusing(),
    served("GetCurrentDeployment",                         READ).refusing(),
    served("SetCurrentDeployment",                         WRITE).refusing(),

    // Workflow rules.
    served("CreateWorkflowRule",                           WRITE).once(),
    served("DescribeWorkflowRule",                         READ),
    served("DeleteWorkflowRule",                           WRITE).once(),
    served("ListWorkflowRules",                            READ),
    served("TriggerWorkflowRule",                          WRITE).refusing(),
];
