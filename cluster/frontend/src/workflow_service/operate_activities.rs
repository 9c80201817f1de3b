//! What operators do to pending activities. The older names (PauseActivity, UnpauseActivity, ResetActivity,
//! UpdateActivityOptions) also select by type; those with "Execution" name one activity, and go on as the older ones.

use proto_messages::{
    meridian::history::v1::{OperateActivitiesRequest, operate_activities_request::Operation},
    temporal::api::{
        common::v1::WorkflowExecution,
        workflowservice::v1::{
            PauseActivityExecutionRequest, PauseActivityExecutionResponse, PauseActivityRequest,
            PauseActivityResponse, ResetActivityExecutionRequest, ResetActivityExecutionResponse,
            ResetActivityRequest, ResetActivityResponse, UnpauseActivityExecutionRequest,
            UnpauseActivityExecutionResponse, UnpauseActivityRequest, UnpauseActivityResponse,
            UpdateActivityExecutionOptionsRequest, UpdateActivityExecutionOptionsResponse,
            UpdateActivityOptionsRequest, UpdateActivityOptionsResponse, pause_activity_request,
            reset_activity_request, unpause_activity_request, update_activity_options_request,
        },
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::{Host, NewId},
    validate,
};

/// Lets the owner of the workflow carry it out.
async fn operate(
    host: &Host,
    call: &Call,
    execution: Option<WorkflowExecution>,
    operation: Operation,
    request_id: String,
) -> Result<UpdateActivityOptionsResponse, Status> {
    let execution = execution.unwrap_or_default();
    let limits = host.limits(call.namespace.name.as_str());
    validate::execution(Some(&execution), limits)?;
    validate::length("RequestId", &request_id, limits)?;
    let request = OperateActivitiesRequest {
        namespace_id: call.namespace_id(),
        gateway_attempt: call.gateway_attempt(),
        execution: Some(execution),
        operation: Some(operation),
        request_id,
    };
    host.history.operate_activities(call.onward(request)).await
}

impl Serve for PauseActivityRequest {
    fn activity_id(&self) -> &str {
        match &self.activity {
            Some(pause_activity_request::Activity::Id(id)) => id,
            _ => "",
        }
    }

    async fn serve(mut self, host: &Host, call: &Call) -> Result<PauseActivityResponse, Status> {
        let limits = host.limits(call.namespace.name.as_str());
        validate::length("Identity", &self.identity, limits)?;
        validate::length("Reason", &self.reason, limits)?;
        validate::length("RequestId", &self.request_id, limits)?;
        let execution = self.execution.take();
        operate(host, call, execution, Operation::Pause(self), String::new()).await?;
        Ok(PauseActivityResponse {})
    }
}

impl Serve for UnpauseActivityRequest {
    fn activity_id(&self) -> &str {
        match &self.activity {
            Some(unpause_activity_request::Activity::Id(id)) => id,
            _ => "",
        }
    }

    async fn serve(mut self, host: &Host, call: &Call) -> Result<UnpauseActivityResponse, Status> {
        validate::jitter(self.jitter.as_mut())?;
        let execution = self.execution.take();
        operate(
            host,
            call,
            execution,
            Operation::Unpause(self),
            String::new(),
        )
        .await?;
        Ok(UnpauseActivityResponse {})
    }
}

impl Serve for ResetActivityRequest {
    fn activity_id(&self) -> &str {
        match &self.activity {
            Some(reset_activity_request::Activity::Id(id)) => id,
            _ => "",
        }
    }

    async fn serve(mut self, host: &Host, call: &Call) -> Result<ResetActivityResponse, Status> {
        validate::jitter(self.jitter.as_mut())?;
        let execution = self.execution.take();
        operate(host, call, execution, Operation::Reset(self), String::new()).await?;
        Ok(ResetActivityResponse {})
    }
}

impl Serve for UpdateActivityOptionsRequest {
    fn activity_id(&self) -> &str {
        match &self.activity {
            Some(update_activity_options_request::Activity::Id(id)) => id,
            _ => "",
        }
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<UpdateActivityOptionsResponse, Status> {
        update_options(host, call, self, String::new()).await
    }
}

async fn update_options(
    host: &Host,
    call: &Call,
    mut request: UpdateActivityOptionsRequest,
    request_id: String,
) -> Result<UpdateActivityOptionsResponse, Status> {
    let options = request.activity_options.as_mut();
    let queue = options.and_then(|options| options.task_queue.as_mut());
    if queue.is_some() && validate::masks_task_queue(request.update_mask.as_ref()) {
        validate::task_queue(queue, host.limits(call.namespace.name.as_str()))?;
    }
    let execution = request.execution.take();
    operate(
        host,
        call,
        execution,
        Operation::UpdateOptions(request),
        request_id,
    )
    .await
}

/// Gives a request to a standalone activity an id, so that the server's own retries apply it once.
/// The activities of a workflow ignore the id.
fn identify_standalone(workflow_id: &str, request_id: &mut String, new_id: NewId<'_>) {
    if !workflow_id.is_empty() {
        request_id.clear();
    } else if request_id.is_empty() {
        *request_id = new_id();
    }
}

/// The run of the activity: its workflow's, or its own.
fn run(
    host: &Host,
    call: &Call,
    workflow_id: String,
    run_id: String,
    activity_id: &str,
) -> Result<Option<WorkflowExecution>, Status> {
    if workflow_id.is_empty() {
        let limits = host.limits(call.namespace.name.as_str());
        validate::standalone_enabled(limits)?;
        if !limits.is_on(&crate::limits::STANDALONE_OPERATED) {
            let text = "Standalone activity operator commands are disabled";
            return Err(cluster_rpc::status::unimplemented(text));
        }
        return validate::standalone_run(activity_id, run_id, limits).map(Some);
    }
    Ok(Some(WorkflowExecution {
        workflow_id,
        run_id,
    }))
}

fn activity(host: &Host, call: &Call, id: String) -> Result<String, Status> {
    if id.is_empty() {
        return Err(cluster_rpc::status::invalid_argument(
            "activity ID is required",
        ));
    }
    validate::length("ActivityId", &id, host.limits(call.namespace.name.as_str()))?;
    Ok(id)
}

impl Serve for PauseActivityExecutionRequest {
    fn activity_id(&self) -> &str {
        &self.activity_id
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<PauseActivityExecutionResponse, Status> {
        let request = PauseActivityRequest {
            namespace: self.namespace,
            execution: run(host, call, self.workflow_id, self.run_id, &self.activity_id)?,
            identity: self.identity,
            reason: self.reason,
            request_id: self.request_id,
            activity: Some(pause_activity_request::Activity::Id(activity(
                host,
                call,
                self.activity_id,
            )?)),
        };
        request.serve(host, call).await?;
        Ok(PauseActivityExecutionResponse {})
    }

    fn identify(&mut self, new_id: NewId<'_>) {
        if self.request_id.is_empty() {
            self.request_id = new_id();
        }
    }
}

impl Serve for UnpauseActivityExecutionRequest {
    fn activity_id(&self) -> &str {
        &self.activity_id
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<UnpauseActivityExecutionResponse, Status> {
        let mut request = UnpauseActivityRequest {
            namespace: self.namespace,
            execution: run(host, call, self.workflow_id, self.run_id, &self.activity_id)?,
            identity: self.identity,
            jitter: self.jitter,
            activity: Some(unpause_activity_request::Activity::Id(activity(
                host,
                call,
                self.activity_id,
            )?)),
            ..Default::default()
        };
        validate::jitter(request.jitter.as_mut())?;
        let execution = request.execution.take();
        operate(
            host,
            call,
            execution,
            Operation::Unpause(request),
            self.request_id,
        )
        .await?;
        Ok(UnpauseActivityExecutionResponse {})
    }

    fn identify(&mut self, new_id: NewId<'_>) {
        identify_standalone(&self.workflow_id, &mut self.request_id, new_id);
    }
}

impl Serve for ResetActivityExecutionRequest {
    fn activity_id(&self) -> &str {
        &self.activity_id
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<ResetActivityExecutionResponse, Status> {
        let mut request = ResetActivityRequest {
            namespace: self.namespace,
            execution: run(host, call, self.workflow_id, self.run_id, &self.activity_id)?,
            identity: self.identity,
            reset_heartbeat: self.reset_heartbeat,
            keep_paused: self.keep_paused,
            jitter: self.jitter,
            restore_original_options: self.restore_original_options,
            activity: Some(reset_activity_request::Activity::Id(activity(
                host,
                call,
                self.activity_id,
            )?)),
        };
        validate::jitter(request.jitter.as_mut())?;
        let execution = request.execution.take();
        operate(
            host,
            call,
            execution,
            Operation::Reset(request),
            self.request_id,
        )
        .await?;
        Ok(ResetActivityExecutionResponse {})
    }

    fn identify(&mut self, new_id: NewId<'_>) {
        identify_standalone(&self.workflow_id, &mut self.request_id, new_id);
    }
}

impl Serve for UpdateActivityExecutionOptionsRequest {
    fn activity_id(&self) -> &str {
        &self.activity_id
    }

    async fn serve(
        self,
        host: &Host,
        call: &Call,
    ) -> Result<UpdateActivityExecutionOptionsResponse, Status> {
        let request = UpdateActivityOptionsRequest {
            namespace: self.namespace,
            execution: run(host, call, self.workflow_id, self.run_id, &self.activity_id)?,
            identity: self.identity,
            activity_options: self.activity_options,
            update_mask: self.update_mask,
            restore_original: self.restore_original,
            activity: Some(update_activity_options_request::Activity::Id(activity(
                host,
                call,
                self.activity_id,
            )?)),
        };
        let answer = update_options(host, call, request, self.request_id).await?;
        Ok(UpdateActivityExecutionOptionsResponse {
            activity_options: answer.activity_options,
        })
    }

    fn identify(&mut self, new_id: NewId<'_>) {
        identify_standalone(&self.workflow_id, &mut self.request_id, new_id);
    }
}
