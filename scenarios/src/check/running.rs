//! A fault harms no running workflow whose worker survives it, and delays none for long.

use std::{collections::BTreeSet, time::Duration};

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};
use scenarios_load::script::nanos;

use super::{Case, Checker, EVIDENCE_MAX, Judgement, RunKey, is_open, run_name, within};
use crate::{definition::Span, oracle::Op};

/// Begins the ids of the workflows whose worker never fails or drops a task. The end of an id names
/// what the workflow waits for.
pub(crate) const RUNNING_PREFIX: &str = "running-";

/// How long each short workflow waits, except for an instant activity.
pub(crate) const RUNNING_WAIT: Duration = Duration::from_secs(3);

/// Returns `None` if the drill has no such workflow.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let runs = Vec::from_iter(running(case));
    let harmed = runs.iter().filter_map(|(key, events)| {
        let is_worker_lost = waits_for(key) == "regional";
        let harm = events.iter().find_map(|event| harm(event, is_worker_lost));
        let harm = harm.or_else(|| is_open(events).then(|| "it is still waiting".to_owned()))?;
        Some(format!("{}: {harm}", run_name(key)))
    });
    (!runs.is_empty()).then(|| {
        Judgement::of(
            Checker::RunningWorkflows,
            "running workflows complete, and no task times out although its worker lives",
            harmed.collect(),
            format!("{} workflows", runs.len()),
            "workflows were harmed",
        )
    })
}

/// Judges the longest delay of a short workflow, and names the workflows that exceed the limit.
pub(super) fn judge_delay(case: &Case, limit: Option<Span>) -> Option<Judgement> {
    let allowed = limit?.get();
    // A start that a deposed cluster never acknowledged ends only when that cluster returns.
    let starts = case
        .calls
        .iter()
        .filter(|call| call.op == Op::Start && call.acknowledged());
    let acknowledged = BTreeSet::from_iter(starts.map(|call| &call.run_id));
    let runs = running(case).filter(|((_, run_id), _)| acknowledged.contains(run_id));
    let delays = runs.filter_map(|(key, events)| Some((delay(key, events)?, key)));
    let delays = Vec::from_iter(delays);
    let longest = delays
        .iter()
        .map(|(delay, _)| delay.as_millis() as u64)
        .max();
    let late = delays.iter().filter(|(delay, _)| allowed < *delay);
    let late = late.map(|(delay, key)| format!("{}: {delay:.1?}", run_name(key)));
    Some(Judgement {
        evidence: late.take(EVIDENCE_MAX).collect(),
        ..within(
            "the last running workflow continues within the limit",
            longest,
            limit,
        )?
    })
}

/// Returns the time that a short workflow took beyond its wait.
fn delay(key: &RunKey, events: &[HistoryEvent]) -> Option<Duration> {
    let wait = match waits_for(key) {
        "instant" => Duration::ZERO,
        "timer" | "child" | "update" | "operation" | "regional" => RUNNING_WAIT,
        _ => return None,
    };
    let time = |event: &HistoryEvent| nanos(event.event_time.as_ref());
    let took = u64::try_from(time(events.last()?) - time(events.first()?)).ok()?;
    Some(Duration::from_nanos(took).saturating_sub(wait))
}

fn running(case: &Case) -> impl Iterator<Item = (&RunKey, &Vec<HistoryEvent>)> {
    let runs = case.surviving().into_iter().flat_map(|held| &held.runs);
    runs.filter(|((id, _), _)| id.starts_with(RUNNING_PREFIX))
}

fn waits_for((id, _): &RunKey) -> &str {
    id.rsplit('-').next().unwrap_or_default()
}

fn harm(event: &HistoryEvent, is_worker_lost: bool) -> Option<String> {
    let what = match event.attributes.as_ref()? {
        Attributes::WorkflowTaskTimedOutEventAttributes(_) => "a workflow task timed out",
        Attributes::ActivityTaskTimedOutEventAttributes(_) => "its activity timed out",
        // The timeout of an attempt that is retried leaves no event of its own.
        Attributes::ActivityTaskStartedEventAttributes(a) if 1 < a.attempt && !is_worker_lost => {
            "an attempt of its activity timed out"
        }
        Attributes::StartChildWorkflowExecutionFailedEventAttributes(_)
        | Attributes::ChildWorkflowExecutionFailedEventAttributes(_)
        | Attributes::ChildWorkflowExecutionTimedOutEventAttributes(_)
        | Attributes::ChildWorkflowExecutionTerminatedEventAttributes(_) => "its child failed",
        Attributes::NexusOperationFailedEventAttributes(_)
        | Attributes::NexusOperationTimedOutEventAttributes(_) => "its Nexus operation failed",
        _ => return None,
    };
    Some(format!(
        "{what} (event {}, version {})",
        event.event_id, event.version
    ))
}
