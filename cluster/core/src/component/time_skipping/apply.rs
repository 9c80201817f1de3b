//! Applying the events that set a run's clock: its start, a change of its options, a skip.

use proto_ids::Timestamp;
use proto_messages::{
    meridian::record::v1 as stored,
    temporal::api::{
        common::v1::TimeSkippingConfig,
        history::v1::{HistoryEvent, WorkflowExecutionStartedEventAttributes},
    },
    time::{duration_from_proto, from_proto},
};

use super::{record::item_key, skipped_before};
use crate::{
    MutableState,
    apply::Scope,
    event::{Attributes, corrupt, event_time},
    record::nanos,
    task::TaskKind,
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    let Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(a) = attributes else {
        return Ok(());
    };
    if a.target_time.is_none() && !a.disabled_after_fast_forward {
        return Err(corrupt(
            event,
            "it neither skips time nor ends a fast-forward",
        ));
    }
    // An earlier release kept the configuration in history alone, so a run that it stored may have no state yet.
    let own = ms.time_skipping.0.get_or_insert_default();
    let target = a.target_time.as_ref().map(from_proto).unwrap_or_default();
    let skip = target.since(event_time(event));
    own.skipped = own.skipped.saturating_add(nanos(skip));
    own.skip_count = own.skip_count.saturating_add(1);
    own.fast_forward_reached |= a.disabled_after_fast_forward && own.fast_forward_target != 0;
    if let Some(config) = &mut own.config {
        config.enabled &=
            !own.fast_forward_reached && own.skip_count < config.max_session_skip_count;
    }
    scope.touch(item_key());
    if !skip.is_zero() {
        ms.make_timers_anew(event, scope);
    }
    Ok(())
}

impl MutableState {
    /// Sets the clock by the first event, and returns the time of that event by it.
    pub(crate) fn begin_clock(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionStartedEventAttributes,
        scope: &mut Scope<'_>,
    ) -> Timestamp {
        let state = a.time_skipping_state_propagation.as_ref();
        let skipped = skipped_before(state);
        let at = event_time(event).plus(skipped);
        if a.time_skipping_config.is_none() && skipped.is_zero() {
            return at;
        }
        let target = state.and_then(|state| state.fast_forward_target_time.as_ref());
        let target = fast_forward_target(a.time_skipping_config.as_ref(), at)
            .map(|own| target.map_or(own, from_proto));
        let own = stored::TimeSkipping {
            config: a.time_skipping_config.clone(),
            skipped: nanos(skipped),
            inherited: nanos(skipped),
            skip_count: state.map_or(0, |state| state.initial_skip_count),
            fast_forward_target: target.map_or(0, Timestamp::nanos),
            fast_forward_reached: false,
        };
        self.set_clock(own, event, scope);
        at
    }

    /// Takes another configuration: skips are counted anew, and a fast-forward from this event on. What was skipped stays so.
    pub(crate) fn configure_clock(
        &mut self,
        event: &HistoryEvent,
        config: Option<&TimeSkippingConfig>,
        scope: &mut Scope<'_>,
    ) {
        let before = self.time_skipping.0.take().unwrap_or_default();
        let target = fast_forward_target(config, event_time(event));
        let own = stored::TimeSkipping {
            config: config.cloned(),
            skipped: before.skipped,
            inherited: before.inherited,
            skip_count: 0,
            fast_forward_target: target.map_or(0, Timestamp::nanos),
            fast_forward_reached: false,
        };
        self.set_clock(own, event, scope);
    }

    fn set_clock(
        &mut self,
        own: stored::TimeSkipping,
        event: &HistoryEvent,
        scope: &mut Scope<'_>,
    ) {
        self.time_skipping.0 = Some(Box::new(own));
        scope.touch(item_key());
        if let Some(target) = self.time_skipping.pending_target() {
            scope.at(event, target, TaskKind::FastForward);
        }
    }

    /// Whatever was not due yet is due earlier by the wall clock now. Tasks that have not left the core need no second one.
    fn make_timers_anew(&self, event: &HistoryEvent, scope: &mut Scope<'_>) {
        let unsent = scope.applied.tasks.len();
        for task in self.pending_tasks_by_own_clock(scope.limits) {
            let Some(at) = task.fire_at.filter(|at| *at > event_time(event)) else {
                continue;
            };
            let mut made = scope.applied.tasks[..unsent].iter();
            if !made.any(|made| made.fire_at == task.fire_at && made.kind == task.kind) {
                scope.at(event, at, task.kind);
            }
        }
    }
}

/// Where the fast-forward of a configuration ends that holds from this time on.
fn fast_forward_target(config: Option<&TimeSkippingConfig>, from: Timestamp) -> Option<Timestamp> {
    let asked = config.filter(|c| c.enabled)?.fast_forward_config.as_ref()?;
    let length = duration_from_proto(asked.duration.as_ref());
    (!length.is_zero()).then(|| from.plus(length))
}
