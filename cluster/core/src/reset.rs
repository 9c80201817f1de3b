//! Reset: a new run that shares its beginning with another one and goes on differently.

use proto_ids::{EventId, RunId, RunKey};
use proto_messages::temporal::api::{
    enums::v1::{ResetReapplyExcludeType, WorkflowTaskFailedCause},
    failure::v1::{Failure, ResetWorkflowFailureInfo, failure::FailureInfo},
    history::v1::{HistoryEvent, WorkflowTaskFailedEventAttributes},
};

use crate::{
    DecisionContext, MutableState, Refusal,
    component::{activity, child, nexus, signal, start::BaseRun},
    decision::Decision,
    event::Attributes,
    limits::SERVER,
    request::reapply_event,
    task::{Task, TaskKind},
    transition::{EventBatch, NewRun, Transition},
};

/// Request id of the start of a workflow task that is only started to be failed.
const STARTED_TO_FAIL: &str = "reset-workflow";

/// How a run is reset.
#[derive(Clone, Debug, Default)]
pub struct Reset {
    /// The new run.
    pub new_run_id: RunId,
    /// The workflow-task-completed (or failed, or timed-out, or started) event to go back to.
    pub finish_event_id: EventId,
    /// The reason.
    pub reason: String,
    /// Dedup id.
    pub request_id: String,
    /// The identity of the caller.
    pub identity: String,
    /// Kinds of events that are not reapplied.
    pub exclude: Vec<ResetReapplyExcludeType>,
}

impl Reset {
    /// Whether the reset reapplies this event of the base run, or of a run that continued it. Events
    /// about children are not included: they are reapplied only from the base run.
    pub fn reapplies(&self, event: &HistoryEvent) -> bool {
        use Attributes as A;
        let kind = match &event.attributes {
            Some(A::WorkflowExecutionSignaledEventAttributes(_)) => ResetReapplyExcludeType::Signal,
            Some(
                A::WorkflowExecutionUpdateAdmittedEventAttributes(_)
                | A::WorkflowExecutionUpdateAcceptedEventAttributes(_),
            ) => ResetReapplyExcludeType::Update,
            Some(A::WorkflowExecutionOptionsUpdatedEventAttributes(_)) => return true,
            _ if is_nexus_outcome(event) => ResetReapplyExcludeType::Nexus,
            _ => return false,
        };
        !self.exclude.contains(&kind)
    }
}

impl MutableState {
    /// Makes the run that takes the place of `base`. `kept` are the batches before the reset point; `later` are
    /// the events from there on, of `base` and of the runs that continued it, of which those are reapplied that
    /// came from outside. Terminating the current run is the caller's.
    pub fn reset(
        base: &MutableState,
        kept: Vec<EventBatch>,
        later: Vec<HistoryEvent>,
        reset: &Reset,
        ctx: &DecisionContext<'_>,
    ) -> Result<NewRun, Refusal> {
        base.assert_invariants("before a reset");
        let mut ms = fork(base, &kept, reset, ctx)?;
        if ms.execution_info.workflow_task.is_none() || !ms.is_running() {
            return Err(Refusal::Invalid(
                "the reset point must directly follow a workflow task scheduled or started event"
                    .into(),
            ));
        }
        let mut decision = Decision::new(&mut ms, ctx);
        write_reset_event(&mut decision, &kept, &base.key.run_id, reset)?;
        activity::fail_started(&mut decision, |details| {
            reset_failure(&reset.reason, details)
        })?;
        let buffered = base.unwritten_events().iter().cloned();
        // Children are named by event ids, which mean something else in the runs that follow.
        let mut in_base = true;
        for event in later.into_iter().chain(buffered) {
            in_base &= event.event_id != 1;
            reapply(&mut decision, event, in_base, reset)?;
        }
        decision.add_workflow_task_scheduled_event()?;
        let transition = decision.finish();
        ms.start.0.request_id = reset.request_id.clone();
        ms.assert_invariants("after a reset");
        let mut tasks = ms.pending_tasks(ctx.limits);
        let sends_events = |task: &Task| matches!(task.kind, TaskKind::ReplicateHistory { .. });
        tasks.extend(transition.tasks.into_iter().filter(sends_events));
        Ok(NewRun {
            mutable_state: ms,
            events: transition.events,
            tasks,
        })
    }

    /// Whether a reset created this run.
    pub fn is_reset_run(&self) -> bool {
        let original = &self.start.original_run_id;
        !original.is_empty() && *original != self.key.run_id
    }

    /// Notes the run that a reset put in the place of this one, whether it is open or closed. `None` when it is known.
    pub fn replaced_by(&mut self, run_id: &RunId, ctx: &DecisionContext<'_>) -> Option<Transition> {
        self.checked("a reset of the run", |ms| {
            let mut decision = Decision::new(ms, ctx);
            if decision.ms.execution_info.reset_run_id != *run_id {
                decision.ms.execution_info.0.reset_run_id = run_id.clone();
                decision.change();
            }
            let mut transition = (!decision.is_idle()).then(|| decision.finish())?;
            // Lists show the number of transitions, and no close follows this one.
            if !ms.is_running() {
                transition.tasks.push(crate::Task {
                    version: ms.last_version(),
                    fire_at: None,
                    kind: crate::TaskKind::Visibility,
                });
            }
            Some(transition)
        })
    }
}

/// The state at the reset point, on a branch of its own.
fn fork(
    base: &MutableState,
    kept: &[EventBatch],
    reset: &Reset,
    ctx: &DecisionContext<'_>,
) -> Result<MutableState, Refusal> {
    let next = kept
        .last()
        .map_or(EventId::new(1), EventBatch::next_event_id);
    let branch = base.versions.current().branch.fork(ctx.seed.uuid(0), next);
    let key = RunKey {
        run_id: reset.new_run_id.clone(),
        ..base.key.clone()
    };
    let mut ms = MutableState::empty(key, branch);
    for batch in kept {
        ms.apply(batch, ctx.limits).map_err(Refusal::Corrupt)?;
    }
    ms.start.0.base = ms.versions.current().last().map(|last_shared| BaseRun {
        run_id: base.key.run_id.clone(),
        last_shared,
    });
    Ok(ms)
}

/// Writes the failure of a workflow task that records the reset, and any events that it needs first.
pub(crate) fn write_reset_event(
    decision: &mut Decision<'_>,
    kept: &[EventBatch],
    base_run_id: &RunId,
    reset: &Reset,
) -> Result<(), Refusal> {
    let task = decision.ms.execution_info.workflow_task.as_ref();
    let is_started = task.is_some_and(|task| task.started_event_id != EventId::default());
    // The attempt that follows a failure has no event until it succeeds.
    let is_in_history = kept.iter().flat_map(|batch| &batch.events).any(|event| {
        task.is_some_and(|task| event.event_id == task.scheduled_event_id.get())
            && matches!(
                event.attributes,
                Some(Attributes::WorkflowTaskScheduledEventAttributes(_))
            )
    });
    if !is_in_history {
        decision.add_workflow_task_scheduled_event()?;
    }
    if !is_started {
        decision.start_workflow_task(STARTED_TO_FAIL, SERVER)?;
    }
    let fork_event_version = decision.ms.last_version().get();
    let (scheduled, started) = match &decision.ms.execution_info.workflow_task {
        Some(task) => (task.scheduled_event_id.get(), task.started_event_id.get()),
        None => (0, 0),
    };
    decision
        .write(Attributes::WorkflowTaskFailedEventAttributes(
            WorkflowTaskFailedEventAttributes {
                scheduled_event_id: scheduled,
                started_event_id: started,
                cause: WorkflowTaskFailedCause::ResetWorkflow.into(),
                failure: Some(reset_failure(&reset.reason, None)),
                identity: reset.identity.clone(),
                base_run_id: base_run_id.as_str().to_owned(),
                new_run_id: reset.new_run_id.as_str().to_owned(),
                fork_event_version,
                ..Default::default()
            },
        ))
        .map(|_| ())
}

pub(crate) fn reset_failure(
    reason: &str,
    last_heartbeat_details: Option<proto_messages::temporal::api::common::v1::Payloads>,
) -> Failure {
    Failure {
        message: reason.to_owned(),
        failure_info: Some(FailureInfo::ResetWorkflowFailureInfo(
            ResetWorkflowFailureInfo {
                last_heartbeat_details,
            },
        )),
        ..Default::default()
    }
}

/// Reapplies what came from outside: signals, updates, starts that attached themselves, and reports about children and Nexus
/// operations that are still pending here.
pub(crate) fn reapply(
    decision: &mut Decision<'_>,
    event: HistoryEvent,
    in_base: bool,
    reset: &Reset,
) -> Result<(), Refusal> {
    if !reset.reapplies(&event) {
        return match in_base {
            true => child::reapply(decision, event),
            false => Ok(()),
        };
    }
    match &event.attributes {
        // A start that was answered with the old run is known to the new one, too.
        Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) => {
            signal::repeat(decision, a, event.links.clone())
        }
        _ if is_nexus_outcome(&event) => nexus::reapply(decision, event).map(drop),
        _ => reapply_event(decision, event).map(drop),
    }
}

fn is_nexus_outcome(event: &HistoryEvent) -> bool {
    nexus::is_report(event)
        || matches!(
            event.attributes,
            Some(Attributes::NexusOperationTimedOutEventAttributes(_))
        )
}
