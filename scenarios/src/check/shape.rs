//! Every history is well formed: event ids without gaps, versions that never fall, nothing after the
//! end, each signal, each activity's completion, and each acceptance and result of an update once. After a forced
//! failover two kinds of signals may be there twice: one whose sender had to repeat it, as the first attempt may have
//! reached the side that lost its role and come back with it; and one that a workflow sent, as both sides may have run it.

use std::collections::{BTreeMap, BTreeSet};

use proto_messages::temporal::api::{
    enums::v1::WorkflowTaskFailedCause,
    history::v1::{HistoryEvent, history_event::Attributes},
};

use super::{Case, Checker, Histories, Judgement, closes, lost_before_it_ran, run_name};
use crate::{definition::Loss, oracle::Op, workload::FROM_MESSENGER};

/// Judges every history on every cluster.
pub(super) fn judge(case: &Case) -> Judgement {
    let mut against = Vec::new();
    let repeated = repeated_signals(case);
    let mut events_seen = 0;
    for cluster in &case.clusters {
        against.extend(in_several_runs(cluster, case, &repeated));
        for (key, events) in &cluster.runs {
            events_seen += events.len();
            against.extend(
                faults(events, |signal| {
                    let is_of_workflow = signal.starts_with(FROM_MESSENGER);
                    (is_of_workflow && case.loss == Loss::AccountedFor)
                        || repeated.contains(&(key.0.as_str(), signal))
                })
                .into_iter()
                .map(|fault| format!("{} on {}: {fault}", run_name(key), cluster.cluster)),
            );
        }
    }
    Judgement::of(
        Checker::HistoryShape,
        "histories are well formed and signals are applied once",
        against,
        format!("{events_seen} events"),
        "errors in histories",
    )
}

/// Signals that took effect in more than one run of their workflow. A reset copies signals, so its runs do not count. After a
/// forced failover the winning side delivers again, under its own version, what a losing run had: once for each version then.
fn in_several_runs(
    cluster: &Histories,
    case: &Case,
    repeated: &BTreeSet<(&str, &str)>,
) -> Vec<String> {
    let loss = case.loss;
    let is_reset = |event: &HistoryEvent| {
        matches!(&event.attributes, Some(Attributes::WorkflowTaskFailedEventAttributes(a))
            if a.cause() == WorkflowTaskFailedCause::ResetWorkflow)
    };
    let mut runs_of: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for ((workflow, run), events) in &cluster.runs {
        if events.iter().any(is_reset) || (loss == Loss::None && lost_before_it_ran(events)) {
            continue;
        }
        for event in events {
            if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) = &event.attributes
            {
                let signal = (workflow.as_str(), a.signal_name.as_str());
                let version = (loss == Loss::AccountedFor).then_some(event.version);
                runs_of.entry((signal, version)).or_default().insert(run);
            }
        }
    }
    runs_of.retain(|(signal, _), runs| {
        let is_retry = |run: &&&str| is_reached_by_retry(case, *signal, run);
        runs.len() > 1
            && !repeated.contains(signal)
            && runs.len() - runs.iter().filter(is_retry).count() > 1
    });
    let told = runs_of.into_iter().map(|(((workflow, name), _), runs)| {
        format!(
            "{workflow} on {}: signal {name:?} is in the runs {runs:?}",
            cluster.cluster
        )
    });
    told.collect()
}

/// Whether a client started the run between two attempts of the signal's sender. The sender's own
/// retry is a new call, which only the current run deduplicates.
fn is_reached_by_retry(case: &Case, (workflow, name): (&str, &str), run: &str) -> bool {
    let calls = || {
        case.calls
            .iter()
            .filter(|call| call.workflow_id == workflow)
    };
    let attempts =
        || calls().filter(|call| matches!(&call.op, Op::Signal { name: sent } if sent == name));
    let mut starts = calls().filter(|call| matches!(call.op, Op::Start) && call.run_id == run);
    starts.next().is_some_and(|start| {
        let began = start.at_ms.saturating_sub(start.took_ms);
        attempts().any(|call| !call.acknowledged() && call.at_ms <= start.at_ms)
            && attempts().any(|call| began <= call.at_ms)
    })
}

/// Signals with an attempt of unknown outcome, where that excuses a second one.
fn repeated_signals(case: &Case) -> BTreeSet<(&str, &str)> {
    case.calls
        .iter()
        .filter(|call| case.loss == Loss::AccountedFor && !call.acknowledged())
        .filter_map(|call| match &call.op {
            Op::Signal { name } => Some((call.workflow_id.as_str(), name.as_str())),
            _ => None,
        })
        .collect()
}

fn faults(events: &[HistoryEvent], may_repeat: impl Fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    let mut version = i64::MIN;
    let mut signals = BTreeSet::new();
    let mut completions = BTreeSet::new();
    let (mut accepted, mut completed) = (BTreeSet::new(), BTreeSet::new());
    for (event, expected) in events.iter().zip(1..) {
        let id = event.event_id;
        if id != expected {
            found.push(format!("found event {id}, expected event {expected}"));
            break;
        }
        if event.version < version {
            found.push(format!(
                "event {id} has version {} after {version}",
                event.version
            ));
        }
        version = event.version;
        match &event.attributes {
            Some(Attributes::WorkflowExecutionSignaledEventAttributes(a))
                if !signals.insert(&a.signal_name) && !may_repeat(&a.signal_name) =>
            {
                found.push(format!(
                    "duplicate signal {:?} at event {id}",
                    a.signal_name
                ));
            }
            Some(Attributes::ActivityTaskCompletedEventAttributes(a))
                if !completions.insert(a.scheduled_event_id) =>
            {
                let activity = a.scheduled_event_id;
                found.push(format!(
                    "the activity scheduled by event {activity} completed twice"
                ));
            }
            Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a))
                if !accepted.insert(&a.protocol_instance_id) =>
            {
                let update = &a.protocol_instance_id;
                found.push(format!("update {update} accepted twice, at event {id}"));
            }
            Some(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(a)) => {
                let update = a.meta.as_ref().map_or("", |m| m.update_id.as_str());
                if !completed.insert(update) || !accepted.iter().any(|id| *id == update) {
                    found.push(format!(
                        "update {update} completed twice or without being accepted, at event {id}"
                    ));
                }
            }
            _ => {}
        }
    }
    if let Some(end) = events.iter().position(closes)
        && end + 1 != events.len()
    {
        found.push(format!(
            "{} events after the run closed",
            events.len() - end - 1
        ));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn each_fault_fails() {
        let mut gap = good();
        gap[2].event_id = 4;
        let mut falling = good();
        falling[1].version = 11;
        let twice = history(vec![started(), signaled("a"), signaled("a"), completed()]);
        let after = history(vec![started(), completed(), signaled("a")]);
        for bad in [gap, falling, twice, after] {
            assert!(!judge(&case(bad)).passed);
        }
    }

    #[test]
    fn only_a_repeated_call_under_a_forced_failover_excuses_a_second_signal() {
        let mut case = case(history(vec![
            started(),
            signaled("s1"),
            signaled("s1"),
            completed(),
        ]));
        let mut failed = acknowledged(Op::Signal { name: "s1".into() }, 15);
        failed.error = Some("Unavailable: killed".into());
        case.calls.push(failed);
        assert!(!judge(&case).passed);
        case.loss = Loss::AccountedFor;
        assert!(judge(&case).passed);
    }

    #[test]
    fn a_signal_may_reach_the_next_use_of_its_id_only_by_its_senders_retry() {
        let signal = || Op::Signal { name: "s1".into() };
        for (retried_at, is_excused) in [(200, false), (400, true)] {
            let events = history(vec![started(), signaled("s1"), completed()]);
            let mut case = case(events.clone());
            let mut failed = acknowledged(signal(), 100);
            failed.error = Some("Unavailable: killed".into());
            let mut start = acknowledged(Op::Start, 300);
            start.run_id = "next".into();
            for cluster in &mut case.clusters {
                let key = (start.workflow_id.clone(), start.run_id.clone());
                cluster.runs.insert(key, events.clone());
            }
            case.calls = vec![failed, start, acknowledged(signal(), retried_at)];
            assert_eq!(judge(&case).passed, is_excused);
        }
    }
}
