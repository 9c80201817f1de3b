//! The words by which the runs behind batch jobs are known: Temporal Server's names for them.

use crate::temporal::api::{
    common::v1::{Memo, Payload},
    enums::v1::BatchOperationType as Type,
    workflowservice::v1::start_batch_operation_request::Operation,
};

/// Their workflow type.
pub const WORKFLOW_TYPE: &str = "temporal-sys-batch-workflow-protobuf";

/// Their value of the search attribute TemporalNamespaceDivision.
pub const DIVISION: &str = "TemporalBatcher";

/// The same of the admin service's jobs. They make tasks anew, for which a request has no operation: theirs names none.
pub const ADMIN_DIVISION: &str = "TemporalAdminBatcher";

/// The field of the memo that names the type of the operation.
const TYPE: &str = "batch_operation_type";

/// The field of the memo that says why.
const REASON: &str = "batch_operation_reason";

/// The names of the types in memos.
const TYPES: [(&str, Type); 13] = [
    ("refresh_tasks", Type::Unspecified),
    ("terminate", Type::TerminateWorkflow),
    ("cancel", Type::CancelWorkflow),
    ("signal", Type::SignalWorkflow),
    ("delete", Type::DeleteWorkflow),
    ("reset", Type::ResetWorkflow),
    ("update_options", Type::UpdateWorkflowExecutionOptions),
    ("unpause_activities", Type::UnpauseActivity),
    ("update_activity_options", Type::UpdateActivityOptions),
    ("reset_activities", Type::ResetActivity),
    ("terminate_activities", Type::TerminateActivity),
    ("cancel_activities", Type::CancelActivity),
    ("delete_activities", Type::DeleteActivity),
];

/// The type of an operation.
pub fn type_of(operation: &Operation) -> Type {
    match operation {
        Operation::TerminationOperation(_) => Type::TerminateWorkflow,
        Operation::SignalOperation(_) => Type::SignalWorkflow,
        Operation::CancellationOperation(_) => Type::CancelWorkflow,
        Operation::DeletionOperation(_) => Type::DeleteWorkflow,
        Operation::ResetOperation(_) => Type::ResetWorkflow,
        Operation::UpdateWorkflowOptionsOperation(_) => Type::UpdateWorkflowExecutionOptions,
        Operation::UnpauseActivitiesOperation(_) => Type::UnpauseActivity,
        Operation::ResetActivitiesOperation(_) => Type::ResetActivity,
        Operation::UpdateActivityOptionsOperation(_) => Type::UpdateActivityOptions,
        Operation::CancelActivitiesOperation(_) => Type::CancelActivity,
        Operation::TerminateActivitiesOperation(_) => Type::TerminateActivity,
        Operation::DeleteActivitiesOperation(_) => Type::DeleteActivity,
        Operation::CancelNexusOperationsOperation(_) => Type::CancelNexusOperation,
        Operation::TerminateNexusOperationsOperation(_) => Type::TerminateNexusOperation,
        Operation::DeleteNexusOperationsOperation(_) => Type::DeleteNexusOperation,
    }
}

/// The memo of a job, by which lists tell its type.
pub fn memo(operation: Type, reason: &str) -> Memo {
    let named = TYPES.iter().find(|(_, known)| *known == operation);
    let name = named.map_or("", |(name, _)| name);
    let fields = [(TYPE, name), (REASON, reason)];
    Memo {
        fields: fields
            .map(|(field, text)| (field.to_owned(), json(text)))
            .into(),
    }
}

/// The type that the memo of a job names.
pub fn type_in(memo: &Memo) -> Type {
    let told = memo.fields.get(TYPE).map(|payload| &payload.data);
    let named = TYPES
        .iter()
        .find(|(name, _)| told == Some(&json(name).data));
    named.map_or(Type::Unspecified, |(_, operation)| *operation)
}

/// A text as the payload that SDKs make of it.
fn json(text: &str) -> Payload {
    Payload {
        metadata: [("encoding".to_owned(), "json/plain".into())].into(),
        data: serde_json::Value::from(text).to_string().into(),
        ..Default::default()
    }
}
