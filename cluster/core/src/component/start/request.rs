//! The start of a run.

use std::time::Duration;

use cluster_deployments::{overrides, version};
use proto_ids::{RunId, RunKey, Timestamp};
use proto_messages::{
    meridian::record::v1::InheritedVersioning,
    temporal::api::{
        command::v1::ScheduleActivityTaskCommandAttributes,
        common::v1::{Payloads, TimeSkippingStatePropagation, WorkflowExecution},
        enums::v1::ContinueAsNewInitiator,
        failure::v1::Failure,
        history::v1::{
            NexusOperationScheduledEventAttributes, WorkflowExecutionStartedEventAttributes,
        },
        workflow::v1::ResetPoints,
        workflowservice::v1::StartWorkflowExecutionRequest,
    },
    time::{duration_from_proto, duration_to_proto, to_proto},
};

use super::{Parent, apply::earlier_reset_points};
use crate::{
    DecisionContext, Limits, MutableState, Refusal, Reply, Transition,
    component::{
        activity::{self, check_priority},
        properties::is_null,
        signal::{Signal, signaled},
        time_skipping::skipped_before,
        versioning::check_override,
    },
    cron,
    decision::Decision,
    event::Attributes,
    retry,
    version::BranchToken,
};

/// The parameters of a run's first event.
#[derive(Clone, Debug, Default)]
pub struct Start {
    /// The run to make; its run id was chosen by the caller.
    pub key: RunKey,
    /// The public request (for children and continue-as-new, the equivalent one).
    pub request: Box<StartWorkflowExecutionRequest>,
    /// The parent; holds the first workflow task back until the parent recorded the start.
    pub parent: Option<Parent>,
    /// First run of the chain; empty for a first run.
    pub first_run_id: RunId,
    /// The original run id, which survives reset; empty for the run itself.
    pub original_run_id: RunId,
    /// Attempt of a retried workflow, from 1; 0 is taken as 1.
    pub attempt: i32,
    /// The run continued by this one; empty for a first run.
    pub continued_run_id: RunId,
    /// Why it continues.
    pub initiator: Option<ContinueAsNewInitiator>,
    /// Failure of the continued run.
    pub continued_failure: Option<Failure>,
    /// Result carried along.
    pub last_completion_result: Option<Payloads>,
    /// Delay before the first workflow task.
    pub first_workflow_task_backoff: Duration,
    /// When the whole chain expires; zero for never.
    pub execution_expiration: Timestamp,
    /// The root of the tree of workflows, when it is not the parent's root.
    pub root: Option<WorkflowExecution>,
    /// Points of earlier runs a reset by build id can go back to.
    pub reset_points: Option<ResetPoints>,
    /// The clock of the parent, or of the run that this one continues, if that has skipped time or may.
    pub time_skipping: Option<TimeSkippingStatePropagation>,
    /// The versioning inherited from the parent or from the continued run.
    pub versioning: Option<Box<InheritedVersioning>>,
    /// Signal delivered with the start.
    pub signal: Option<Signal>,
    /// Start the first workflow task at once for the caller (eager start was asked for and is allowed).
    pub eager: bool,
    /// The standalone activity that the run is made for.
    pub activity: Option<Box<ScheduleActivityTaskCommandAttributes>>,
    /// The standalone Nexus operation that the run is made for.
    pub operation: Option<Box<NexusOperationScheduledEventAttributes>>,
}

impl MutableState {
    /// Makes a run. The frontend has validated the request; only conditions of the rules are
    /// checked here.
    pub fn start(
        start: Start,
        ctx: &DecisionContext<'_>,
    ) -> Result<(MutableState, Transition), Refusal> {
        let branch = BranchToken {
            tree_id: start.key.run_id.as_str().to_owned(),
            branch_id: ctx.seed.uuid(0),
            ancestors: Vec::new(),
        };
        let mut ms = MutableState::empty(start.key.clone(), branch);
        let transition = first_events(&mut ms, start, ctx)?;
        ms.assert_invariants("after its start");
        Ok((ms, transition))
    }
}

fn first_events(
    ms: &mut MutableState,
    mut start: Start,
    ctx: &DecisionContext<'_>,
) -> Result<Transition, Refusal> {
    // What a run hands to a child or a successor was accepted before, here or elsewhere, and there is nobody to refuse it to. Its
    // retry policy has its defaults by now, which need not fit what was asked for.
    if start.parent.is_none() && start.initiator.is_none() {
        check_priority(start.request.priority.as_ref())?;
        check_priority(start.activity.as_ref().and_then(|a| a.priority.as_ref()))?;
        if let Some(policy) = &start.request.retry_policy {
            retry::validate(policy).map_err(Refusal::Invalid)?;
        }
        admit_override(&mut start, ctx.limits)?;
    }
    let backoff = first_backoff(&start, ctx)?;
    let (signal, activity) = (start.signal.take(), start.activity.take());
    let operation = start.operation.take();
    // A child waits until its parent knows it; a run that continues another one is known already.
    let held = start.parent.is_some() && start.continued_run_id.is_empty();
    let eager = start.eager && backoff.is_zero() && !held;
    let request_id = std::mem::take(&mut start.request.request_id);
    let identity = start.request.identity.clone();
    let mut decision = Decision::new(ms, ctx);
    let mut event = decision.event(Attributes::WorkflowExecutionStartedEventAttributes(
        Default::default(),
    ));
    event.user_metadata = start.request.user_metadata.take();
    event.links = std::mem::take(&mut start.request.links);
    let attributes = started(start, ctx, backoff, eager);
    event.attributes = Some(Attributes::WorkflowExecutionStartedEventAttributes(
        Box::new(attributes),
    ));
    decision.write_event(event)?;
    decision.ms.start.0.request_id = request_id;
    if let Some(signal) = signal {
        let event = signaled(&decision, signal);
        decision.write_event(event)?;
    }
    if let Some(activity) = activity {
        decision.write(activity::scheduled(
            *activity,
            Duration::ZERO,
            0,
            ctx.limits,
        ))?;
    }
    if let Some(operation) = operation {
        decision.write(Attributes::NexusOperationScheduledEventAttributes(
            *operation,
        ))?;
    }
    decision.tick_schedule()?;
    if backoff.is_zero() && !held && decision.ms.has_worker() {
        decision.add_workflow_task_scheduled_event()?;
    }
    if eager {
        let request_id = decision.ms.start.request_id.clone();
        decision.start_workflow_task(&request_id, &identity)?;
    }
    decision.skip_time()?;
    decision.reply = Reply::Started { eager };
    Ok(decision.finish())
}

/// Validates the versioning override. A worker of another version gets no eager task.
fn admit_override(start: &mut Start, limits: &Limits) -> Result<(), Refusal> {
    let request = &mut *start.request;
    let Some(given) = &mut request.versioning_override else {
        return Ok(());
    };
    let task_queue = request.task_queue.as_ref().map_or("", |queue| &queue.name);
    *given = check_override(given, task_queue, &limits.deployments)?;
    let worker = version::of_worker(request.eager_worker_deployment_options.as_ref());
    start.eager &= overrides::target(given).is_none_or(|target| Some(target) == worker.as_ref());
    Ok(())
}

/// How long the first workflow task waits: as requested, else by the start delay or the cron schedule.
fn first_backoff(start: &Start, ctx: &DecisionContext<'_>) -> Result<Duration, Refusal> {
    let schedule = &start.request.cron_schedule;
    if !start.first_workflow_task_backoff.is_zero() || start.initiator.is_some() {
        return Ok(start.first_workflow_task_backoff);
    }
    if !schedule.is_empty() {
        cron::validate(schedule, ctx.now).map_err(|text| Refusal::Invalid(text.into()))?;
    }
    let delay = duration_from_proto(start.request.workflow_start_delay.as_ref());
    if !delay.is_zero() || schedule.is_empty() {
        return Ok(delay);
    }
    let now = ctx.now.plus(skipped_before(start.time_skipping.as_ref()));
    cron::backoff(schedule, now, now)
        .ok_or_else(|| Refusal::Invalid("invalid CronSchedule.".into()))
}

fn started(
    start: Start,
    ctx: &DecisionContext<'_>,
    backoff: Duration,
    eager: bool,
) -> WorkflowExecutionStartedEventAttributes {
    let own = start.key.run_id.clone();
    let or_own = |id: RunId| if id.is_empty() { own.clone() } else { id };
    let mut request = *start.request;
    let requested_run = request.workflow_run_timeout;
    let timeouts = Timeouts::of(
        request.workflow_execution_timeout.as_ref(),
        requested_run.as_ref(),
        request.workflow_task_timeout.as_ref(),
        ctx.limits,
    );
    let expiration = match (start.execution_expiration, timeouts.execution) {
        (at, _) if !at.is_zero() => Some(at.minus(skipped_before(start.time_skipping.as_ref()))),
        (_, Duration::ZERO) => None,
        (_, length) => Some(ctx.now.plus(length)),
    };
    drop_nulls(&mut request);
    if let Some(policy) = &mut request.retry_policy {
        retry::fill_defaults(policy, &ctx.limits.default_workflow_retry);
    }
    let root = start
        .root
        .or_else(|| start.parent.as_ref().and_then(|p| p.root.clone()));
    let parent = start.parent;
    // The first run of a cron schedule is the schedule's as well.
    let initiator = if request.cron_schedule.is_empty() {
        ContinueAsNewInitiator::Unspecified
    } else {
        ContinueAsNewInitiator::CronSchedule
    };
    let text = |id: RunId| -> String { id.into() };
    let mut attributes = WorkflowExecutionStartedEventAttributes {
        workflow_type: request.workflow_type,
        task_queue: request.task_queue,
        input: request.input,
        // What the caller left unset stays unset: workers tell the two apart.
        workflow_execution_timeout: request.workflow_execution_timeout,
        workflow_run_timeout: if duration_from_proto(requested_run.as_ref()) == timeouts.run {
            requested_run
        } else {
            Some(duration_to_proto(timeouts.run))
        },
        workflow_task_timeout: Some(duration_to_proto(timeouts.task)),
        continued_execution_run_id: text(start.continued_run_id),
        initiator: start.initiator.unwrap_or(initiator).into(),
        continued_failure: start.continued_failure.or(request.continued_failure),
        last_completion_result: start
            .last_completion_result
            .or(request.last_completion_result),
        original_execution_run_id: text(or_own(start.original_run_id)),
        identity: request.identity,
        first_execution_run_id: text(or_own(start.first_run_id)),
        retry_policy: request.retry_policy,
        attempt: start.attempt.max(1),
        workflow_execution_expiration_time: expiration.map(to_proto),
        cron_schedule: request.cron_schedule,
        first_workflow_task_backoff: Some(duration_to_proto(backoff)),
        memo: request.memo,
        search_attributes: request.search_attributes,
        prev_auto_reset_points: start.reset_points,
        header: request.header,
        workflow_id: start.key.workflow_id.into(),
        completion_callbacks: request.completion_callbacks,
        root_workflow_execution: root,
        versioning_override: request.versioning_override,
        priority: request.priority,
        eager_execution_accepted: eager,
        time_skipping_config: request.time_skipping_config,
        time_skipping_state_propagation: start.time_skipping,
        propagated_nexus_serialization_context: request.propagated_nexus_serialization_context,
        ..Default::default()
    };
    attributes.prev_auto_reset_points =
        earlier_reset_points(&attributes, ctx.now, ctx.limits.retention);
    if let Some(inherited) = start.versioning {
        inherit_versioning(&mut attributes, *inherited);
    }
    if let Some(parent) = parent {
        name_parent(&mut attributes, parent);
    }
    attributes
}

fn inherit_versioning(
    attributes: &mut WorkflowExecutionStartedEventAttributes,
    inherited: InheritedVersioning,
) {
    attributes.versioning_override = inherited.versioning_override;
    attributes.inherited_pinned_version = inherited.pinned;
    attributes.inherited_auto_upgrade_info = inherited.auto_upgrade;
    attributes.declined_target_version_upgrade = inherited.declined;
}

fn name_parent(attributes: &mut WorkflowExecutionStartedEventAttributes, parent: Parent) {
    attributes.parent_workflow_namespace = parent.namespace;
    attributes.parent_workflow_namespace_id = parent.key.namespace_id.into();
    attributes.parent_workflow_execution = Some(WorkflowExecution {
        workflow_id: parent.key.workflow_id.into(),
        run_id: parent.key.run_id.into(),
    });
    attributes.parent_initiated_event_id = parent.initiated_event_id.get();
    attributes.parent_initiated_event_version = parent.initiated_event_version;
}

/// A null value stands for no value.
fn drop_nulls(request: &mut StartWorkflowExecutionRequest) {
    if let Some(memo) = &mut request.memo {
        memo.fields.retain(|_, value| !is_null(value));
    }
    request.memo.take_if(|m| m.fields.is_empty());
    if let Some(attributes) = &mut request.search_attributes {
        attributes.indexed_fields.retain(|_, value| !is_null(value));
    }
    request
        .search_attributes
        .take_if(|s| s.indexed_fields.is_empty());
}

/// A run's limits as they hold: the execution timeout bounds the run timeout, which bounds the task timeout.
pub(crate) struct Timeouts {
    pub(crate) execution: Duration,
    pub(crate) run: Duration,
    pub(crate) task: Duration,
}

impl Timeouts {
    /// Computes the timeouts from the requested ones; zero and unset both mean no limit, or the default for the
    /// task timeout.
    pub(crate) fn of(
        execution: Option<&prost_types::Duration>,
        run: Option<&prost_types::Duration>,
        task: Option<&prost_types::Duration>,
        limits: &Limits,
    ) -> Self {
        let execution = duration_from_proto(execution);
        let mut run = duration_from_proto(run);
        if !execution.is_zero() {
            run = if run.is_zero() {
                execution
            } else {
                run.min(execution)
            };
        }
        let mut task = duration_from_proto(task);
        if task.is_zero() {
            task = limits.default_workflow_task_timeout;
        }
        task = task.min(limits.max_workflow_task_timeout);
        if !run.is_zero() {
            task = task.min(run);
        }
        Self {
            execution,
            run,
            task,
        }
    }
}
