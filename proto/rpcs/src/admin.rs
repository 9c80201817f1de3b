//! The rows of the service that peer clusters, the stock command line and its debugging tool call.

use crate::{Rpc, kinds::*};

#[rustfmt::skip] // a table
pub(crate) const RPCS: &[Rpc] = &[
    // Between clusters.
    served("StreamWorkflowReplicationMessages",   ADMIN_CUSTOM).unlimited(),
    served("GetNamespaceReplicationMessages",     ADMIN_CUSTOM).unlimited(),
    served("GetNamespace",                        ADMIN).unlimited(),
    served("GetWorkflowExecutionRawHistoryV2",    ADMIN_SHARD).unlimited(),
    served("GetWorkflowExecutionRawHistory",      ADMIN_SHARD).unlimited(),
    served("SyncWorkflowState",                   ADMIN_SHARD).unlimited(),
    served("AddTasks",                            ADMIN_CUSTOM).audited(),
    served("ReapplyEvents",                       ADMIN_SHARD).unlimited(),
    served("GetReplicationMessages",              ADMIN).refusing(),
    served("GetDLQReplicationMessages",           ADMIN).refusing(),
    served("ResendReplicationTasks",              ADMIN).refusing(),

    // The cluster and its directory.
    served("DescribeCluster",                     ADMIN).unlimited(),
    served("ListClusters",                        ADMIN),
    served("ListClusterMembers",                  ADMIN),
    served("AddOrUpdateRemoteCluster",            ADMIN).audited(),
    served("RemoveRemoteCluster",                 ADMIN).audited(),
    served("DeepHealthCheck",                     ADMIN),

    // Dead letters: of the namespace queue by the first three, of replication tasks by the others.
    served("GetDLQMessages",                      ADMIN_DEAD_LETTERS),
    served("PurgeDLQMessages",                    ADMIN_DEAD_LETTERS).audited(),
    served("MergeDLQMessages",                    ADMIN_DEAD_LETTERS).audited(),
    served("GetDLQTasks",                         ADMIN_DEAD_LETTERS),
    served("PurgeDLQTasks",                       ADMIN_DEAD_LETTERS).audited(),
    served("MergeDLQTasks",                       ADMIN_DEAD_LETTERS).audited(),
    served("DescribeDLQJob",                      ADMIN_DEAD_LETTERS),
    served("CancelDLQJob",                        ADMIN_DEAD_LETTERS),
    served("ListQueues",                          ADMIN_DEAD_LETTERS),

    // Runs and shards.
    served("DescribeMutableState",                ADMIN_WORKFLOW),
    served("RebuildMutableState",                 ADMIN_WORKFLOW).audited(),
    served("GenerateLastHistoryReplicationTasks", ADMIN_WORKFLOW).audited(),
    served("RefreshWorkflowTasks",                ADMIN_SHARD).audited(),
    served("DeleteWorkflowExecution",             ADMIN).audited(),
    served("ImportWorkflowExecution",             ADMIN_WORKFLOW).audited(),
    served("GetShard",                            ADMIN_SHARD),
    served("CloseShard",                          ADMIN_SHARD).audited(),
    served("ListHistoryTasks",                    ADMIN_SHARD),
    served("RemoveTask",                          ADMIN_SHARD).audited(),
    served("DescribeHistoryHost",                 ADMIN),
    served("StartAdminBatchOperation",            ADMIN).audited(),
    served("MigrateSchedule",                     ADMIN).refusing(),

    // Task queues.
    served("DescribeTaskQueuePartition",          ADMIN),
    served("ForceUnloadTaskQueuePartition",       ADMIN).audited(),
    served("GetTaskQueueTasks",                   ADMIN),
    served("GetTaskQueueUserData",                ADMIN),

    // Search attributes, as older command lines manage them.
    served("AddSearchAttributes",                 ADMIN).audited(),
    served("RemoveSearchAttributes",              ADMIN).audited(),
    served("GetSearchAttributes",                 ADMIN),
];
