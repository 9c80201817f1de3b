//! The rows of the public API.

use crate::{Rpc, kinds::*};

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    // The cluster and its namespaces.
    served("GetSystemInfo",                                SYSTEM).unlimited(),
    served("GetClusterInfo",                               SYSTEM),
    served("GetSearchAttributes",                          SYSTEM),
    served("ListNamespaces",                               SYSTEM),
    served("DescribeNamespace",                            RECORD),
    served("RegisterNamespace",                            CHANGE_RECORD),
    served("UpdateNamespace",                              CHANGE_RECORD),
    served("DeprecateNamespace",                           CHANGE_RECORD),

    // Workflows.
    served("StartWorkflowExecution",                       START).deduplicated().unfenced_success(),
    served("SignalWithStartWorkflowExecution",             START).deduplicated().unfenced_success(),
    served("ExecuteMultiOperation",                        START_AND_UPDATE),
    served("SignalWorkflowExecution",                      ACT).deduplicated().unfenced_success(),
    served("RequestCancelWorkflowExecution",               ACT).deduplicated(),
    served("TerminateWorkflowExecution",                   ACT),
    served("ResetWorkflowExecution",                       ACT),
    served("DeleteWorkflowExecution",                      ACT),
    served("UpdateWorkflowExecution",                      UPDATE).flag("sync_update"),
    served("PollWorkflowExecutionUpdate",                  WAIT).flag("async_update"),
    served("QueryWorkflow",                                QUERY),
    served("DescribeWorkflowExecution",                    READ),
    served("GetWorkflowExecutionHistory",                  HISTORY),
    served("GetWorkflowExecutionHistoryReverse",           READ_LOW),
    served("PauseWorkflowExecution",                       ACT).flag("workflow_pause"),
    served("UnpauseWorkflowExecution",                     ACT).flag("workflow_pause"),
    served("UpdateWorkflowExecutionOptions",               WRITE),
    served("PollWorkflowExecutionTimeSkipping",            WAIT),

    // Workers and their tasks.
    served("PollWorkflowTaskQueue",                        POLL),
    served("RespondWorkflowTaskCompleted",                 COMPLETE).repeatable(),
    served("RespondWorkflowTaskFailed",                    COMPLETE).repeatable(),
    served("RespondQueryTaskCompleted",                    COMPLETE_QUERY).repeatable(),
    served("ResetStickyTaskQueue",                         WRITE_LOW).repeatable().unfenced_success(),
    served("PollActivityTaskQueue",                        POLL),
    served("RecordActivityTaskHeartbeat",                  COMPLETE).repeatable(),
    served("RecordActivityTaskHeartbeatById",              COMPLETE),
    served("RespondActivityTaskCompleted",                 COMPLETE).repeatable(),
    served("RespondActivityTaskCompletedById",             COMPLETE),
    served("RespondActivityTaskFailed",                    COMPLETE).repeatable(),
    served("RespondActivityTaskFailedById",                COMPLETE),
    served("RespondActivityTaskCanceled",                  COMPLETE).repeatable(),
    served("RespondActivityTaskCanceledById",              COMPLETE),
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
    served("UpdateTaskQueueConfig",                        WRITE),

    // Lists.
    served("ListWorkflowExecutions",                       LIST),
    served("ScanWorkflowExecutions",                       LIST),
    served("ListOpenWorkflowExecutions",                   LIST),
    served("ListClosedWorkflowExecutions",                 LIST),
    served("CountWorkflowExecutions",                      LIST),
    served("ListArchivedWorkflowExecutions",               LIST),

    // Schedules.
    served("CreateSchedule",                               WRITE).flag("supports_schedules"),
    served("DescribeSchedule",                             READ).flag("supports_schedules"),
    served("UpdateSchedule",                               WRITE).flag("supports_schedules"),
    served("PatchSchedule",                                WRITE).flag("supports_schedules"),
    served("DeleteSchedule",                               WRITE).flag("supports_schedules"),
    served("ListSchedules",                                LIST).flag("supports_schedules"),
    served("CountSchedules",                               LIST),
    served("ListScheduleMatchingTimes",                    READ),

    // Batches.
    served("StartBatchOperation",                          WRITE),
    served("StopBatchOperation",                           WRITE),
    served("DescribeBatchOperation",                       READ),
    served("ListBatchOperations",                          LIST),

    // Activities of workflows, under the older names.
    served("PauseActivity",                                WRITE),
    served("UnpauseActivity",                              WRITE),
    served("ResetActivity",                                WRITE),
    served("UpdateActivityOptions",                        WRITE),

    // Activities, in a workflow or without one.
    served("PauseActivityExecution",                       ACT),
    served("UnpauseActivityExecution",                     ACT),
    served("ResetActivityExecution",                       ACT),
    served("UpdateActivityExecutionOptions",               ACT),
    served("StartActivityExecution",                       START).deduplicated().flag("standalone_activities"),
    served("DescribeActivityExecution",                    HISTORY).flag("standalone_activities"),
    served("PollActivityExecution",                        WAIT).flag("standalone_activities"),
    served("ListActivityExecutions",                       LIST).flag("standalone_activities"),
    served("CountActivityExecutions",                      LIST).flag("standalone_activities"),
    served("RequestCancelActivityExecution",               ACT).flag("standalone_activities"),
    served("TerminateActivityExecution",                   ACT).flag("standalone_activities"),
    served("DeleteActivityExecution",                      ACT).flag("standalone_activities"),

    // Nexus.
    served("PollNexusTaskQueue",                           POLL).flag("nexus"),
    served("RespondNexusTaskCompleted",                    COMPLETE_NEXUS).repeatable().flag("nexus"),
    served("RespondNexusTaskFailed",                       COMPLETE_NEXUS).repeatable().flag("nexus"),
    served("StartNexusOperationExecution",                 START).flag("standalone_nexus_operation"),
    served("DescribeNexusOperationExecution",              HISTORY).flag("standalone_nexus_operation"),
    served("PollNexusOperationExecution",                  WAIT).flag("standalone_nexus_operation"),
    served("ListNexusOperationExecutions",                 LIST).flag("standalone_nexus_operation"),
    served("CountNexusOperationExecutions",                LIST).flag("standalone_nexus_operation"),
    served("RequestCancelNexusOperationExecution",         ACT).flag("standalone_nexus_operation"),
    served("TerminateNexusOperationExecution",             ACT).flag("standalone_nexus_operation"),
    served("DeleteNexusOperationExecution",                ACT).flag("standalone_nexus_operation"),

    // Worker deployments.
    served("ListWorkerDeployments",                        LIST),
    served("DescribeWorkerDeployment",                     READ),
    served("DescribeWorkerDeploymentVersion",              READ),
    served("SetWorkerDeploymentCurrentVersion",            WRITE),
    served("SetWorkerDeploymentRampingVersion",            WRITE),
    served("SetWorkerDeploymentManager",                   WRITE),
    served("UpdateWorkerDeploymentVersionMetadata",        WRITE),
    served("DeleteWorkerDeployment",                       WRITE),
    served("DeleteWorkerDeploymentVersion",                WRITE),
    served("CreateWorkerDeployment",                       WRITE).flag("server_scaled_deployments"),
    served("CreateWorkerDeploymentVersion",                WRITE).flag("server_scaled_deployments"),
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
    served("CreateWorkflowRule",                           WRITE),
    served("DescribeWorkflowRule",                         READ),
    served("DeleteWorkflowRule",                           WRITE),
    served("ListWorkflowRules",                            READ),
    served("TriggerWorkflowRule",                          WRITE).refusing(),
];
