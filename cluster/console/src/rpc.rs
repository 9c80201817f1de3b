//! The unary RPCs that the console calls.

use proto_failover::meridian::failover::v1 as failover;
use proto_messages::{
    Wire,
    meridian::{audit::v1 as audit, taskqueue::v1 as taskqueue},
    temporal::api::workflowservice::v1 as workflow,
};
use proto_replication::{
    meridian::replication::v1 as replication, temporal::server::api::adminservice::v1 as admin,
};

/// A request that knows its gRPC path and its response.
pub(crate) trait Unary: Wire {
    type Response: Wire;
    const PATH: &'static str;
}

macro_rules! service {
    ($service:literal in $module:ident: $($method:literal $request:ident => $response:ident,)*) => {$(
        impl Unary for $module::$request {
            type Response = $module::$response;
            const PATH: &'static str = concat!("/", $service, "/", $method);
        }
    )*};
}

service! { "temporal.api.workflowservice.v1.WorkflowService" in workflow:
    "DescribeNamespace" DescribeNamespaceRequest => DescribeNamespaceResponse,
    "ListNamespaces" ListNamespacesRequest => ListNamespacesResponse,
    "UpdateNamespace" UpdateNamespaceRequest => UpdateNamespaceResponse,
}

service! { "temporal.server.api.adminservice.v1.AdminService" in admin:
    "DescribeMutableState" DescribeMutableStateRequest => DescribeMutableStateResponse,
    "GetDLQMessages" GetDlqMessagesRequest => GetDlqMessagesResponse,
    "GetDLQTasks" GetDlqTasksRequest => GetDlqTasksResponse,
    "GetWorkflowExecutionRawHistoryV2"
        GetWorkflowExecutionRawHistoryV2Request => GetWorkflowExecutionRawHistoryV2Response,
    "ListQueues" ListQueuesRequest => ListQueuesResponse,
}

service! { "meridian.replication.v1.ReplicationExtensionService" in replication:
    "GetReplicationStatus" GetReplicationStatusRequest => GetReplicationStatusResponse,
    "GetVerification" GetVerificationRequest => GetVerificationResponse,
}

service! { "meridian.failover.v1.FailoverService" in failover:
    "AcceptLedger" AcceptLedgerRequest => AcceptLedgerResponse,
    "CreatePlan" CreatePlanRequest => CreatePlanResponse,
    "GetAutomaticFailover" GetAutomaticFailoverRequest => GetAutomaticFailoverResponse,
    "GetClusterFacts" GetClusterFactsRequest => ClusterFacts,
    "GetLedger" GetLedgerRequest => GetLedgerResponse,
    "GetOperation" GetOperationRequest => GetOperationResponse,
    "GetPlan" GetPlanRequest => GetPlanResponse,
    "GetStatus" GetStatusRequest => GetStatusResponse,
    "ListOperations" ListOperationsRequest => ListOperationsResponse,
    "ListPlans" ListPlansRequest => ListPlansResponse,
    "Preflight" PreflightRequest => PreflightResponse,
    "StartOperation" StartOperationRequest => StartOperationResponse,
    "UpdatePlan" UpdatePlanRequest => UpdatePlanResponse,
}

service! { "meridian.taskqueue.v1.TaskQueueService" in taskqueue:
    "ListConcurrencyLimits" ListConcurrencyLimitsRequest => ListConcurrencyLimitsResponse,
}

service! { "meridian.audit.v1.AuditService" in audit:
    "ListAuditEntries" ListAuditEntriesRequest => ListAuditEntriesResponse,
}
