//! The words by which the runs behind standalone activities are known, and how such a run begins.

use proto_ids::{RunKey, WorkflowId};

use crate::{
    attributes::SearchAttributeValue,
    temporal::api::{
        command::v1::ScheduleActivityTaskCommandAttributes,
        common::v1::{SearchAttributes, WorkflowType},
        enums::v1::{ActivityExecutionStatus, WorkflowExecutionStatus},
        workflow::v1::OnConflictOptions,
        workflowservice::v1::{StartActivityExecutionRequest, StartWorkflowExecutionRequest},
    },
};

/// By what a Temporal Server tells them from workflows: FarmHash's Fingerprint32 of [`ARCHETYPE_NAME`].
pub const ARCHETYPE: u32 = 3_332_429_922;

/// The same for people.
pub const ARCHETYPE_NAME: &str = "activity.activity";

/// Their value of the search attribute [`DIVISION_ATTRIBUTE`]: the archetype, as Temporal Server has it.
pub const DIVISION: &str = "3332429922";

/// The search attribute that keeps them out of the lists of workflows.
pub const DIVISION_ATTRIBUTE: &str = "TemporalNamespaceDivision";

/// The event that schedules the activity.
pub const SCHEDULED_EVENT: i64 = 2;

/// The run that another server means by this key and this archetype.
pub fn key_of(key: RunKey, archetype: u32) -> RunKey {
    match archetype {
        ARCHETYPE => RunKey {
            workflow_id: WorkflowId::of_activity(key.workflow_id.as_str()),
            ..key
        },
        _ => key,
    }
}

/// The start of the run, and its activity. The run has the activity's type, queue, input and header, for lists and for whoever
/// asks after the activity has ended. The policies of ids have the same numbers for both.
pub fn start(
    request: StartActivityExecutionRequest,
) -> (
    StartWorkflowExecutionRequest,
    ScheduleActivityTaskCommandAttributes,
) {
    let mut attributes = request.search_attributes.unwrap_or_default();
    let division = SearchAttributeValue::Keyword(DIVISION.to_owned()).to_payload();
    attributes
        .indexed_fields
        .insert(DIVISION_ATTRIBUTE.to_owned(), division);
    let wanted = request.on_conflict_options.unwrap_or_default();
    let attach = OnConflictOptions {
        attach_request_id: true,
        attach_links: wanted.attach_links && !request.links.is_empty(),
        attach_completion_callbacks: wanted.attach_completion_callbacks
            && !request.completion_callbacks.is_empty(),
    };
    let attaches = attach.attach_links || attach.attach_completion_callbacks;
    let run = StartWorkflowExecutionRequest {
        namespace: request.namespace,
        workflow_id: WorkflowId::of_activity(&request.activity_id).into(),
        workflow_type: request
            .activity_type
            .clone()
            .map(|kind| WorkflowType { name: kind.name }),
        task_queue: request.task_queue.clone(),
        input: request.input,
        header: request.header,
        identity: request.identity,
        request_id: request.request_id,
        workflow_id_reuse_policy: request.id_reuse_policy,
        workflow_id_conflict_policy: request.id_conflict_policy,
        search_attributes: Some(attributes),
        workflow_start_delay: request.start_delay,
        user_metadata: request.user_metadata,
        on_conflict_options: attaches.then_some(attach),
        completion_callbacks: request.completion_callbacks,
        links: request.links,
        propagated_nexus_serialization_context: request.propagated_nexus_serialization_context,
        ..Default::default()
    };
    let activity = ScheduleActivityTaskCommandAttributes {
        activity_id: request.activity_id,
        activity_type: request.activity_type,
        task_queue: request.task_queue,
        schedule_to_close_timeout: request.schedule_to_close_timeout,
        schedule_to_start_timeout: request.schedule_to_start_timeout,
        start_to_close_timeout: request.start_to_close_timeout,
        heartbeat_timeout: request.heartbeat_timeout,
        retry_policy: request.retry_policy,
        priority: request.priority,
        ..Default::default()
    };
    (run, activity)
}

/// Whether a run with these search attributes is of their division.
pub fn is_of_division(attributes: Option<&SearchAttributes>) -> bool {
    let division = attributes.and_then(|all| all.indexed_fields.get(DIVISION_ATTRIBUTE));
    let theirs = SearchAttributeValue::Keyword(DIVISION.to_owned()).to_payload();
    division.is_some_and(|division| division.data == theirs.data)
}

/// The search attributes that the activity was given.
pub fn own_attributes(attributes: Option<SearchAttributes>) -> SearchAttributes {
    let mut attributes = attributes.unwrap_or_default();
    attributes.indexed_fields.remove(DIVISION_ATTRIBUTE);
    attributes
}

/// The status of an activity whose run has this one.
pub fn status(of_run: WorkflowExecutionStatus) -> ActivityExecutionStatus {
    use {ActivityExecutionStatus as A, WorkflowExecutionStatus as W};
    match of_run {
        W::Unspecified | W::Running | W::Paused => A::Running,
        W::Completed | W::ContinuedAsNew => A::Completed,
        W::Failed => A::Failed,
        W::Canceled => A::Canceled,
        W::Terminated => A::Terminated,
        W::TimedOut => A::TimedOut,
    }
}
