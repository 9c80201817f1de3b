//! The events of a schedule: its start, the signals that change it, and the markers that tell what it decided.

use prost::{Message, Name};
use proto_ids::{EventId, Timestamp};
use proto_messages::{
    meridian::record::v1::{
        ActionClosed, ActionStarted, RunningCheck, Schedule, ScheduleBackfill, ScheduleDecided,
        SchedulePatched, ScheduleReported, ScheduleUpdated, ScheduledStart,
    },
    schedule,
    temporal::api::{
        common::v1::{Payloads, WorkflowExecution},
        enums::v1::WorkflowExecutionStatus as Status,
        history::v1::{
            HistoryEvent, MarkerRecordedEventAttributes, WorkflowExecutionSignaledEventAttributes,
            WorkflowExecutionStartedEventAttributes,
        },
        schedule::v1::{BackfillRequest, ScheduleActionResult},
    },
    time::{duration_from_proto, from_proto, to_proto},
};

use super::{record::item_key, state, tasks::owes_actions};
use crate::{
    MutableState, apply::Scope, component::marker, event::event_time, task::TaskKind,
    transition::Corrupt,
};

/// The marker of a decision.
pub(super) const DECIDED: &str = "decided";

/// The marker of a report about actions.
pub(super) const REPORTED: &str = "reported";

/// The signal that replaces the schedule.
pub(super) const UPDATE: &str = "update";

/// The signal of a patch.
pub(super) const PATCH: &str = "patch";

/// Actions that descriptions tell of.
const RECENT_ACTIONS: usize = 10;

impl MutableState {
    /// A marker tells what a schedule decided, or what became of it.
    pub(crate) fn schedule_marked(
        &mut self,
        event: &HistoryEvent,
        marker: &MarkerRecordedEventAttributes,
        scope: &mut Scope<'_>,
    ) -> Result<(), Corrupt> {
        let Some(schedule) = self.schedule.0.as_deref_mut() else {
            return Ok(());
        };
        match marker.marker_name.as_str() {
            DECIDED => decided(schedule, event, marker::detail(event, marker)?, scope),
            REPORTED => reported(schedule, event, marker::detail(event, marker)?),
            _ => return Ok(()),
        }
        scope.touch(item_key());
        scope.now(event, TaskKind::Visibility);
        Ok(())
    }

    /// A run that is a schedule tells so by its type, by a queue that no client can name, and by its input.
    pub(crate) fn schedule_started(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionStartedEventAttributes,
        scope: &mut Scope<'_>,
    ) {
        let kind = a.workflow_type.as_ref().map_or("", |t| t.name.as_str());
        let queue = a.task_queue.as_ref().map_or("", |q| q.name.as_str());
        if kind != schedule::WORKFLOW_TYPE || queue != schedule::TASK_QUEUE {
            return;
        }
        let Some(mut schedule) = schedule::message::<Schedule>(a.input.as_ref()) else {
            return;
        };
        state::fill(&mut schedule);
        let patch = schedule.initial_patch.take();
        if let Some(info) = &mut schedule.info
            && info.create_time.is_none()
        {
            info.create_time = event.event_time;
            schedule.processed = event_time(event).nanos();
            schedule.conflict_token = 1;
        }
        if let Some(patched) = patch {
            patch_with(&mut schedule, patched, event);
        }
        look_again(&mut schedule, event, scope);
        if owes_actions(&schedule) {
            owe_actions(&mut schedule, event, scope);
        }
        self.schedule.0 = Some(Box::new(schedule));
        scope.touch(item_key());
    }

    /// A signal changes the schedule when it is an update or a patch. What follows is decided at once, or when the task is
    /// due that asks for it: a signal that comes from a losing branch is followed by no decision.
    pub(crate) fn schedule_signaled(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionSignaledEventAttributes,
        scope: &mut Scope<'_>,
    ) {
        let Some(schedule) = self.schedule.0.as_deref_mut() else {
            return;
        };
        let input = a.input.as_ref();
        let is_changed = match a.signal_name.as_str() {
            UPDATE => schedule::message::<ScheduleUpdated>(input)
                .map(|updated| update(schedule, updated, event)),
            PATCH => schedule::message::<SchedulePatched>(input)
                .map(|patched| patch_with(schedule, patched, event)),
            _ => None,
        };
        if is_changed.is_some() {
            look_again(schedule, event, scope);
            scope.touch(item_key());
            scope.now(event, TaskKind::Visibility);
        }
    }
}

/// Something changed, so the next moment has to be found anew.
fn look_again(schedule: &mut Schedule, event: &HistoryEvent, scope: &mut Scope<'_>) {
    wake(schedule, event, event_time(event), scope);
}

fn wake(schedule: &mut Schedule, event: &HistoryEvent, at: Timestamp, scope: &mut Scope<'_>) {
    schedule.wake_at = at.nanos();
    schedule.wake_event_id = event.event_id;
    if !at.is_zero() {
        let event_id = EventId::new(event.event_id);
        scope.at(event, at, TaskKind::ScheduleWake { event_id });
    }
}

fn owe_actions(schedule: &mut Schedule, event: &HistoryEvent, scope: &mut Scope<'_>) {
    schedule.actions_event_id = event.event_id;
    let event_id = EventId::new(event.event_id);
    scope.now(event, TaskKind::ScheduleActions { event_id });
}

/// Marks a change that another branch had taken, before it is delivered again, with the time when it was taken: clients mean
/// what they said last, whichever side they said it to.
pub(super) fn taken_at(at: Timestamp, signal: &mut WorkflowExecutionSignaledEventAttributes) {
    fn marked<M: Message + Name + Default>(
        input: &mut Option<Payloads>,
        first_at: impl FnOnce(&mut M) -> &mut i64,
        at: Timestamp,
    ) {
        let Some(mut message) = schedule::message::<M>(input.as_ref()) else {
            return;
        };
        let known = first_at(&mut message);
        if *known == 0 {
            *known = at.nanos();
            *input = Some(Payloads {
                payloads: vec![schedule::payload(&message)],
            });
        }
    }
    let input = &mut signal.input;
    match signal.signal_name.as_str() {
        UPDATE => marked(input, |m: &mut ScheduleUpdated| &mut m.first_at, at),
        PATCH => marked(input, |m: &mut SchedulePatched| &mut m.first_at, at),
        _ => {}
    }
}

/// When a change was taken that an event tells of.
fn taken(first_at: i64, event: &HistoryEvent) -> Timestamp {
    match first_at {
        0 => event_time(event),
        at => Timestamp::from_nanos(at),
    }
}

fn update(schedule: &mut Schedule, updated: ScheduleUpdated, event: &HistoryEvent) {
    let taken = taken(updated.first_at, event);
    let is_later = |than: Timestamp| updated.first_at == 0 || taken >= than;
    let last = schedule.info.as_ref().and_then(|i| i.update_time.as_ref());
    let is_last = is_later(state::moment(last));
    let Some(new) = updated.schedule.filter(|_| is_last) else {
        return;
    };
    let before = state::state(schedule);
    schedule.schedule = Some(new);
    state::fill(schedule);
    if is_later(Timestamp::from_nanos(schedule.paused_at)) {
        schedule.paused_at = taken.nanos();
    } else if let Some(state) = schedule.schedule.as_mut().and_then(|s| s.state.as_mut()) {
        (state.paused, state.notes) = (before.paused, before.notes);
    }
    let at = event_time(event);
    let jitter = schedule.schedule.as_ref().and_then(|s| s.spec.as_ref());
    let jitter = duration_from_proto(jitter.and_then(|spec| spec.jitter.as_ref()));
    // A moment before the update whose jitter ends after it still counts.
    let jitter = i64::try_from(jitter.as_nanos()).unwrap_or(i64::MAX);
    schedule.processed = schedule.processed.max(at.nanos().saturating_sub(jitter));
    schedule.info.get_or_insert_default().update_time = Some(to_proto(taken));
    schedule.conflict_token += 1;
}

fn patch_with(schedule: &mut Schedule, patched: SchedulePatched, event: &HistoryEvent) {
    let (now, taken) = (event_time(event), taken(patched.first_at, event));
    let is_last = patched.first_at == 0 || taken.nanos() >= schedule.paused_at;
    let patch = patched.patch.unwrap_or_default();
    let asked_at = match patched.at {
        0 => now.nanos(),
        at => at,
    };
    let id = patched.request_id;
    if let Some(trigger) = patch.trigger_immediately {
        let at = trigger.scheduled_time.as_ref().map(from_proto);
        let at = at
            .filter(|at| !at.is_zero())
            .map_or(asked_at, Timestamp::nanos);
        schedule.buffered.push(ScheduledStart {
            nominal: at,
            at,
            overlap_policy: trigger.overlap_policy,
            manual: id.clone(),
            is_manual: true,
            ..Default::default()
        });
    }
    let backfill = |request: BackfillRequest| ScheduleBackfill {
        // The range holds its start.
        processed: state::moment(request.start_time.as_ref())
            .nanos()
            .saturating_sub(1),
        end: state::moment(request.end_time.as_ref()).nanos(),
        overlap_policy: request.overlap_policy,
        request_id: id.clone(),
    };
    schedule
        .backfills
        .extend(patch.backfill_request.into_iter().map(backfill));
    for (notes, paused) in [(patch.pause, true), (patch.unpause, false)] {
        if !notes.is_empty() && is_last {
            pause(schedule, notes, paused);
            schedule.paused_at = taken.nanos();
            // What was missed while it was paused is not made up for.
            schedule.processed = schedule.processed.max(now.nanos());
        }
    }
}

fn pause(schedule: &mut Schedule, notes: String, paused: bool) {
    let inner = schedule.schedule.get_or_insert_default();
    let state = inner.state.get_or_insert_default();
    state.paused = paused;
    state.notes = notes;
    schedule.conflict_token += 1;
}

fn reported(schedule: &mut Schedule, event: &HistoryEvent, reported: ScheduleReported) {
    for started in reported.started {
        action_started(schedule, event, started);
    }
    for closed in reported.closed {
        action_closed(schedule, closed);
    }
    let info = schedule.info.get_or_insert_default();
    if info.running_workflows.is_empty() {
        // There is none left to be asked.
        schedule.check = RunningCheck::Unspecified.into();
    }
}

fn decided(
    schedule: &mut Schedule,
    event: &HistoryEvent,
    decided: ScheduleDecided,
    scope: &mut Scope<'_>,
) {
    let is_news = !decided.starting.is_empty() || decided.check() != RunningCheck::Unspecified;
    schedule.processed = decided.processed;
    schedule.buffered = decided.buffered;
    schedule.backfills = decided.backfills;
    schedule.check = decided.check;
    schedule.starting.extend(decided.starting);
    let info = schedule.info.get_or_insert_default();
    info.missed_catchup_window += decided.missed_catchup_window;
    info.overlap_skipped += decided.overlap_skipped;
    info.buffer_dropped += decided.buffer_dropped;
    state::set_fault(info, decided.invalid_schedule_error);
    if decided.actions_used > 0 {
        let inner = schedule.schedule.get_or_insert_default();
        inner.state.get_or_insert_default().remaining_actions -= decided.actions_used;
        schedule.conflict_token += decided.actions_used;
    }
    let at = Timestamp::from_nanos(decided.wake_at);
    wake(schedule, event, at, scope);
    if is_news {
        owe_actions(schedule, event, scope);
    }
}

fn action_started(schedule: &mut Schedule, event: &HistoryEvent, started: ActionStarted) {
    let mut starting = schedule.starting.iter();
    let Some(position) = starting.position(|s| s.request_id == started.request_id) else {
        return;
    };
    let start = schedule.starting.remove(position);
    if started.run_id.is_empty() {
        return;
    }
    let execution = WorkflowExecution {
        workflow_id: start.workflow_id,
        run_id: started.run_id,
    };
    let info = schedule.info.get_or_insert_default();
    info.action_count += 1;
    info.recent_actions.push(ScheduleActionResult {
        schedule_time: Some(to_proto(Timestamp::from_nanos(start.at))),
        actual_time: event.event_time,
        start_workflow_result: Some(execution.clone()),
        start_workflow_status: Status::Running.into(),
    });
    let more = info.recent_actions.len().saturating_sub(RECENT_ACTIONS);
    info.recent_actions.drain(..more);
    if start.is_alone {
        info.running_workflows.push(execution);
    }
}

fn action_closed(schedule: &mut Schedule, closed: ActionClosed) {
    let is_it =
        |e: &WorkflowExecution| e.workflow_id == closed.workflow_id && e.run_id == closed.run_id;
    let status = closed.status();
    let info = schedule.info.get_or_insert_default();
    let count = info.running_workflows.len();
    info.running_workflows.retain(|e| !is_it(e));
    let was_alone = info.running_workflows.len() < count;
    for action in &mut info.recent_actions {
        if action.start_workflow_result.as_ref().is_some_and(is_it) {
            action.start_workflow_status = status.into();
        }
    }
    let policies = state::policies(schedule);
    if policies.pause_on_failure && !state::state(schedule).paused {
        let id = &closed.workflow_id;
        let failure = closed.failure.as_ref().map_or("", |f| f.message.as_str());
        let notes = match status {
            Status::Failed => Some(format!("paused due to workflow failure: {id}: {failure}")),
            Status::TimedOut => Some(format!("paused due to workflow timeout: {id}")),
            _ => None,
        };
        if let Some(notes) = notes {
            pause(schedule, notes, true);
        }
    }
    // Workflows that may overlap pass nothing on.
    if was_alone && closed.result.is_some() {
        schedule.last_completion_result = closed.result;
        schedule.continued_failure = None;
    } else if was_alone && closed.failure.is_some() {
        schedule.continued_failure = closed.failure;
    }
}
