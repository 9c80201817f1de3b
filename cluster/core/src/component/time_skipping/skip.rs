//! When a run skips time, and how far.

use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::history::v1::WorkflowExecutionTimeSkippingTransitionedEventAttributes,
    time::to_proto,
};

use crate::{
    Durability, MutableState, Refusal, decision::Decision, event::Attributes, task::TaskKind,
};

/// The year 2200, beyond which nothing is skipped to. Times end in 2262, where all later ones meet: every timeout would be due there.
const HORIZON: Timestamp = Timestamp::from_nanos(7_258_118_400_000_000_000);

/// Ends the fast-forward if the run's clock has come to its target by itself.
pub(super) fn fire(decision: &mut Decision<'_>, _: &TaskKind) -> Result<(), Refusal> {
    let target = decision.ms.time_skipping.pending_target();
    if target.is_none_or(|target| target > decision.now()) {
        return Ok(());
    }
    decision.record_transition(WorkflowExecutionTimeSkippingTransitionedEventAttributes {
        disabled_after_fast_forward: true,
        ..Default::default()
    })
}

impl Decision<'_> {
    /// The last step of a decision: a run that is left with nothing to do but wait skips to the first thing that it waits for.
    /// Once that is due, the run is not idle until it has happened: no skip passes over a timer.
    pub(crate) fn skip_time(&mut self) -> Result<(), Refusal> {
        if !self.ms.time_skipping.is_enabled() || !self.ms.only_waits() {
            return Ok(());
        }
        let end = self.ms.time_skipping.pending_target();
        let first = self.ms.awaited_times().chain(end).min();
        let Some(target) = first.filter(|target| *target > self.now() && *target < HORIZON) else {
            return Ok(());
        };
        self.durability = Durability::Durable;
        self.record_transition(WorkflowExecutionTimeSkippingTransitionedEventAttributes {
            target_time: Some(to_proto(target)),
            disabled_after_fast_forward: end == Some(target),
            ..Default::default()
        })
    }

    /// Records the event. It needs no workflow task, and workers that are older than it pass over it.
    fn record_transition(
        &mut self,
        mut attributes: WorkflowExecutionTimeSkippingTransitionedEventAttributes,
    ) -> Result<(), Refusal> {
        attributes.wall_clock_time = Some(to_proto(self.ctx.now));
        let mut event = self.event(
            Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(attributes),
        );
        event.worker_may_ignore = true;
        self.record_event(event)
    }
}

impl MutableState {
    /// Whether no worker, operator, handler or other run has anything to do for this one. An activity that is to be tried again
    /// counts by its time.
    fn only_waits(&self) -> bool {
        let mut activities = self.activities.values();
        self.is_running()
            && self.has_worker()
            && !self.is_paused()
            && self.awaited_parent().is_none()
            && self.execution_info.workflow_task.is_none()
            && self.children.is_empty()
            && self.external_signals.is_empty()
            && self.external_cancels.is_empty()
            && self.nexus_operations.is_empty()
            && activities.all(|a| !a.is_started() && a.pause.is_none() && !a.is_attempt(1, 0))
    }

    /// The times at which something happens to a run that only waits.
    fn awaited_times(&self) -> impl Iterator<Item = Timestamp> {
        let timers = self.timers.values().map(|timer| timer.expiry);
        let attempts = self.activities.values().map(|a| a.attempt_scheduled_time);
        let is_delayed = !self.execution_info.first_workflow_task_scheduled;
        let begin = is_delayed.then_some(self.start.execution_time);
        let end = self.run_deadline().map(|(at, _)| at);
        timers.chain(attempts).chain(begin).chain(end)
    }
}
