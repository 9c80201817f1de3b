//! Reapplication of the updates, patches and deletions that a schedule accepted on a losing branch.

use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::{
    meridian::record::v1::{
        ScheduleBackfill, ScheduleDecided, SchedulePatched, ScheduleReported, ScheduleUpdated,
        ScheduledStart,
    },
    schedule,
    temporal::api::{
        common::v1::Payloads, history::v1::HistoryEvent, schedule::v1::BackfillRequest,
    },
    time::to_proto,
};

use super::{
    apply::{DECIDED, PATCH, REPORTED, UPDATE, taken_at},
    request::replace_properties,
    state,
};
use crate::{
    MutableState, Refusal,
    component::marker,
    decision::Decision,
    event::{Attributes, event_time},
};

/// The starts that a branch has been asked for and has not reported as done.
#[derive(Default)]
struct Unfinished {
    /// The id of the branch's last decision. Later patches have not been acted on.
    decided_at: i64,
    backfills: Vec<ScheduleBackfill>,
    buffered: Vec<ScheduledStart>,
    starting: Vec<ScheduledStart>,
}

/// Records a schedule's signal of a losing branch. An update also replaces the memo and search
/// attributes, unless the schedule has a later update.
pub(crate) fn reapply_signal(
    decision: &mut Decision<'_>,
    event: HistoryEvent,
) -> Result<(), Refusal> {
    let accepted_at = event_time(&event);
    let Some(Attributes::WorkflowExecutionSignaledEventAttributes(mut signal)) = event.attributes
    else {
        return Ok(());
    };
    taken_at(accepted_at, &mut signal);
    let updated = schedule::message::<ScheduleUpdated>(signal.input.as_ref())
        .filter(|_| signal.signal_name == UPDATE);
    let token = |decision: &Decision<'_>| decision.ms.schedule.as_deref().map(|s| s.conflict_token);
    let before = token(decision);
    let mut again = decision.event(Attributes::WorkflowExecutionSignaledEventAttributes(signal));
    again.links = event.links;
    again.user_metadata = event.user_metadata;
    decision.record_event(again)?;
    match updated.filter(|_| token(decision) != before) {
        Some(updated) => replace_properties(decision, updated.memo, updated.search_attributes),
        None => Ok(()),
    }
}

/// Whether a losing event deletes the schedule `run`, which a client has updated, paused or unpaused
/// since. The later request wins, as it does between two updates.
pub fn is_superseded_deletion(run: &MutableState, event: &HistoryEvent) -> bool {
    let is_deletion = matches!(
        event.attributes,
        Some(Attributes::WorkflowExecutionTerminatedEventAttributes(_))
    );
    // Each of those requests sets whether the schedule is paused.
    let changed_at = run.schedule.as_deref().map(|schedule| schedule.paused_at);
    is_deletion && changed_at.is_some_and(|at| event_time(event).nanos() < at)
}

/// Whether the event is a schedule's patch with a trigger or a backfill.
pub fn requests_actions(event: &HistoryEvent) -> bool {
    actions_of(event).is_some()
}

/// Removes from the patches among `lost` the triggers and backfill times that their branch has
/// already started or skipped. `branch` holds that branch's events from the first patch to its end.
///
/// The workflows of those times replicate by themselves, but may arrive after the patch. The
/// remaining times keep their request ids, so a start that was in flight is deduplicated if its
/// workflow has arrived.
pub fn drop_finished_actions<'a>(
    lost: &mut [HistoryEvent],
    branch: impl IntoIterator<Item = &'a HistoryEvent>,
) {
    if !lost.iter().any(requests_actions) || mutant::is(Mutant::FinishedBackfillRepeated) {
        return;
    }
    let unfinished = Unfinished::at_end_of(branch);
    for event in lost {
        let was_acted_on = event.event_id < unfinished.decided_at;
        let Some(mut patched) = actions_of(event).filter(|_| was_acted_on) else {
            continue;
        };
        unfinished.restrict(&mut patched);
        if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) =
            &mut event.attributes
        {
            signal.input = Some(Payloads {
                payloads: vec![schedule::payload(&patched)],
            });
        }
    }
}

fn actions_of(event: &HistoryEvent) -> Option<SchedulePatched> {
    let signal = match &event.attributes {
        Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) if a.signal_name == PATCH => {
            a
        }
        _ => return None,
    };
    let patched = schedule::message::<SchedulePatched>(signal.input.as_ref())?;
    let patch = patched.patch.as_ref()?;
    (patch.trigger_immediately.is_some() || !patch.backfill_request.is_empty()).then_some(patched)
}

impl Unfinished {
    fn at_end_of<'a>(branch: impl IntoIterator<Item = &'a HistoryEvent>) -> Self {
        let mut unfinished = Self::default();
        for event in branch {
            let Some(Attributes::MarkerRecordedEventAttributes(a)) = &event.attributes else {
                continue;
            };
            if a.marker_name == DECIDED
                && let Ok(decided) = marker::detail::<ScheduleDecided>(event, a)
            {
                unfinished.decided_at = event.event_id;
                unfinished.backfills = decided.backfills;
                unfinished.buffered = decided.buffered;
                unfinished.starting.extend(decided.starting);
            } else if a.marker_name == REPORTED
                && let Ok(reported) = marker::detail::<ScheduleReported>(event, a)
            {
                let is_reported = |id: &str| reported.started.iter().any(|s| s.request_id == id);
                unfinished.starting.retain(|s| !is_reported(&s.request_id));
            }
        }
        unfinished
    }

    /// Leaves in the patch only its unfinished starts, in their original order.
    fn restrict(&self, patched: &mut SchedulePatched) {
        let Some(patch) = &mut patched.patch else {
            return;
        };
        let id = &patched.request_id;
        let starts = self.starting.iter().chain(&self.buffered);
        let mut starts: Vec<_> = starts.filter(|s| s.is_manual && s.manual == *id).collect();
        if let Some(trigger) = patch.trigger_immediately.take() {
            let at = match state::moment(trigger.scheduled_time.as_ref()).nanos() {
                0 => patched.at,
                at => at,
            };
            // The trigger of a patch without a time is due at the time of its event.
            let is_trigger = |start: &&ScheduledStart| at == 0 || start.nominal == at;
            if let Some(position) = starts.iter().position(is_trigger) {
                starts.remove(position);
                patch.trigger_immediately = Some(trigger);
            }
        }
        let range = |start: i64, end: i64, overlap_policy: i32| BackfillRequest {
            start_time: Some(to_proto(Timestamp::from_nanos(start))),
            end_time: Some(to_proto(Timestamp::from_nanos(end))),
            overlap_policy,
        };
        let single_times = starts
            .iter()
            .map(|start| range(start.nominal, start.at, start.overlap_policy));
        let ranges = self.backfills.iter().filter(|b| b.request_id == *id);
        let ranges = ranges.map(|b| range(b.processed.saturating_add(1), b.end, b.overlap_policy));
        patch.backfill_request = single_times.chain(ranges).collect();
    }
}
