//! StartWorkflowExecution.

use proto_messages::{
    attributes::Aliases,
    meridian::history::v1 as history,
    temporal::api::{
        enums::v1::WorkflowIdConflictPolicy,
        workflowservice::v1::{StartWorkflowExecutionRequest, StartWorkflowExecutionResponse},
    },
};
use proto_rpcs::Fence;
use proto_services::Rpc;
use tonic::Status;

use crate::{
    attributes, callback_access,
    edge::{Call, Serve},
    frontend::Host,
    limits::Limits,
    validate::{self, NewWorkflow},
};

pub(crate) fn check(
    request: &mut StartWorkflowExecutionRequest,
    limits: Limits<'_>,
    aliases: &Aliases,
) -> Result<(), Status> {
    validate::callbacks(&mut request.completion_callbacks, limits)?;
    let callbacks = request.completion_callbacks.iter();
    let mut links: Vec<_> = callbacks.flat_map(|c| c.links.clone()).collect();
    // The comparison is quadratic, so it follows the limit.
    validate::links(&links, limits)?;
    request.links.retain(|link| !links.contains(link));
    links.extend_from_slice(&request.links);
    let new = NewWorkflow {
        workflow_id: &request.workflow_id,
        workflow_type: request.workflow_type.as_ref(),
        task_queue: request.task_queue.as_mut(),
        input: request.input.as_ref(),
        header: request.header.as_ref(),
        execution_timeout: request.workflow_execution_timeout.as_mut(),
        run_timeout: request.workflow_run_timeout.as_mut(),
        task_timeout: request.workflow_task_timeout.as_mut(),
        start_delay: request.workflow_start_delay.as_mut(),
        identity: &request.identity,
        request_id: &request.request_id,
        reuse_policy: &mut request.workflow_id_reuse_policy,
        conflict_policy: &mut request.workflow_id_conflict_policy,
        default_conflict: WorkflowIdConflictPolicy::Fail,
        retry_policy: request.retry_policy.as_mut(),
        cron_schedule: &request.cron_schedule,
        memo: &mut request.memo,
        search_attributes: &mut request.search_attributes,
        aliases,
        user_metadata: request.user_metadata.as_ref(),
        links: &links,
        versioning_override: request.versioning_override.as_ref(),
        time_skipping: request.time_skipping_config.as_mut(),
    };
    validate::start(new, limits)?;
    validate::nexus_context(
        request.propagated_nexus_serialization_context.as_ref(),
        limits,
    )?;
    if request.time_skipping_state_propagation.is_some() {
        return validate::refuse("time_skipping_state_propagation can be set only by the server.");
    }
    validate::failure(request.continued_failure.as_mut());
    validate::blob(request.continued_failure.as_ref(), limits)?;
    validate::blob(request.last_completion_result.as_ref(), limits)?;
    if let Some(options) = &request.on_conflict_options
        && options.attach_completion_callbacks
        && !options.attach_request_id
    {
        return validate::refuse(
            "attaching request ID is required for attaching completion callbacks",
        );
    }
    Ok(())
}

impl Serve for StartWorkflowExecutionRequest {
    fn begins_on(&self) -> Option<&str> {
        self.task_queue.as_ref().map(|queue| queue.name.as_str())
    }

    fn fence(&self) -> Fence {
        match self.workflow_id_conflict_policy() {
            // It can succeed without a write.
            WorkflowIdConflictPolicy::UseExisting => Fence::Always,
            _ => Self::ROW.fence,
        }
    }

    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<StartWorkflowExecutionResponse, Status> {
        let aliases = &call.namespace.custom_search_attribute_aliases;
        let limits = host.limits(call.namespace.name.as_str());
        check(&mut self, limits, aliases)?;
        callback_access::check(host, call, &self.completion_callbacks).await?;
        if self.request_id.is_empty() {
            self.request_id = host.ids.for_call(&call.headers);
        }
        if self.versioning_override.is_some() {
            super::deployments::check_available(host, call)?;
        }
        let request = history::StartWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(self),
            ..Default::default()
        };
        let started = host.history.start_workflow_execution(call.onward(request));
        let mut started = started.await?;
        if let Some(task) = &mut started.eager_workflow_task {
            attributes::name_in_history(aliases, task.history.as_mut());
        }
        Ok(started)
    }
}
