//! A call through a gateway has one effect, and gets no error that denies it.

use std::collections::{BTreeMap, BTreeSet};

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};

use super::{CONFLICT_REASON, Case, Checker, Histories, Judgement, run_name};
use crate::oracle::{Call, Effect, Op};

/// Begins the ids of the application's workflows. A payment is named like a workflow id, and any
/// other call by a verb and a workflow id.
pub(crate) const EFFECTS_PREFIX: &str = "effects-";

/// Ends the names of the calls whose caller gives up before a takeover.
pub(crate) const IMPATIENT: &str = "impatient";

/// The errors that leave the outcome open. No cluster may have been able to serve the call.
const UNKNOWN_OUTCOMES: [&str; 3] = ["Unavailable", "DeadlineExceeded", "Cancelled"];

/// Returns `None` if the drill has no such calls.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let seen = Vec::from_iter(case.calls.iter().filter_map(|call| match &call.op {
        Op::Effect { effect } => Some((call, effect)),
        _ => None,
    }));
    let surviving = case.surviving().filter(|_| !seen.is_empty())?;
    let mut effects = effects_in(surviving);
    for (_, effect) in &seen {
        if let Effect::Charged { call } = effect {
            *effects.entry(call.clone()).or_default() += 1;
        }
    }
    let mut faults = BTreeSet::new();
    let mut calls = 0;
    for (record, effect) in &seen {
        let count = |call: &String| effects.get(call).copied().unwrap_or(0);
        faults.extend(match effect {
            Effect::Called { call } => {
                calls += 1;
                against_call(record, call, count(call))
            }
            Effect::Absent { call } => (0 < count(call))
                .then(|| format!("{call} failed, and took effect only after the takeover")),
            Effect::Returned { result } => against_result(record, result, surviving),
            Effect::Charged { .. } => None,
        });
    }
    let runs = surviving.runs.iter();
    for (key, events) in runs.filter(|((id, _), _)| id.starts_with(EFFECTS_PREFIX)) {
        if events
            .iter()
            .filter_map(reason)
            .any(|r| r == CONFLICT_REASON)
        {
            faults.insert(format!("{}: a conflict left this run", run_name(key)));
        }
    }
    Some(Judgement::of(
        Checker::Effects,
        "each call through the gateway has one effect, whenever a cluster returns",
        faults.into_iter().collect(),
        format!("{calls} calls"),
        "calls had a wrong effect or response",
    ))
}

/// Whether the application has made this call, with a deadline that outlasts a takeover.
pub(super) fn is_patient_call(call: &Call) -> bool {
    matches!(&call.op, Op::Effect { effect: Effect::Called { call } } if !call.ends_with(IMPATIENT))
}

fn against_call(record: &Call, call: &str, effects: usize) -> Option<String> {
    let is_payment = call.starts_with(EFFECTS_PREFIX);
    match &record.error {
        _ if 1 < effects => Some(format!("{call} took effect {effects} times")),
        None if effects == 0 && is_payment => Some(format!("{call} succeeded without an effect")),
        Some(error) if !UNKNOWN_OUTCOMES.iter().any(|code| error.starts_with(code)) => {
            Some(format!("{call} returned {error}"))
        }
        _ => None,
    }
}

/// A run that was deleted or has expired contradicts nothing.
fn against_result(record: &Call, result: &str, surviving: &Histories) -> Option<String> {
    let runs = surviving.runs.iter();
    let mut copies = runs.filter(|((id, _), events)| {
        *id == record.workflow_id
            && matches!(events.first().and_then(|first| first.attributes.as_ref()),
                Some(Attributes::WorkflowExecutionStartedEventAttributes(a))
                    if a.original_execution_run_id == record.run_id)
    });
    let (key, _) = copies.find(|(_, events)| result_of(events) != Some(result.as_bytes()))?;
    Some(format!(
        "{}: its result was {result:?} when the client read it",
        run_name(key)
    ))
}

/// Counts the effects that only histories show: terminations, and failures that ended an activity.
fn effects_in(surviving: &Histories) -> BTreeMap<String, usize> {
    let mut effects = BTreeMap::new();
    for event in surviving.runs.values().flatten() {
        if let Some(reason) = reason(event) {
            *effects.entry(reason.to_owned()).or_default() += 1;
        }
        // The application fails only the first of two attempts, which leaves no event.
        if let Some(Attributes::ActivityTaskFailedEventAttributes(a)) = &event.attributes
            && let Some(failure) = &a.failure
        {
            effects.insert(failure.message.clone(), 2);
        }
    }
    effects
}

fn reason(event: &HistoryEvent) -> Option<&str> {
    match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionTerminatedEventAttributes(a) => Some(&a.reason),
        _ => None,
    }
}

fn result_of(events: &[HistoryEvent]) -> Option<&[u8]> {
    match events.last()?.attributes.as_ref()? {
        Attributes::WorkflowExecutionCompletedEventAttributes(a) => {
            Some(&a.result.as_ref()?.payloads.first()?.data)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    fn passes(seen: &[(Effect, Option<&str>)]) -> bool {
        let mut case = failed_over(good());
        case.calls.extend(seen.iter().map(|(effect, error)| {
            let effect = effect.clone();
            Call {
                error: error.map(str::to_owned),
                ..acknowledged(Op::Effect { effect }, 1)
            }
        }));
        judge(&case).unwrap().passed
    }

    #[test]
    fn a_payment_is_charged_once_and_never_after_it_was_found_absent() {
        let call = || "effects-1".to_owned();
        let called = |error| (Effect::Called { call: call() }, error);
        let charged = || (Effect::Charged { call: call() }, None);
        let absent = || (Effect::Absent { call: call() }, None);
        let unknown = Some("DeadlineExceeded: too late");
        assert!(passes(&[called(None), charged()]));
        assert!(passes(&[called(unknown), charged()]));
        assert!(passes(&[called(unknown), absent()]));
        assert!(!passes(&[called(None)]));
        assert!(!passes(&[called(None), charged(), charged()]));
        assert!(!passes(&[called(unknown), absent(), charged()]));
        assert!(!passes(&[called(Some("NotFound: gone")), charged()]));
    }
}
