//! Requests to start batch jobs. What the operation would be refused for on every workflow is refused at once.

use proto_messages::temporal::api::{
    batch::v1::{
        BatchOperationReset, BatchOperationUpdateActivityOptions,
        batch_operation_reset_activities as to_reset,
        batch_operation_unpause_activities as to_unpause,
        batch_operation_update_activity_options as to_update,
    },
    common::v1::Execution,
    enums::v1::{ExecutionType, ResetType},
    workflow::v1::{PostResetOperation, post_reset_operation::Variant},
    workflowservice::v1::{StartBatchOperationRequest, start_batch_operation_request::Operation},
};
use proto_replication::temporal::server::api::adminservice::v1::StartAdminBatchOperationRequest;

use super::{
    Checked, blob,
    execution::{new_id, run_id},
    identifier, length, links, masks_task_queue, refuse, task_queue, workflow_id, workflow_options,
};
use crate::limits::Limits;

const NO_TYPE: &str = "Either activity type must be set, or match all should be set to true";

/// Checks the request.
pub(crate) fn batch(request: &mut StartBatchOperationRequest, limits: Limits<'_>) -> Checked {
    #[expect(deprecated, reason = "clients still send the older list")]
    let older = &request.executions;
    let targets = [
        !request.visibility_query.is_empty(),
        !older.is_empty(),
        !request.target_executions.is_empty(),
    ];
    let targets = targets.into_iter().filter(|is_set| *is_set).count();
    let Some(operation) = request
        .operation
        .as_mut()
        .filter(|_| !request.reason.is_empty() && targets > 0)
    else {
        return refuse(
            "must provide required parameters: BatchType,Reason,Namespace, AND one of \
             (Query OR Executions OR TargetExecutions)",
        );
    };
    new_id("JobId", &request.job_id, limits)?;
    length("Reason", &request.reason, limits)?;
    if targets > 1 {
        return refuse(
            "visibility query, executions, and target executions are mutually exclusive",
        );
    }
    for execution in older {
        workflow_id(&execution.workflow_id, limits)?;
        run_id(&execution.run_id)?;
    }
    for (n, execution) in request.target_executions.iter().enumerate() {
        target(n, execution, operation, limits)?;
    }
    self::operation(operation, limits)
}

/// Checks a request of the admin service.
pub(crate) fn admin_batch(
    request: &StartAdminBatchOperationRequest,
    limits: Limits<'_>,
) -> Checked {
    let (has_query, has_list) = (
        !request.visibility_query.is_empty(),
        !request.executions.is_empty(),
    );
    if request.operation.is_none()
        || request.reason.is_empty()
        || request.namespace.is_empty()
        || !(has_query || has_list)
    {
        return refuse(
            "must provide required parameters: Operation, Reason, Namespace, AND one of (Query OR Executions)",
        );
    }
    new_id("JobId", &request.job_id, limits)?;
    length("Reason", &request.reason, limits)?;
    length("Identity", &request.identity, limits)?;
    if has_query && has_list {
        return refuse("batch query and executions are mutually exclusive");
    }
    request
        .executions
        .iter()
        .try_for_each(|listed| super::execution(Some(listed), limits).map(drop))
}

fn target(n: usize, execution: &Execution, operation: &Operation, limits: Limits<'_>) -> Checked {
    if execution.r#type() != ExecutionType::Workflow {
        let given = match execution.r#type() {
            ExecutionType::Unspecified => "Unspecified",
            ExecutionType::Workflow => "Workflow",
            ExecutionType::Activity => "Activity",
            ExecutionType::NexusOperation => "NexusOperation",
        };
        let operation = name_of(operation);
        return refuse(format!(
            "target_executions[{n}] has type {given}, but operation {operation} requires Workflow"
        ));
    }
    workflow_id(&execution.business_id, limits)?;
    run_id(&execution.run_id)
}

fn operation(operation: &mut Operation, limits: Limits<'_>) -> Checked {
    match operation {
        Operation::TerminationOperation(of) => {
            length("Identity", &of.identity, limits)?;
            blob(of.details.as_ref(), limits)
        }
        Operation::CancellationOperation(of) => length("Identity", &of.identity, limits),
        Operation::DeletionOperation(of) => length("Identity", &of.identity, limits),
        Operation::SignalOperation(of) => {
            if of.signal.is_empty() {
                return refuse("must provide signal name");
            }
            length("SignalName", &of.signal, limits)?;
            length("Identity", &of.identity, limits)?;
            blob(of.input.as_ref(), limits)?;
            blob(of.header.as_ref(), limits)
        }
        Operation::ResetOperation(of) => reset(of, limits),
        Operation::UpdateWorkflowOptionsOperation(of) => {
            length("Identity", &of.identity, limits)?;
            let Some(options) = &mut of.workflow_execution_options else {
                return refuse("must provide UpdateOptions");
            };
            if of.update_mask.is_none() {
                return refuse("must provide UpdateMask");
            }
            workflow_options(options, limits)
        }
        Operation::UnpauseActivitiesOperation(of) => match &of.activity {
            None => refuse("activity filter must be set"),
            Some(to_unpause::Activity::Type(name)) if name.is_empty() => refuse(NO_TYPE),
            Some(to_unpause::Activity::MatchAll(false)) => refuse(NO_TYPE),
            Some(_) => {
                super::jitter(of.jitter.as_mut())?;
                length("Identity", &of.identity, limits)
            }
        },
        Operation::ResetActivitiesOperation(of) => match &of.activity {
            None => refuse("must provide ActivityType or MatchAll"),
            Some(to_reset::Activity::Type(name)) if name.is_empty() => refuse(NO_TYPE),
            Some(to_reset::Activity::MatchAll(false)) => refuse(NO_TYPE),
            Some(_) => {
                super::jitter(of.jitter.as_mut())?;
                length("Identity", &of.identity, limits)
            }
        },
        Operation::UpdateActivityOptionsOperation(of) => activity_options(of, limits),
        // Refused before: there are no activities without a workflow.
        Operation::CancelActivitiesOperation(_)
        | Operation::TerminateActivitiesOperation(_)
        | Operation::DeleteActivitiesOperation(_)
        | Operation::CancelNexusOperationsOperation(_)
        | Operation::TerminateNexusOperationsOperation(_)
        | Operation::DeleteNexusOperationsOperation(_) => Ok(()),
    }
}

fn reset(of: &mut BatchOperationReset, limits: Limits<'_>) -> Checked {
    length("Identity", &of.identity, limits)?;
    #[expect(deprecated, reason = "clients still send it")]
    let older = (of.reset_type(), of.reset_type);
    match (&of.options, older) {
        (Some(options), _) if options.target.is_none() => {
            return refuse("batch reset missing target");
        }
        (None, (ResetType::Unspecified, number)) => {
            let named = match number {
                0 => "Unspecified".to_owned(),
                unknown => unknown.to_string(),
            };
            return refuse(format!("unknown batch reset type {named}"));
        }
        _ => {}
    }
    after_reset(&mut of.post_reset_operations, limits)
}

/// Checks what is to be done to runs that a reset makes.
pub(crate) fn after_reset(operations: &mut [PostResetOperation], limits: Limits<'_>) -> Checked {
    for operation in operations {
        match &mut operation.variant {
            Some(Variant::SignalWorkflow(signal)) => {
                identifier("SignalName", &signal.signal_name, limits)?;
                blob(signal.input.as_ref(), limits)?;
                blob(signal.header.as_ref(), limits)?;
                links(&signal.links, limits)?;
            }
            Some(Variant::UpdateWorkflowOptions(update)) => {
                if let Some(options) = &mut update.workflow_execution_options {
                    workflow_options(options, limits)?;
                }
            }
            None => {}
        }
    }
    Ok(())
}

fn activity_options(of: &mut BatchOperationUpdateActivityOptions, limits: Limits<'_>) -> Checked {
    length("Identity", &of.identity, limits)?;
    match (&mut of.activity_options, of.restore_original) {
        (Some(_), true) => {
            return refuse("cannot set both activity options and restore original");
        }
        (None, false) => {
            return refuse(
                "Either activity type must be set, or restore original should be set to true",
            );
        }
        (Some(_), false) if of.update_mask.is_none() => {
            return refuse("UpdateMask is not provided");
        }
        (Some(options), false) => {
            if options.task_queue.is_some() && masks_task_queue(of.update_mask.as_ref()) {
                task_queue(options.task_queue.as_mut(), limits)?;
            }
        }
        (None, true) => {}
    }
    match &of.activity {
        Some(to_update::Activity::Type(name)) if !name.is_empty() => Ok(()),
        Some(to_update::Activity::MatchAll(true)) => Ok(()),
        _ => refuse(NO_TYPE),
    }
}

/// The name of an operation in texts, which is that of Temporal's own type.
pub(crate) fn name_of(operation: &Operation) -> String {
    let name = match operation {
        Operation::TerminationOperation(_) => "TerminationOperation",
        Operation::SignalOperation(_) => "SignalOperation",
        Operation::CancellationOperation(_) => "CancellationOperation",
        Operation::DeletionOperation(_) => "DeletionOperation",
        Operation::ResetOperation(_) => "ResetOperation",
        Operation::UpdateWorkflowOptionsOperation(_) => "UpdateWorkflowOptionsOperation",
        Operation::UnpauseActivitiesOperation(_) => "UnpauseActivitiesOperation",
        Operation::ResetActivitiesOperation(_) => "ResetActivitiesOperation",
        Operation::UpdateActivityOptionsOperation(_) => "UpdateActivityOptionsOperation",
        Operation::CancelActivitiesOperation(_) => "CancelActivitiesOperation",
        Operation::TerminateActivitiesOperation(_) => "TerminateActivitiesOperation",
        Operation::DeleteActivitiesOperation(_) => "DeleteActivitiesOperation",
        Operation::CancelNexusOperationsOperation(_) => "CancelNexusOperationsOperation",
        Operation::TerminateNexusOperationsOperation(_) => "TerminateNexusOperationsOperation",
        Operation::DeleteNexusOperationsOperation(_) => "DeleteNexusOperationsOperation",
    };
    format!("*workflowservice.StartBatchOperationRequest_{name}")
}

#[cfg(test)]
mod tests {
    use cluster_runtime::Settings;
    use proto_messages::temporal::api::batch::v1::{
        BatchOperationResetActivities, BatchOperationUnpauseActivities,
    };

    use super::*;

    #[test]
    fn a_batch_job_with_a_negative_jitter_is_rejected() {
        let jitter = Some(prost_types::Duration {
            seconds: 1,
            nanos: -1,
        });
        let unpause = Operation::UnpauseActivitiesOperation(BatchOperationUnpauseActivities {
            activity: Some(to_unpause::Activity::MatchAll(true)),
            jitter,
            ..Default::default()
        });
        let reset = Operation::ResetActivitiesOperation(BatchOperationResetActivities {
            activity: Some(to_reset::Activity::MatchAll(true)),
            jitter,
            ..Default::default()
        });
        let settings = Settings::new();
        for mut bad in [unpause, reset] {
            let error = operation(&mut bad, Limits::new(&settings, "orders")).unwrap_err();
            assert_eq!(error.message(), "invalid jitter: negative duration");
        }
    }
}
