//! Decides from the runs of one workflow id whether it is restored, and where its history is cut. Pure.

use cluster_core::{DELETION_REASON, PARENT_CLOSE_REASON, RESETTER, SERVER};
use proto_failover::meridian::backup::v1::WorkflowOutcome;
use proto_ids::Timestamp;
use proto_messages::{
    schedule,
    temporal::api::{
        enums::v1::EventType,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
};

use super::run::{Origin, Run, Workflow};

/// How a workflow was chosen. A later variant allows more endings to be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Choice {
    /// As terminated or deleted since that time.
    Mistaken,
    /// By a query.
    Matched,
    /// As a child that its restored parent had asked to cancel, which is no mistake.
    CanceledChild,
    /// By its id, or as the child of a workflow that is restored.
    Named,
}

#[derive(Debug)]
pub(super) enum Verdict<'a> {
    /// A new run continues from the events before `cut`.
    Continue {
        run: &'a Run,
        cut: i64,
    },
    /// The run had ended by itself, and was deleted.
    PutBack(&'a Run),
    Unchanged(WorkflowOutcome, Option<&'a Run>),
}

/// The event with which something from outside ended a run.
pub(super) struct Ending {
    pub event_id: i64,
    /// The least choice that undoes it.
    needs: Choice,
}

pub(super) fn decide(workflow: &Workflow, at: Timestamp, choice: Choice) -> Verdict<'_> {
    use WorkflowOutcome as Outcome;
    let runs = || workflow.runs.values();
    let Some(last) = runs().max_by_key(|run| order(run)) else {
        let is_stored = !workflow.stored_run_ids.is_empty();
        let outcome = if is_stored {
            Outcome::Finished
        } else {
            Outcome::NotFound
        };
        return Verdict::Unchanged(outcome, None);
    };
    let undone_from = |run: &Run| match ending(run, at) {
        Some(ending) if ending.needs <= choice => {
            // A termination may have followed a wrong cancellation, to stop its clean-up.
            let earlier = cancellation(run, at).filter(|it| it.needs <= choice);
            Some(earlier.unwrap_or(ending).event_id)
        }
        Some(_) => None,
        // It was deleted before the backup had read its termination.
        None if run.close().is_none() && run.origin == Origin::Backup => Some(i64::MAX),
        None => None,
    };
    let is_replaced = |run: &&Run| workflow.is_replaced(run);
    let is_of_other_chain = |run: &&Run| run.first_run_id() != last.first_run_id();
    // A later use of the id is never replaced, nor restored in place of the earlier workflow.
    let mut victims = runs().filter(|run| undone_from(run).is_some() && !is_replaced(run));
    if let Some(victim) = victims.find(is_of_other_chain) {
        return Verdict::Unchanged(Outcome::IdReused, Some(victim));
    }
    let replaced = runs().filter(is_replaced).max_by_key(|run| order(run));
    match (undone_from(last), replaced) {
        _ if is_replaced(&last) => Verdict::Unchanged(Outcome::AlreadyRestored, Some(last)),
        (Some(event_id), _) => Verdict::Continue {
            run: last,
            cut: first_unprocessed_termination(last, at, event_id).unwrap_or(event_id),
        },
        _ if last.is_deleted() && !last.has_expired => Verdict::PutBack(last),
        (None, Some(replaced)) => Verdict::Unchanged(Outcome::AlreadyRestored, Some(replaced)),
        _ if last.close().is_none() => Verdict::Unchanged(Outcome::Open, Some(last)),
        _ => Verdict::Unchanged(Outcome::Finished, Some(last)),
    }
}

/// Orders the runs of a workflow id. The greatest is the last use of the id.
fn order(run: &Run) -> impl Ord + use<> {
    let is_running = run.close().is_none() && run.origin == Origin::Namespace;
    let last_time = run.events().next_back().map(|event| run.time_of(event));
    // A run can end at the instant at which it continues another.
    let continues = run.close().map(HistoryEvent::event_type)
        == Some(EventType::WorkflowExecutionContinuedAsNew);
    (is_running, last_time, !continues, run.origin)
}

/// Returns `None` if the run is open, had closed by `at`, or has ended by itself.
fn ending(run: &Run, at: Timestamp) -> Option<Ending> {
    let close = run.close().filter(|close| at < run.time_of(close))?;
    match close.attributes.as_ref()? {
        Attributes::WorkflowExecutionTerminatedEventAttributes(a) => Some(Ending {
            event_id: close.event_id,
            needs: match (a.identity.as_str(), a.reason.as_str()) {
                (RESETTER, _) => return None,
                (identity, _) if is_schedule(identity) => Choice::Named,
                // A parent that finishes normally does that too.
                (SERVER, PARENT_CLOSE_REASON) => Choice::CanceledChild,
                (SERVER, DELETION_REASON) => Choice::Mistaken,
                (SERVER, _) => Choice::Matched,
                _ => Choice::Mistaken,
            },
        }),
        Attributes::WorkflowExecutionCanceledEventAttributes(_) => cancellation(run, at),
        _ => None,
    }
}

/// Returns the request to cancel the run, if it came after `at`.
pub(super) fn cancellation(run: &Run, at: Timestamp) -> Option<Ending> {
    run.events().find_map(|event| {
        let Some(Attributes::WorkflowExecutionCancelRequestedEventAttributes(a)) =
            &event.attributes
        else {
            return None;
        };
        let by_client = a.external_workflow_execution.is_none() && !is_schedule(&a.identity);
        (at < run.time_of(event)).then_some(Ending {
            event_id: event.event_id,
            needs: if by_client {
                Choice::Matched
            } else {
                Choice::Named
            },
        })
    })
}

/// Whether a schedule's overlap policy has made the request.
fn is_schedule(identity: &str) -> bool {
    identity.starts_with(schedule::IDENTITY_PREFIX)
}

/// A mistake that hits a child just before its parent leaves an event in the parent. It can be
/// dropped as long as no workflow task has processed it.
fn first_unprocessed_termination(run: &Run, at: Timestamp, before: i64) -> Option<i64> {
    let events = run.events().filter(|event| event.event_id < before);
    let processed = events
        .clone()
        .rev()
        .find_map(|event| match &event.attributes {
            Some(Attributes::WorkflowTaskCompletedEventAttributes(a)) => Some(a.started_event_id),
            _ => None,
        });
    let mut unprocessed = events.filter(|event| processed < Some(event.event_id));
    let first = unprocessed.find(|event| is_child_termination(run, event, at))?;
    Some(first.event_id)
}

/// Whether the event reports that a child was terminated after `at`.
pub(super) fn is_child_termination(run: &Run, event: &HistoryEvent, at: Timestamp) -> bool {
    event.event_type() == EventType::ChildWorkflowExecutionTerminated && at < run.time_of(event)
}

#[cfg(test)]
mod tests;
