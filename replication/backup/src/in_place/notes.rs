//! Tells the operator what a restore leaves as it is in one workflow. Pure.
//!
//! The notes about its parent and children are in `family.rs`.

use std::collections::BTreeSet;

use proto_failover::meridian::backup::v1::{RepeatedActivity, WorkflowOutcome};
use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    enums::v1::EventType,
    history::v1::{HistoryEvent, history_event::Attributes},
};

use super::{
    run::{Run, Workflow},
    verdict::{Choice, Verdict, cancellation, is_child_termination},
};
use crate::{
    copy::reported_activity,
    outline::{Outline, Pending, begun},
};

const SCHEDULE_ATTRIBUTE: &str = "TemporalScheduledById";
/// The names under which the SDKs record the result of a local activity.
const LOCAL_ACTIVITY_MARKERS: [&str; 2] = ["LocalActivity", "core_local_activity"];

pub(super) fn of(
    workflow: &Workflow,
    verdict: &Verdict<'_>,
    at: Timestamp,
    choice: Choice,
) -> Vec<String> {
    let keeps_cancellation = |run: &Run, cut: i64| {
        choice != Choice::CanceledChild && cancellation(run, at).is_some_and(|it| it.event_id < cut)
    };
    let canceled =
        || "its cancellation was requested after that time, and is not undone".to_owned();
    let mut notes = Vec::new();
    let subject = match *verdict {
        Verdict::Continue { run, cut } => {
            notes.extend(keeps_cancellation(run, cut).then(canceled));
            if (workflow.runs.values()).any(|it| it.new_run_id() == run.record.run_id) {
                notes.push("it had been restored already, and was ended again".to_owned());
            }
            notes.extend(of_continuation(run, cut, at));
            Some(run)
        }
        Verdict::PutBack(run) => Some(run),
        Verdict::Unchanged(WorkflowOutcome::IdReused, run) => {
            notes
                .push("to restore a later use of the id, choose a time after its start".to_owned());
            run
        }
        // The operator has not asked for these workflows.
        Verdict::Unchanged(_, run) if choice == Choice::Mistaken => run,
        Verdict::Unchanged(WorkflowOutcome::Open | WorkflowOutcome::Finished, Some(run)) => {
            notes.extend(keeps_cancellation(run, i64::MAX).then(canceled));
            notes.extend(of_close(run, choice));
            Some(run)
        }
        Verdict::Unchanged(_, run) => run,
    };
    let is_lost = |run: &&Run| {
        let is_subject = subject.is_some_and(|it| it.record.run_id == run.record.run_id);
        run.is_deleted() && !run.has_expired && !is_subject && !workflow.is_replaced(run)
    };
    let lost = Vec::from_iter(workflow.runs.values().filter(is_lost));
    if let Some(first) = lost.first() {
        notes.push(format!(
            "{} of its earlier runs, such as {}, were deleted, and only a restore with --as has them",
            lost.len(),
            first.record.run_id
        ));
    }
    notes
}

/// Returns the activities that the new run starts again, by their scheduled events.
pub(super) fn repeated_activities<'a>(
    run: &Run,
    cut: i64,
    outline: &'a Outline,
) -> impl Iterator<Item = (i64, &'a RepeatedActivity)> + use<'a> {
    let ended = BTreeSet::from_iter(run.events().filter_map(|event| match &event.attributes {
        Some(Attributes::ActivityTaskCancelRequestedEventAttributes(a)) => {
            (event.event_id < cut).then_some(a.scheduled_event_id)
        }
        _ => reported_activity(event),
    }));
    outline
        .activities()
        .filter(move |(id, _)| !ended.contains(id))
}

fn of_close(run: &Run, choice: Choice) -> Option<String> {
    match run.close()?.event_type() {
        EventType::WorkflowExecutionCompleted => None,
        EventType::WorkflowExecutionCanceled if choice == Choice::CanceledChild => None,
        kind => Some(format!(
            "it ended with {kind:?}; `temporal workflow reset` can continue it"
        )),
    }
}

fn of_continuation(run: &Run, cut: i64, at: Timestamp) -> Vec<String> {
    let outline = run.outline_before(cut);
    let mut notes = Vec::new();
    if run.close().is_none() {
        let text =
            "it was deleted before the backup had read its last events, so it may repeat work";
        notes.push(text.to_owned());
    }
    let attributes = run.started().and_then(|it| it.search_attributes.as_ref());
    if attributes.is_some_and(|it| it.indexed_fields.contains_key(SCHEDULE_ATTRIBUTE)) {
        let text = "its schedule has seen it end, so its overlap policy no longer applies to it";
        notes.push(text.to_owned());
    }
    for url in &outline.callback_urls {
        notes.push(format!(
            "its caller at {url} has seen it end, and may ignore its result"
        ));
    }
    let later = run.events().filter(|event| cut <= event.event_id);
    let clean_up = BTreeSet::from_iter(later.filter_map(effect));
    if !clean_up.is_empty() {
        let list = Vec::from_iter(clean_up).join(", ");
        notes.push(format!("its clean-up has run, and is not undone: {list}"));
    }
    let repeated = BTreeSet::from_iter(repeated_activities(run, cut, &outline).map(|(id, _)| id));
    for event in run.events().filter(|event| event.event_id < cut) {
        match &event.attributes {
            Some(Attributes::ChildWorkflowExecutionTerminatedEventAttributes(a))
                if is_child_termination(run, event, at) =>
            {
                let child = a.workflow_execution.clone().unwrap_or_default().workflow_id;
                notes.push(format!("it has seen the termination of its child {child}"));
            }
            Some(Attributes::ActivityTaskScheduledEventAttributes(a))
                if repeated.contains(&event.event_id)
                    && (a.retry_policy.as_ref()).is_some_and(|it| it.maximum_attempts == 1) =>
            {
                let name = a.activity_type.clone().unwrap_or_default().name;
                notes.push(format!(
                    "its activity {name} allows one attempt, and runs again although it may have begun"
                ));
            }
            _ => {}
        }
    }
    for pending in outline.pending.values() {
        if let Pending::Operation { name, .. } = pending {
            notes.push(format!(
                "it waits for the Nexus operation {name}, whose result is lost if it has arrived since the mistake"
            ));
        }
    }
    notes
}

/// Names what the event causes outside its workflow.
fn effect(event: &HistoryEvent) -> Option<String> {
    Some(match event.attributes.as_ref()? {
        Attributes::MarkerRecordedEventAttributes(a)
            if LOCAL_ACTIVITY_MARKERS.contains(&a.marker_name.as_str()) =>
        {
            "a local activity".to_owned()
        }
        Attributes::NexusOperationCancelRequestedEventAttributes(_) => {
            "the cancellation of a Nexus operation".to_owned()
        }
        // The restore undoes that too.
        Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(a)
            if a.child_workflow_only =>
        {
            return None;
        }
        _ => match begun(event)? {
            Pending::Activity(activity) => format!("activity {}", activity.activity_type),
            Pending::Child(child) => format!("child {}", child.workflow_id),
            Pending::Request(other) => format!("a request to {}", other.workflow_id),
            Pending::Operation { name, .. } => format!("operation {name}"),
        },
    })
}
