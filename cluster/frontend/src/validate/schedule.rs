//! Schedules, and the workflows that they start.

use cluster_calendar::Spec;
use proto_messages::{
    attributes::Aliases,
    schedule::workflow_id,
    temporal::api::{
        enums::v1::{WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
        schedule::v1::{Schedule, SchedulePatch, ScheduleSpec, schedule_action::Action},
        workflow::v1::NewWorkflowExecutionInfo,
    },
};

use super::{Checked, NewWorkflow, blob, refuse, start, well_formed};
use crate::limits::{self, Limits};

/// What is put behind the workflow id of each action.
const TIME: &str = "-2009-11-10T23:00:00Z";

/// Checks the id of a schedule, which is part of a workflow id.
pub(crate) fn schedule_id(id: &str, limits: Limits<'_>) -> Checked {
    if id.is_empty() {
        return refuse("ScheduleId is not set on request.");
    }
    super::workflow_id(&workflow_id(id), limits)
}

/// Refuses notes that are too long.
fn schedule_notes(notes: &str, limits: Limits<'_>) -> Checked {
    match notes.len() > limits.get(&limits::ID_LENGTH) {
        true => refuse("Schedule notes exceeds limit."),
        false => Ok(()),
    }
}

/// Checks the notes and times of a patch.
pub(crate) fn schedule_patch(patch: &SchedulePatch, limits: Limits<'_>) -> Checked {
    if let Some(config) = &patch.time_skipping_config
        && (config.enabled || config.fast_forward_config.is_some())
    {
        return super::unsupported("time skipping for schedules");
    }
    if let Some(trigger) = &patch.trigger_immediately {
        well_formed::timestamp("Trigger scheduled_time", trigger.scheduled_time.as_ref())?;
    }
    for backfill in &patch.backfill_request {
        well_formed::timestamp("Backfill start_time", backfill.start_time.as_ref())?;
        well_formed::timestamp("Backfill end_time", backfill.end_time.as_ref())?;
    }
    schedule_notes(&patch.pause, limits)?;
    schedule_notes(&patch.unpause, limits)
}

/// Rejects malformed durations and timestamps. [`Spec`] accepts them, so that stored schedules load.
fn spec_times(spec: &ScheduleSpec) -> Checked {
    for interval in &spec.interval {
        well_formed::duration(
            "Invalid schedule spec: interval",
            interval.interval.as_ref(),
        )?;
        well_formed::duration("Invalid schedule spec: phase", interval.phase.as_ref())?;
    }
    well_formed::duration("Invalid schedule spec: jitter", spec.jitter.as_ref())?;
    well_formed::timestamp(
        "Invalid schedule spec: start_time",
        spec.start_time.as_ref(),
    )?;
    well_formed::timestamp("Invalid schedule spec: end_time", spec.end_time.as_ref())
}

/// Checks a schedule, and brings its specification into the canonical form.
pub(crate) fn schedule(schedule: &mut Schedule, aliases: &Aliases, limits: Limits<'_>) -> Checked {
    let spec = schedule.spec.take().unwrap_or_default();
    spec_times(&spec)?;
    let catchup_window = schedule
        .policies
        .and_then(|policies| policies.catchup_window);
    well_formed::duration("Schedule catchup_window", catchup_window.as_ref())?;
    match Spec::new(spec) {
        Ok(spec) => schedule.spec = Some(spec.canonical().clone()),
        Err(fault) => return refuse(format!("Invalid schedule spec: {fault}")),
    }
    let action = schedule.action.as_mut().and_then(|a| a.action.as_mut());
    if let Some(Action::StartWorkflow(workflow)) = action {
        action_workflow(workflow, aliases, limits)?;
    }
    let notes = schedule.state.as_ref().map_or("", |state| &state.notes);
    schedule_notes(notes, limits)?;
    blob(Some(&*schedule), limits)
}

fn action_workflow(
    workflow: &mut NewWorkflowExecutionInfo,
    aliases: &Aliases,
    limits: Limits<'_>,
) -> Checked {
    if !workflow.cron_schedule.is_empty() {
        return refuse("Scheduled workflow must not contain CronSchedule");
    }
    let allowed = [
        WorkflowIdReusePolicy::Unspecified as i32,
        WorkflowIdReusePolicy::AllowDuplicate as i32,
    ];
    if !allowed.contains(&workflow.workflow_id_reuse_policy) {
        return refuse("Scheduled workflow must not contain WorkflowIDReusePolicy");
    }
    let id = match workflow.workflow_id.is_empty() {
        true => String::new(),
        false => format!("{}{TIME}", workflow.workflow_id),
    };
    start(
        NewWorkflow {
            workflow_id: &id,
            workflow_type: workflow.workflow_type.as_ref(),
            task_queue: workflow.task_queue.as_mut(),
            input: workflow.input.as_ref(),
            header: workflow.header.as_ref(),
            execution_timeout: workflow.workflow_execution_timeout.as_mut(),
            run_timeout: workflow.workflow_run_timeout.as_mut(),
            task_timeout: workflow.workflow_task_timeout.as_mut(),
            start_delay: None,
            identity: "",
            request_id: "",
            reuse_policy: &mut WorkflowIdReusePolicy::AllowDuplicate.into(),
            conflict_policy: &mut WorkflowIdConflictPolicy::Unspecified.into(),
            default_conflict: WorkflowIdConflictPolicy::Fail,
            // Its defaults are filled in when a workflow starts: clients see again what they said.
            retry_policy: workflow.retry_policy.clone().as_mut(),
            cron_schedule: "",
            memo: &mut workflow.memo,
            search_attributes: &mut workflow.search_attributes,
            aliases,
            user_metadata: workflow.user_metadata.as_ref(),
            links: &[],
            versioning_override: workflow.versioning_override.as_ref(),
            time_skipping: None,
        },
        limits,
    )
}
