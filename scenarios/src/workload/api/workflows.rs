//! Operator commands on workflows, and workflow ids that both sides of a partition use.

use std::time::Duration;

use proto_messages::temporal::{
    api::{
        batch::v1::BatchOperationSignal,
        command::v1::{Command, StartChildWorkflowExecutionCommandAttributes, command::Attributes},
        common::v1::{Execution, Priority, WorkflowType},
        enums::v1::{
            CommandType, ExecutionType, ParentClosePolicy, TaskQueueType,
            UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowIdConflictPolicy,
            WorkflowTaskFailedCause,
        },
        update::v1::{Meta, Request as UpdateRequest, WaitPolicy},
        worker::v1::WorkerHeartbeat,
        workflow::v1::WorkflowExecutionOptions,
        workflowservice::v1::{
            DescribeWorkflowExecutionRequest, ExecuteMultiOperationRequest,
            PauseWorkflowExecutionRequest, RecordWorkerHeartbeatRequest,
            ResetStickyTaskQueueRequest, RespondWorkflowTaskFailedRequest, ShutdownWorkerRequest,
            StartBatchOperationRequest, StartWorkflowExecutionRequest, StopBatchOperationRequest,
            TerminateWorkflowExecutionRequest, UnpauseWorkflowExecutionRequest,
            UpdateWorkflowExecutionOptionsRequest, UpdateWorkflowExecutionRequest,
            execute_multi_operation_request::{Operation, operation},
            start_batch_operation_request,
        },
    },
    server::api::taskqueue::v1::TaskQueuePartition,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    ForceUnloadTaskQueuePartitionRequest, GenerateLastHistoryReplicationTasksRequest,
    RebuildMutableStateRequest, RefreshWorkflowTasksRequest,
};
use scenarios_load::{
    client::{WORKFLOW_TYPE, execution},
    connect::timed,
    script::{Script, Step, update_input},
};
use tokio::time::Instant;
use tonic::Status;

use super::{Caller, PARKED, TIMEOUT, mask, queue};
use crate::{
    oracle::Op,
    workload::start_request,
    world::{self, NAMESPACE},
};

/// Starts a workflow and applies one group of commands to it, depending on the round.
pub(super) async fn operate(caller: &Caller) -> Result<(), Status> {
    let id = &caller.id(&format!("{PARKED}operated"));
    let run = &caller.start_parked(id).await?;
    match (caller.round + 2 * caller.client as u64) % 4 {
        0 => pause_and_update_options(caller, id).await,
        1 => act_as_worker(caller, id).await,
        2 => {
            update_with_start(caller).await?;
            start_and_stop_batch(caller, id, run).await
        }
        _ => administer(caller, id, run).await,
    }
}

/// Starts a child whose workflow id the other clients' parents use too. In a partition both
/// children start, and one is displaced when the clusters reconnect.
pub(super) async fn start_shared_child(caller: &Caller) -> Result<(), Status> {
    let parent = &caller.id(&format!("{PARKED}parent"));
    let child = format!("{PARKED}shared-{}", caller.round);
    caller.start_parked(parent).await?;
    let attributes = StartChildWorkflowExecutionCommandAttributes {
        task_queue: Some(queue(&child)),
        workflow_id: child,
        workflow_type: Some(WorkflowType {
            name: WORKFLOW_TYPE.to_owned(),
        }),
        parent_close_policy: ParentClosePolicy::Abandon.into(),
        ..Default::default()
    };
    let command = Command {
        command_type: CommandType::StartChildWorkflowExecution.into(),
        attributes: Some(Attributes::StartChildWorkflowExecutionCommandAttributes(
            attributes,
        )),
        ..Default::default()
    };
    caller.complete_workflow_task(parent, vec![command]).await
}

/// Terminates the run of a shared workflow id by its run id, and starts an unrelated run under the
/// same id. A termination from the losing side must not reach the winner's new run.
pub(super) async fn replace_shared(caller: &Caller) -> Result<(), Status> {
    if caller.client == 0 {
        let id = format!("{PARKED}replaced-{}", caller.round);
        caller.start_parked(&id).await?;
    }
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    let id = &format!("{PARKED}replaced-{round}");
    let request = DescribeWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
    };
    let mut api = caller.side().api();
    let described = api.describe_workflow_execution(timed(request, TIMEOUT));
    let info = described.await?.into_inner().workflow_execution_info;
    let run = info.and_then(|info| info.execution).unwrap_or_default();
    let reason = caller.id("replace");
    let request = TerminateWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: Some(run.clone()),
        reason: reason.clone(),
        identity: caller.id("operator"),
        ..Default::default()
    };
    let begun = Instant::now();
    let outcome = api.terminate_workflow_execution(timed(request, TIMEOUT));
    let outcome = outcome.await.map(drop);
    let op = Op::Terminate { reason };
    caller.record(op, (id, &run.run_id), begun, outcome.as_ref().copied());
    outcome?;
    caller.start_parked(id).await.map(drop)
}

/// Leaves the workflow paused, with a changed priority.
async fn pause_and_update_options(caller: &Caller, id: &str) -> Result<(), Status> {
    let pause = |nth: u32| PauseWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: id.to_owned(),
        request_id: caller.id(&format!("pause-{nth}")),
        ..Default::default()
    };
    let rpc = rpc!(api.pause_workflow_execution);
    caller.call(id, rpc, pause(1)).await?;
    let request = UnpauseWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: id.to_owned(),
        request_id: caller.id("unpause"),
        ..Default::default()
    };
    let unpause = rpc!(api.unpause_workflow_execution);
    caller.call(id, unpause, request).await?;
    let request = UpdateWorkflowExecutionOptionsRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: Some(execution(id, "")),
        workflow_execution_options: Some(WorkflowExecutionOptions {
            priority: Some(Priority {
                priority_key: 2,
                ..Default::default()
            }),
            ..Default::default()
        }),
        update_mask: mask("priority"),
        ..Default::default()
    };
    let update = rpc!(api.update_workflow_execution_options);
    caller.call(id, update, request).await?;
    caller.call(id, rpc, pause(2)).await.map(drop)
}

/// Fails a workflow task, completes its retry, and shuts the worker down.
async fn act_as_worker(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = RecordWorkerHeartbeatRequest {
        namespace: NAMESPACE.to_owned(),
        worker_heartbeat: vec![WorkerHeartbeat {
            worker_instance_key: id.to_owned(),
            task_queue: id.to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let rpc = rpc!(api.record_worker_heartbeat);
    caller.call(id, rpc, request).await?;
    let request = RespondWorkflowTaskFailedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: caller.poll_workflow_task(id).await?,
        cause: WorkflowTaskFailedCause::WorkflowWorkerUnhandledFailure.into(),
        ..Default::default()
    };
    let rpc = rpc!(api.respond_workflow_task_failed);
    caller.call(id, rpc, request).await?;
    caller.complete_workflow_task(id, Vec::new()).await?;
    let request = ResetStickyTaskQueueRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, "")),
    };
    let rpc = rpc!(api.reset_sticky_task_queue);
    caller.call(id, rpc, request).await?;
    let request = ShutdownWorkerRequest {
        namespace: NAMESPACE.to_owned(),
        sticky_task_queue: format!("{id}-sticky"),
        worker_instance_key: id.to_owned(),
        task_queue: id.to_owned(),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.shutdown_worker), request);
    response.await.map(drop)
}

/// Starts a workflow with an update. The built-in worker completes both.
async fn update_with_start(caller: &Caller) -> Result<(), Status> {
    let id = &caller.id("update-with-start");
    let script = Script {
        steps: vec![Step::Updates(1)],
        ..Default::default()
    };
    let start = StartWorkflowExecutionRequest {
        workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail.into(),
        // The update is not durable before it is accepted. If a fault loses it, the run times out.
        workflow_run_timeout: Some(prost_types::Duration {
            seconds: 10,
            nanos: 0,
        }),
        ..start_request(&caller.side().client, id, &script.input(0))
    };
    let update = UpdateWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: Some(execution(id, "")),
        wait_policy: Some(WaitPolicy {
            lifecycle_stage: Stage::Completed.into(),
        }),
        request: Some(UpdateRequest {
            meta: Some(Meta {
                update_id: id.clone(),
                ..Default::default()
            }),
            input: Some(update_input(Duration::ZERO)),
            ..Default::default()
        }),
        ..Default::default()
    };
    let operations = [
        operation::Operation::StartWorkflow(start),
        operation::Operation::UpdateWorkflow(update),
    ];
    let request = ExecuteMultiOperationRequest {
        namespace: NAMESPACE.to_owned(),
        operations: Vec::from(operations.map(|one| Operation {
            operation: Some(one),
        })),
        ..Default::default()
    };
    let response = caller.call(id, rpc!(api.execute_multi_operation), request);
    response.await.map(drop)
}

/// Starts a slow batch operation and stops it before it finishes.
async fn start_and_stop_batch(caller: &Caller, id: &str, run: &str) -> Result<(), Status> {
    let job = &caller.id("batch");
    // Only the first target exists. The others keep the operation running.
    let targets = [(id, run), ("absent-1", ""), ("absent-2", "")];
    let signal = BatchOperationSignal {
        signal: job.clone(),
        ..Default::default()
    };
    let request = StartBatchOperationRequest {
        namespace: NAMESPACE.to_owned(),
        job_id: job.clone(),
        reason: job.clone(),
        target_executions: Vec::from(targets.map(|(id, run)| Execution {
            r#type: ExecutionType::Workflow.into(),
            business_id: id.to_owned(),
            run_id: run.to_owned(),
        })),
        max_operations_per_second: 1.0,
        operation: Some(start_batch_operation_request::Operation::SignalOperation(
            signal,
        )),
        ..Default::default()
    };
    let rpc = rpc!(api.start_batch_operation);
    caller.call(job, rpc, request).await?;
    let request = StopBatchOperationRequest {
        namespace: NAMESPACE.to_owned(),
        job_id: job.clone(),
        reason: job.clone(),
        ..Default::default()
    };
    let response = caller.call(job, rpc!(api.stop_batch_operation), request);
    response.await.map(drop)
}

/// Calls the admin RPCs that must not change what a workflow does.
async fn administer(caller: &Caller, id: &str, run: &str) -> Result<(), Status> {
    caller.complete_workflow_task(id, Vec::new()).await?;
    let namespace = world::describe(&caller.side().client).await?;
    let request = RefreshWorkflowTasksRequest {
        namespace_id: namespace.namespace_info.unwrap_or_default().id,
        execution: Some(execution(id, run)),
        ..Default::default()
    };
    let rpc = rpc!(admin.refresh_workflow_tasks);
    caller.call(id, rpc, request).await?;
    let request = RebuildMutableStateRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, run)),
    };
    let rpc = rpc!(admin.rebuild_mutable_state);
    caller.call(id, rpc, request).await?;
    let request = GenerateLastHistoryReplicationTasksRequest {
        namespace: NAMESPACE.to_owned(),
        execution: Some(execution(id, run)),
        ..Default::default()
    };
    let rpc = rpc!(admin.generate_last_history_replication_tasks);
    caller.call(id, rpc, request).await?;
    let request = ForceUnloadTaskQueuePartitionRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue_partition: Some(TaskQueuePartition {
            task_queue: id.to_owned(),
            task_queue_type: TaskQueueType::Workflow.into(),
            ..Default::default()
        }),
    };
    let rpc = rpc!(admin.force_unload_task_queue_partition);
    caller.call(id, rpc, request).await.map(drop)
}
