//! Versioned transitions tell another cluster what it lacks: a copy of a run as it was at any transition, given only what
//! changed or went since, is the run as it is.

use cluster_core::{Limits, MutableState};
use proto_messages::temporal::server::api::persistence::v1::{
    VersionedTransition, WorkflowExecutionInfo, WorkflowMutableState,
    state_machine_tombstone::StateMachineKey as Key,
};

use crate::script::{Run, USER_TIMERS, activity, schedule, start_of, start_request, timer};

/// Copies of a run as other clusters may have them.
#[derive(Default)]
pub struct Copies(Vec<WorkflowMutableState>);

impl Copies {
    /// Brings every copy up to date, compares it with the run, and takes one more.
    pub fn follow(&mut self, ms: &MutableState) {
        let now = ms.to_replica();
        for copy in &self.0 {
            if let Some(updated) = update(copy, &now) {
                assert_eq!(updated, now, "from {:?}", last(copy));
            }
        }
        self.0.push(now);
    }
}

fn info(state: &WorkflowMutableState) -> &WorkflowExecutionInfo {
    state.execution_info.as_ref().expect("has execution info")
}

fn last(state: &WorkflowMutableState) -> Option<VersionedTransition> {
    info(state).transition_history.last().copied()
}

/// The copy with all later changes; `None` when they are not known one by one.
fn update(copy: &WorkflowMutableState, now: &WorkflowMutableState) -> Option<WorkflowMutableState> {
    let (had, news) = (last(copy)?, info(now));
    let at = had.transition_count;
    let is_reached = |last: &VersionedTransition| {
        last.namespace_failover_version == had.namespace_failover_version
            && last.transition_count >= at
    };
    news.transition_history
        .iter()
        .find(|last| is_reached(last))?;
    let batches = &news.sub_state_machine_tombstone_batches;
    let known_since = batches.first()?.versioned_transition?.transition_count;
    let break_point = news.last_transition_history_break_point;
    if known_since > at + 1 || break_point.is_some_and(|point| point.transition_count >= at) {
        return None;
    }
    let is_later =
        |changed: &Option<VersionedTransition>| changed.is_some_and(|c| c.transition_count > at);
    let mut copy = copy.clone();
    let removed = batches.iter().filter(|b| is_later(&b.versioned_transition));
    for tombstone in removed.flat_map(|batch| &batch.state_machine_tombstones) {
        match tombstone.state_machine_key.as_ref().expect("names an item") {
            Key::ActivityScheduledEventId(id) => drop(copy.activity_infos.remove(id)),
            Key::TimerId(id) => drop(copy.timer_infos.remove(id)),
            Key::ChildExecutionInitiatedEventId(id) => drop(copy.child_execution_infos.remove(id)),
            Key::RequestCancelInitiatedEventId(id) => drop(copy.request_cancel_infos.remove(id)),
            Key::SignalExternalInitiatedEventId(id) => drop(copy.signal_infos.remove(id)),
            // They are part of the execution info, which goes whole.
            Key::StateMachinePath(_) => {}
            Key::UpdateId(_) => unreachable!("peers refuse it"),
        }
    }
    macro_rules! take {
        ($($items:ident)*) => {$(
            let later = now.$items.iter();
            let later = later.filter(|(_, item)| is_later(&item.last_update_versioned_transition));
            copy.$items.extend(later.map(|(id, item)| (id.clone(), item.clone())));
        )*};
    }
    take!(activity_infos timer_infos child_execution_infos request_cancel_infos signal_infos);
    if is_later(&news.signal_request_ids_last_update_versioned_transition) {
        copy.signal_requested_ids = now.signal_requested_ids.clone();
    }
    let state = now.execution_state.as_ref().expect("has a state");
    if is_later(&state.last_update_versioned_transition) {
        copy.execution_state = now.execution_state.clone();
    }
    // The small rest is always sent whole, but for the workflow task.
    let had = copy.execution_info.replace(news.clone())?;
    if !is_later(&news.workflow_task_last_update_versioned_transition) {
        let info = copy.execution_info.as_mut()?;
        info.workflow_task_scheduled_event_id = had.workflow_task_scheduled_event_id;
        info.workflow_task_started_event_id = had.workflow_task_started_event_id;
        info.workflow_task_attempt = had.workflow_task_attempt;
    }
    copy.next_event_id = now.next_event_id;
    copy.buffered_events = now.buffered_events.clone();
    Some(copy)
}

fn replicated() -> Run {
    let limits = Limits {
        replicated: true,
        ..Limits::default()
    };
    Run::with(start_of(start_request()), limits)
}

#[test]
fn what_changed_and_what_went_is_known_by_transition() {
    let mut run = replicated();
    run.poll()
        .complete(vec![timer("t", 5), schedule(activity("a"))]);
    let copy = run.ms.to_replica();
    run.seconds(6).fire(USER_TIMERS);
    let state = run.ms.to_replica();
    assert_eq!(update(&copy, &state).as_ref(), Some(&state));
    // Start, poll, completion, timer.
    assert_eq!(last(&state).map(|last| last.transition_count), Some(4));
    let activity = state.activity_infos.values().next().expect("is pending");
    let changed = activity.last_update_versioned_transition;
    assert_eq!(changed.map(|changed| changed.transition_count), Some(3));
    let batches = &info(&state).sub_state_machine_tombstone_batches;
    let removed = batches.last().expect("the timer went");
    assert_eq!(removed.versioned_transition, last(&state));
    let key = removed.state_machine_tombstones[0]
        .state_machine_key
        .clone();
    assert_eq!(key, Some(Key::TimerId("t".into())));
}

#[test]
fn events_from_elsewhere_break_the_history_and_the_next_decision_goes_on() {
    let mut run = replicated();
    run.poll().complete(vec![timer("t", 5)]);
    let before = run.ms.to_replica();
    let mut ahead = replicated();
    ahead.poll().complete(vec![timer("t", 5)]);
    ahead.signal("s");
    run.ms
        .apply(&ahead.history[ahead.history.len() - 1], &run.limits)
        .expect("applies");
    let broken = run.ms.to_replica();
    assert_eq!(last(&broken), None);
    assert_eq!(
        info(&broken).previous_transition_history,
        info(&before).transition_history
    );
    assert_eq!(
        info(&broken).last_transition_history_break_point,
        last(&before)
    );
    ahead.ms = run.ms;
    ahead.version = 12;
    ahead.signal("again");
    let after = ahead.ms.to_replica();
    let versions = info(&after).transition_history.iter();
    let versions: Vec<_> = versions.map(|t| t.namespace_failover_version).collect();
    assert_eq!(versions, [1, 12]);
    assert!(update(&before, &after).is_none());
}
