//! The operations of batch jobs on one workflow: requests as clients could send them.

use proto_messages::{
    meridian::history::v1::{
        DeleteWorkflowExecutionRequest, OperateActivitiesRequest, RebuildTasksRequest,
        RequestCancelWorkflowExecutionRequest, SignalWorkflowExecutionRequest, TaskRepeat,
        TerminateWorkflowExecutionRequest, UpdateWorkflowExecutionOptionsRequest,
        operate_activities_request::Operation as OnActivities,
    },
    temporal::api::{
        batch::v1::{
            BatchOperationResetActivities, BatchOperationUnpauseActivities,
            BatchOperationUpdateActivityOptions, batch_operation_reset_activities as to_reset,
            batch_operation_unpause_activities as to_unpause,
            batch_operation_update_activity_options as to_update,
        },
        common::v1::WorkflowExecution,
        workflowservice::v1::{
            self as public, reset_activity_request as reset,
            start_batch_operation_request::Operation, unpause_activity_request as unpause,
            update_activity_options_request as update,
        },
    },
};
use tonic::Status;

use cluster_rpc::status;

use super::{Ended, Job};
use crate::queue::other_runs;

impl Job<'_> {
    /// The id of requests of this job to a run. A run knows by it what it was told before.
    pub(super) fn request_id(&self, execution: &WorkflowExecution) -> String {
        format!("{}-{}", self.step.first_run_id, execution.run_id)
    }

    /// Without a run id, a repeated request can reach another run than the first one did.
    fn repeat(&self, execution: &WorkflowExecution) -> Option<TaskRepeat> {
        other_runs::repeat(self.deps, self.task, self.step.start_time)
            .filter(|_| execution.run_id.is_empty())
    }

    pub(super) async fn operate(&self, execution: &WorkflowExecution) -> Result<Ended, Status> {
        let history = &self.deps.history;
        let namespace_id = self.namespace.id.to_string();
        let namespace = self.namespace.name.to_string();
        let reason = self.step.request.reason.clone();
        let workflow_execution = Some(execution.clone());
        let Some(operation) = self.operation else {
            let call = RebuildTasksRequest {
                namespace_id,
                execution: workflow_execution,
            };
            return history.rebuild_tasks(call).await.map(|_| Ended::Complete);
        };
        match operation.clone() {
            Operation::TerminationOperation(operation) => {
                let request = public::TerminateWorkflowExecutionRequest {
                    namespace,
                    workflow_execution,
                    reason,
                    details: operation.details,
                    identity: operation.identity,
                    ..Default::default()
                };
                let call = TerminateWorkflowExecutionRequest {
                    namespace_id,
                    request: Some(request),
                    ..Default::default()
                };
                history.terminate_workflow_execution(call).await?;
            }
            Operation::CancellationOperation(operation) => {
                let request = public::RequestCancelWorkflowExecutionRequest {
                    namespace,
                    workflow_execution,
                    identity: operation.identity,
                    request_id: self.request_id(execution),
                    reason,
                    ..Default::default()
                };
                let call = RequestCancelWorkflowExecutionRequest {
                    namespace_id,
                    request: Some(request),
                    task_repeat: self.repeat(execution),
                    ..Default::default()
                };
                history.request_cancel_workflow_execution(call).await?;
            }
            Operation::SignalOperation(operation) => {
                let request = public::SignalWorkflowExecutionRequest {
                    namespace,
                    workflow_execution,
                    signal_name: operation.signal,
                    input: operation.input,
                    header: operation.header,
                    identity: operation.identity,
                    request_id: self.request_id(execution),
                    ..Default::default()
                };
                let call = SignalWorkflowExecutionRequest {
                    namespace_id,
                    request: Some(request),
                    task_repeat: self.repeat(execution),
                    ..Default::default()
                };
                history.signal_workflow_execution(call).await?;
            }
            Operation::DeletionOperation(_) => {
                let call = DeleteWorkflowExecutionRequest {
                    namespace_id,
                    execution: workflow_execution,
                    ..Default::default()
                };
                history.delete_workflow_execution(call).await?;
            }
            Operation::ResetOperation(operation) => return self.reset(execution, operation).await,
            Operation::UpdateWorkflowOptionsOperation(operation) => {
                let request = public::UpdateWorkflowExecutionOptionsRequest {
                    namespace,
                    workflow_execution,
                    workflow_execution_options: operation.workflow_execution_options,
                    update_mask: operation.update_mask,
                    identity: operation.identity,
                };
                let call = UpdateWorkflowExecutionOptionsRequest {
                    namespace_id,
                    request: Some(request),
                    gateway_attempt: None,
                };
                history.update_workflow_execution_options(call).await?;
            }
            Operation::UnpauseActivitiesOperation(operation) => {
                let operation = OnActivities::Unpause(unpause_activities(operation));
                self.on_activities(execution, operation).await?;
            }
            Operation::ResetActivitiesOperation(operation) => {
                let operation = OnActivities::Reset(reset_activities(operation));
                self.on_activities(execution, operation).await?;
            }
            Operation::UpdateActivityOptionsOperation(operation) => {
                let operation = OnActivities::UpdateOptions(update_options(operation));
                self.on_activities(execution, operation).await?;
            }
            Operation::CancelActivitiesOperation(_)
            | Operation::TerminateActivitiesOperation(_)
            | Operation::DeleteActivitiesOperation(_) => {
                return Err(status::unimplemented("Standalone activity is disabled"));
            }
            Operation::CancelNexusOperationsOperation(_)
            | Operation::TerminateNexusOperationsOperation(_)
            | Operation::DeleteNexusOperationsOperation(_) => {
                return Err(status::unimplemented(
                    "Batch jobs on Nexus operations are not supported",
                ));
            }
        }
        Ok(Ended::Complete)
    }

    async fn on_activities(
        &self,
        execution: &WorkflowExecution,
        operation: OnActivities,
    ) -> Result<(), Status> {
        let call = OperateActivitiesRequest {
            request_id: String::new(),
            namespace_id: self.namespace.id.to_string(),
            execution: Some(execution.clone()),
            operation: Some(operation),
            gateway_attempt: None,
        };
        self.deps.history.operate_activities(call).await.map(drop)
    }
}

fn unpause_activities(of: BatchOperationUnpauseActivities) -> public::UnpauseActivityRequest {
    public::UnpauseActivityRequest {
        identity: of.identity,
        activity: of.activity.map(|activity| match activity {
            to_unpause::Activity::Type(name) => unpause::Activity::Type(name),
            to_unpause::Activity::MatchAll(all) => unpause::Activity::UnpauseAll(all),
        }),
        reset_attempts: of.reset_attempts,
        reset_heartbeat: of.reset_heartbeat,
        jitter: of.jitter,
        ..Default::default()
    }
}

fn reset_activities(of: BatchOperationResetActivities) -> public::ResetActivityRequest {
    public::ResetActivityRequest {
        identity: of.identity,
        activity: of.activity.map(|activity| match activity {
            to_reset::Activity::Type(name) => reset::Activity::Type(name),
            to_reset::Activity::MatchAll(all) => reset::Activity::MatchAll(all),
        }),
        reset_heartbeat: of.reset_heartbeat,
        keep_paused: of.keep_paused,
        jitter: of.jitter,
        restore_original_options: of.restore_original_options,
        ..Default::default()
    }
}

fn update_options(of: BatchOperationUpdateActivityOptions) -> public::UpdateActivityOptionsRequest {
    public::UpdateActivityOptionsRequest {
        identity: of.identity,
        activity: of.activity.map(|activity| match activity {
            to_update::Activity::Type(name) => update::Activity::Type(name),
            to_update::Activity::MatchAll(all) => update::Activity::MatchAll(all),
        }),
        activity_options: of.activity_options,
        update_mask: of.update_mask,
        restore_original: of.restore_original,
        ..Default::default()
    }
}
