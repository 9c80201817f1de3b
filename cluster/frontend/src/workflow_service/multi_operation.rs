//! ExecuteMultiOperation. The one list of operations there is so far is a start with an update, known as
//! update-with-start.

use cluster_rpc::status;
use cluster_runtime::retry;
use proto_messages::{
    attributes::Aliases,
    meridian::history::v1 as history,
    temporal::api::workflowservice::v1::{
        ExecuteMultiOperationRequest, ExecuteMultiOperationResponse, StartWorkflowExecutionRequest,
        UpdateWorkflowExecutionRequest,
        execute_multi_operation_request::{Operation, operation::Operation as Of},
    },
};
use tonic::Status;

use super::{start, update};
use crate::{
    callback_access,
    edge::{Call, Serve},
    frontend::{Host, NewId},
    limits::Limits,
    validate::{self, Checked},
};

/// The two operations, in their order.
struct UpdateWithStart {
    start: StartWorkflowExecutionRequest,
    update: UpdateWorkflowExecutionRequest,
}

impl UpdateWithStart {
    fn of(operations: Vec<Operation>) -> Result<Self, Status> {
        let [first, second] = <[Operation; 2]>::try_from(operations).map_err(|_| not_these())?;
        match (first.operation, second.operation) {
            (Some(Of::StartWorkflow(start)), Some(Of::UpdateWorkflow(update))) => {
                Ok(Self { start, update })
            }
            _ => Err(not_these()),
        }
    }

    /// Validates both. A refusal says of each operation what is wrong with it.
    fn check(&mut self, limits: Limits<'_>, aliases: &Aliases) -> Checked {
        let start = self.check_start(limits, aliases);
        let mut update = self.check_update(limits);
        if start.is_ok() && update.is_ok() && self.update_workflow_id() != self.start.workflow_id {
            update = validate::refuse("WorkflowId is not consistent with previous operation(s).");
        }
        if start.is_ok() && update.is_ok() {
            return Ok(());
        }
        let or_aborted = |end: Checked| Err(end.err().unwrap_or_else(status::operation_aborted));
        Err(status::update_with_start(
            or_aborted(start),
            or_aborted(update),
        ))
    }

    fn check_start(&mut self, limits: Limits<'_>, aliases: &Aliases) -> Checked {
        let request = &mut self.start;
        same_namespace(&mut request.namespace, limits)?;
        start::check(request, limits, aliases)?;
        if !request.cron_schedule.is_empty() {
            return validate::refuse("CronSchedule is not allowed.");
        }
        if request.request_eager_execution {
            return validate::refuse("RequestEagerExecution is not supported.");
        }
        let delay = request.workflow_start_delay.as_ref();
        if delay.is_some_and(|d| d.seconds > 0 || d.nanos > 0) {
            return validate::refuse("WorkflowStartDelay is not supported.");
        }
        Ok(())
    }

    fn check_update(&mut self, limits: Limits<'_>) -> Checked {
        let request = &mut self.update;
        same_namespace(&mut request.namespace, limits)?;
        update::check(request, limits)?;
        if !request.first_execution_run_id.is_empty() {
            return validate::refuse("FirstExecutionRunId is not allowed.");
        }
        let execution = request.workflow_execution.as_ref();
        if execution.is_some_and(|e| !e.run_id.is_empty()) {
            return validate::refuse("RunId is not allowed.");
        }
        Ok(())
    }

    fn update_workflow_id(&self) -> &str {
        let execution = self.update.workflow_execution.as_ref();
        execution.map_or("", |e| &e.workflow_id)
    }
}

fn not_these() -> Status {
    status::invalid_argument("Operations have to be exactly [Start, Update].")
}

/// An operation may leave the namespace to the call that carries it.
fn same_namespace(namespace: &mut String, limits: Limits<'_>) -> Checked {
    if namespace.is_empty() {
        limits.namespace().clone_into(namespace);
    }
    match namespace == limits.namespace() {
        true => Ok(()),
        false => validate::refuse("Operation namespace did not match request's namespace."),
    }
}

impl Serve for ExecuteMultiOperationRequest {
    fn identify(&mut self, new_id: NewId<'_>) {
        for operation in &mut self.operations {
            match &mut operation.operation {
                Some(Of::StartWorkflow(start)) if start.request_id.is_empty() => {
                    start.request_id = new_id();
                }
                Some(Of::UpdateWorkflow(update)) => update::identify(update, new_id),
                _ => {}
            }
        }
    }

    fn begins_on(&self) -> Option<&str> {
        self.operations.iter().find_map(|o| match &o.operation {
            Some(Of::StartWorkflow(start)) => Some(start.task_queue.as_ref()?.name.as_str()),
            _ => None,
        })
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ExecuteMultiOperationResponse, Status> {
        let mut both = UpdateWithStart::of(self.operations)?;
        let aliases = &call.namespace.custom_search_attribute_aliases;
        both.check(host.limits(call.namespace.name.as_str()), aliases)?;
        callback_access::check(host, call, &both.start.completion_callbacks).await?;
        if let Some(update) = &both.update.request {
            callback_access::check(host, call, &update.completion_callbacks).await?;
        }
        let request = history::ExecuteMultiOperationRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            start: Some(both.start),
            update: Some(both.update),
        };
        let send = || {
            let request = call.onward(request.clone());
            host.history.execute_multi_operation(request)
        };
        retry::retry(&update::AGAIN, status::is_update_given_up, send).await
    }
}
