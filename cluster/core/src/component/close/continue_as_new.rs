//! ContinueAsNewWorkflowExecution: type, task queue and timeouts that the command leaves empty are inherited.
//! Whatever else it leaves out ends with the run: workers state what the next one shall have.

use std::time::Duration;

use proto_messages::{
    meridian::record::v1::InheritedVersioning,
    temporal::api::{
        command::v1::ContinueAsNewWorkflowExecutionCommandAttributes,
        common::v1::Payloads,
        enums::v1::{ContinueAsNewInitiator, WorkflowTaskFailedCause as Cause},
        history::v1::WorkflowExecutionContinuedAsNewEventAttributes,
    },
    time::{cap_duration, duration_from_proto},
};

use super::next_run::{self, NextRun};
use crate::{
    Refusal,
    command::{Check, CommandError, Write, check_durations, size},
    component::versioning::is_inherited_on,
    decision::Decision,
    event::Attributes,
    retry,
    view::of_known_kind,
};

const BAD: Cause = Cause::BadContinueAsNewAttributes;

pub(super) fn check<'a>(
    a: &'a ContinueAsNewWorkflowExecutionCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    cx.may_close()?;
    let name = a.workflow_type.as_ref().map_or("", |t| t.name.as_str());
    cx.length(BAD, "WorkflowType", name)?;
    let queue = a.task_queue.as_ref().map_or("", |q| q.name.as_str());
    cx.task_queue(BAD, queue)?;
    let durations = [
        ("WorkflowRunTimeout", &a.workflow_run_timeout),
        ("WorkflowTaskTimeout", &a.workflow_task_timeout),
        ("BackoffStartInterval", &a.backoff_start_interval),
    ];
    check_durations(BAD, durations, |what, fault| {
        format!(
            "Invalid {what} on ContinueAsNewWorkflowExecutionCommand: {fault}. WorkflowType={name} \
             TaskQueue={queue}"
        )
    })?;
    if let Some(policy) = &a.retry_policy {
        retry::validate(policy).map_err(|text| CommandError::new(BAD, text))?;
    }
    cx.cron(
        BAD,
        "ContinueAsNewWorkflowExecutionCommand",
        &a.cron_schedule,
    )?;
    let command = "ContinueAsNewWorkflowExecutionCommandAttributes";
    cx.memo(BAD, command, a.memo.as_ref())?;
    cx.search_attributes(command, a.search_attributes.as_ref())?;
    cx.blob(
        BAD,
        "ContinueAsNewWorkflowExecutionCommandAttributes. Input",
        size(&a.input),
    )
}

#[expect(deprecated, reason = "workers still tell it, and read it again")]
pub(super) fn write(
    mut a: ContinueAsNewWorkflowExecutionCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    for duration in [
        &mut a.workflow_run_timeout,
        &mut a.workflow_task_timeout,
        &mut a.backoff_start_interval,
    ] {
        cap_duration(duration.as_mut());
    }
    let versioning = inherited_versioning(cx.decision, &a);
    let requested = a.backoff_start_interval;
    let backoff = next_run::paced(cx.decision, duration_from_proto(requested.as_ref()));
    let search_attributes = cx.fields(a.search_attributes);
    let mut next = NextRun::like(cx.decision, ContinueAsNewInitiator::Workflow, backoff);
    let request = &mut next.start.request;
    if let Some(t) = a.workflow_type.filter(|t| !t.name.is_empty()) {
        request.workflow_type = Some(t);
    }
    if let Some(q) = a.task_queue.filter(|q| !q.name.is_empty()) {
        request.task_queue = Some(of_known_kind(q));
    }
    request.input = a.input;
    request.header = a.header;
    let is_set = |d: &Option<prost_types::Duration>| !duration_from_proto(d.as_ref()).is_zero();
    if is_set(&a.workflow_run_timeout) {
        request.workflow_run_timeout = a.workflow_run_timeout;
    }
    if is_set(&a.workflow_task_timeout) {
        request.workflow_task_timeout = a.workflow_task_timeout;
    }
    request.retry_policy = a.retry_policy;
    request.cron_schedule = a.cron_schedule;
    request.memo = a.memo;
    request.search_attributes = search_attributes;
    next.start.last_completion_result = a.last_completion_result;
    next.start.continued_failure = a.failure;
    next.start.versioning = versioning;
    let mut attributes = continued(&next, requested, cx.completed);
    attributes.inherit_build_id = a.inherit_build_id;
    attributes.initiator = a.initiator;
    attributes.initial_versioning_behavior = a.initial_versioning_behavior;
    cx.decision.ms.pass_on_scheduled_by(&mut next.start.request);
    cx.write(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(
        Box::new(attributes),
    ))?;
    next_run::start(cx.decision, Some(next))
}

fn inherited_versioning(
    decision: &Decision<'_>,
    a: &ContinueAsNewWorkflowExecutionCommandAttributes,
) -> Option<Box<InheritedVersioning>> {
    let ms = &decision.ms;
    let inherited = ms.versioning_for_next_run(
        ContinueAsNewInitiator::Workflow,
        a.initial_versioning_behavior(),
    )?;
    let queue = a.task_queue.as_ref().map_or("", |queue| &queue.name);
    let is_same = queue.is_empty() || queue == ms.start.task_queue;
    (is_same || is_inherited_on(queue, &inherited, &decision.ctx.limits.deployments))
        .then_some(inherited)
}

/// Continues a run that no worker drives, with another input.
pub(crate) fn continue_by_server(
    decision: &mut Decision<'_>,
    input: Payloads,
) -> Result<(), Refusal> {
    let initiator = ContinueAsNewInitiator::Workflow;
    let mut next = NextRun::like(decision, initiator, Duration::ZERO);
    next.start.request.input = Some(input);
    let attributes = continued(&next, None, 0);
    decision.write(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(
        Box::new(attributes),
    ))?;
    next_run::start(decision, Some(next))
}

#[expect(
    deprecated,
    reason = "replayed by clusters and SDKs that still read the failure here"
)]
fn continued(
    next: &NextRun,
    backoff_start_interval: Option<prost_types::Duration>,
    completed: i64,
) -> WorkflowExecutionContinuedAsNewEventAttributes {
    let request = &next.start.request;
    WorkflowExecutionContinuedAsNewEventAttributes {
        new_execution_run_id: next.start.key.run_id.as_str().to_owned(),
        workflow_type: request.workflow_type.clone(),
        task_queue: request.task_queue.clone(),
        input: request.input.clone(),
        workflow_run_timeout: request.workflow_run_timeout,
        workflow_task_timeout: request.workflow_task_timeout,
        workflow_task_completed_event_id: completed,
        backoff_start_interval,
        initiator: ContinueAsNewInitiator::Workflow.into(),
        failure: next.start.continued_failure.clone(),
        last_completion_result: next.start.last_completion_result.clone(),
        header: request.header.clone(),
        memo: request.memo.clone(),
        search_attributes: request.search_attributes.clone(),
        ..Default::default()
    }
}
