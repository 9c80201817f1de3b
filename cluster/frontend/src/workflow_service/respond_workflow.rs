//! RespondWorkflowTaskCompleted and RespondWorkflowTaskFailed.

use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::command::v1::{Command, command::Attributes},
    temporal::api::workflowservice::v1::{
        RequestCancelWorkflowExecutionRequest, RespondWorkflowTaskCompletedRequest,
        RespondWorkflowTaskCompletedResponse, RespondWorkflowTaskFailedRequest,
        RespondWorkflowTaskFailedResponse, SignalWorkflowExecutionRequest,
        StartWorkflowExecutionRequest,
    },
};
use proto_services::Rpc;
use tonic::Status;

use super::system_endpoint;
use crate::{
    attributes,
    edge::{Call, Serve},
    frontend::Host,
    validate,
};

impl Serve for RespondWorkflowTaskCompletedRequest {
    fn worker_identity(&self) -> &str {
        &self.identity
    }

    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<RespondWorkflowTaskCompletedResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::length("Identity", &self.identity, limits)?;
        if let Some(sticky) = &self.sticky_attributes {
            let queue = sticky.worker_task_queue.as_ref();
            validate::length("TaskQueue", queue.map_or("", |q| &q.name), limits)?;
        }
        // An eager start gives a task to a worker that has not polled.
        if validate::poller_version(None, self.deployment_options.as_ref(), limits)?.is_some() {
            super::deployments::check_available(host, call)?;
        }
        validate::embedded_messages(&self)?;
        if let Err(refusal) = system_endpoint::check(host, call, &self.commands) {
            return Err(Box::pin(system_endpoint::fail_task(host, call, self, refusal)).await);
        }
        validate::commands(&mut self.commands);
        authorize_elsewhere(call, &self.commands).await?;
        for result in self.query_results.values_mut() {
            validate::failure(result.failure.as_mut());
        }
        let actions = crate::actions::of_commands(&self.commands);
        let request = history::RespondWorkflowTaskCompletedRequest {
            namespace_id: call.namespace_id(),
            request: Some(self),
        };
        let request = call.onward(request);
        let mut answer = host
            .history
            .respond_workflow_task_completed(request)
            .await?;
        (host.metrics.actions).count_commands(call.namespace.name.as_str(), &actions);
        if let Some(task) = &mut answer.workflow_task {
            let aliases = &call.namespace.custom_search_attribute_aliases;
            attributes::name_in_history(aliases, task.history.as_mut());
        }
        Ok(answer)
    }
}

impl Serve for RespondWorkflowTaskFailedRequest {
    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<RespondWorkflowTaskFailedResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::length("Identity", &self.identity, limits)?;
        let mut this = self;
        validate::failure(this.failure.as_mut());
        if !validate::fits(this.failure.as_ref(), limits) {
            let whole = this.failure.take();
            this.failure = whole.map(super::respond_activity::cut);
        }
        let request = history::RespondWorkflowTaskFailedRequest {
            namespace_id: call.namespace_id(),
            request: Some(this),
        };
        host.history
            .respond_workflow_task_failed(call.onward(request))
            .await?;
        Ok(RespondWorkflowTaskFailedResponse {})
    }
}

/// A command that acts on another namespace needs the right to make the same call there.
async fn authorize_elsewhere(call: &Call, commands: &[Command]) -> Result<(), Status> {
    let Some(caller) = &call.caller else {
        return Ok(());
    };
    for command in commands {
        let Some(namespace) = command.other_namespace(call.namespace.name.as_str()) else {
            continue;
        };
        let row = match command.attributes {
            Some(Attributes::StartChildWorkflowExecutionCommandAttributes(_)) => {
                StartWorkflowExecutionRequest::ROW
            }
            Some(Attributes::SignalExternalWorkflowExecutionCommandAttributes(_)) => {
                SignalWorkflowExecutionRequest::ROW
            }
            _ => RequestCancelWorkflowExecutionRequest::ROW,
        };
        caller.check(row, namespace).await?;
    }
    Ok(())
}
