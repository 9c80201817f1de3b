//! UpdateWorkflowExecution.

use std::time::Duration;

use cluster_rpc::status;
use cluster_runtime::retry::{self, Policy};
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::{
        enums::v1::UpdateWorkflowExecutionLifecycleStage as Stage,
        errordetails::v1::PermissionDeniedFailure,
        workflowservice::v1::{UpdateWorkflowExecutionRequest, UpdateWorkflowExecutionResponse},
    },
};
use tonic::{Code, Status};

use crate::{
    callback_access,
    edge::{Call, Serve},
    frontend::{Host, NewId},
    limits::{Limits, UPDATE_CALLBACKS},
    validate,
};

/// How an update that history gave up before it was accepted is sent again: its run continued as a new one, or its
/// shard moved.
pub(super) const AGAIN: Policy =
    Policy::exponential(Duration::from_millis(50), Duration::from_secs(1)).attempts(6);

/// Gives an update an id when its caller did not.
pub(super) fn identify(request: &mut UpdateWorkflowExecutionRequest, new_id: NewId<'_>) {
    let meta = request.request.as_mut().and_then(|r| r.meta.as_mut());
    if let Some(meta) = meta.filter(|m| m.update_id.is_empty()) {
        meta.update_id = new_id();
    }
}

/// Fails if the namespace's updates are switched off.
pub(super) fn check_enabled(limits: Limits<'_>) -> Result<(), Status> {
    if limits.is_on(&crate::limits::UPDATES) {
        return Ok(());
    }
    Err(status::permission_denied(
        "UpdateWorkflowExecution operation is disabled on this namespace.",
    ))
}

/// Validates an update, and says what it waits for when its caller did not.
pub(super) fn check(
    request: &mut UpdateWorkflowExecutionRequest,
    limits: Limits<'_>,
) -> Result<(), Status> {
    let missing =
        |what: &str| status::invalid_argument(format!("Update {what} is not set on request."));
    validate::execution(request.workflow_execution.as_ref(), limits)?;
    let update = request.request.as_mut();
    let update = update.ok_or_else(|| missing("meta"))?;
    let meta = update.meta.as_ref().ok_or_else(|| missing("meta"))?;
    validate::length("UpdateId", &meta.update_id, limits)?;
    validate::length("Identity", &meta.identity, limits)?;
    let input = update.input.as_ref().ok_or_else(|| missing("input"))?;
    if input.name.is_empty() {
        return Err(missing("name"));
    }
    validate::length("UpdateName", &input.name, limits)?;
    validate::blob(input.args.as_ref(), limits)?;
    validate::blob(input.header.as_ref(), limits)?;
    validate::nexus_context(
        update.propagated_nexus_serialization_context.as_ref(),
        limits,
    )?;
    if !update.completion_callbacks.is_empty() {
        if !limits.is_on(&UPDATE_CALLBACKS) {
            return validate::refuse("attaching workflow callbacks is disabled for this namespace");
        }
        if update.request_id.is_empty() {
            return validate::refuse(
                "invalid *update.Request: request_id is required when completion_callbacks are set",
            );
        }
        validate::length("RequestId", &update.request_id, limits)?;
        validate::callbacks(&mut update.completion_callbacks, limits)?;
    }
    validate::links(&update.links, limits)?;
    check_enabled(limits)?;
    let wait = request.wait_policy.get_or_insert_default();
    match wait.lifecycle_stage() {
        Stage::Unspecified => wait.set_lifecycle_stage(Stage::Completed),
        Stage::Admitted => {
            return Err(status::with_detail(
                Code::PermissionDenied,
                "UpdateWorkflowExecution issued asynchronously and waiting on update admitted is not supported.",
                &PermissionDeniedFailure::default(),
            ));
        }
        Stage::Accepted if !limits.is_on(&crate::limits::UPDATES_UNTIL_ACCEPTED) => {
            return Err(status::permission_denied(
                "UpdateWorkflowExecution issued asynchronously and waiting on update accepted is disabled on this namespace.",
            ));
        }
        Stage::Accepted | Stage::Completed => {}
    }
    Ok(())
}

impl Serve for UpdateWorkflowExecutionRequest {
    fn identify(&mut self, new_id: NewId<'_>) {
        identify(self, new_id);
    }

    async fn serve(
        mut self,
        host: &Host,
        call: &Call,
    ) -> Result<UpdateWorkflowExecutionResponse, Status> {
        check(&mut self, host.limits(call.namespace.name.as_str()))?;
        if let Some(update) = &self.request {
            callback_access::check(host, call, &update.completion_callbacks).await?;
        }
        let request = history::UpdateWorkflowExecutionRequest {
            namespace_id: call.namespace_id(),
            gateway_attempt: call.gateway_attempt(),
            request: Some(self),
        };
        let send = || {
            let request = call.onward(request.clone());
            host.history.update_workflow_execution(request)
        };
        retry::retry(&AGAIN, status::is_update_given_up, send).await
    }
}
