//! Results follow from the surviving history. A workflow's result reports the signals and
//! activities that its worker saw, and an activity's result repeats the mark that it was scheduled
//! with. A stale worker cache breaks the first, and a token of another branch the second.

use std::collections::BTreeMap;

use proto_messages::temporal::api::{
    common::v1::Payloads,
    history::v1::{HistoryEvent, history_event::Attributes},
};
use scenarios_load::script::{MARK_HEADER, extend_digest};
use serde::Deserialize;

use super::{Case, Checker, Judgement, run_name};

/// The result of a workflow of the built-in worker.
#[derive(Debug, Default, Deserialize, PartialEq, Eq)]
struct Seen {
    activities: u32,
    signals: u32,
    signal_digest: u32,
}

/// Returns `None` if no result is of the built-in worker.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let (mut results, mut against) = (0, Vec::new());
    for (key, events) in &case.surviving()?.runs {
        for fault in compare(events) {
            results += 1;
            against.extend(fault.map(|fault| format!("{}: {fault}", run_name(key))));
        }
    }
    (results > 0).then(|| {
        Judgement::of(
            Checker::Results,
            "workflow and activity results follow from the history",
            against,
            format!("{results} results"),
            "results are wrong",
        )
    })
}

/// Returns one entry for each result: what is wrong with it, if anything.
fn compare(events: &[HistoryEvent]) -> Vec<Option<String>> {
    let (mut history, mut marks, mut faults) = (Seen::default(), BTreeMap::new(), Vec::new());
    for event in events {
        match &event.attributes {
            Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) => {
                history.signals += 1;
                history.signal_digest = extend_digest(history.signal_digest, &a.signal_name);
            }
            Some(Attributes::ActivityTaskScheduledEventAttributes(a)) => {
                let mark = a.header.as_ref().and_then(|h| h.fields.get(MARK_HEADER));
                marks.extend(mark.map(|mark| (event.event_id, &mark.data)));
            }
            Some(Attributes::ActivityTaskCompletedEventAttributes(a)) => {
                history.activities += 1;
                if let Some(mark) = marks.get(&a.scheduled_event_id) {
                    let result = String::from_utf8_lossy(data(&a.result));
                    let mark = String::from_utf8_lossy(mark);
                    let fault =
                        || format!("the activity scheduled by {mark} has the result of {result}");
                    faults.push((result != mark).then(fault));
                }
            }
            Some(Attributes::WorkflowExecutionCompletedEventAttributes(a)) => {
                if let Ok(seen) = serde_json::from_slice::<Seen>(data(&a.result)) {
                    let fault = || format!("the result has {seen:?}, but the history {history:?}");
                    faults.push((seen != history).then(fault));
                }
            }
            _ => {}
        }
    }
    faults
}

fn data(payloads: &Option<Payloads>) -> &[u8] {
    let first = payloads.as_ref().and_then(|all| all.payloads.first());
    first.map_or(&[], |payload| &payload.data)
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::WorkflowExecutionCompletedEventAttributes;
    use scenarios_load::script::payloads;

    use super::{super::crafted::*, *};

    #[test]
    fn a_result_that_was_computed_from_other_signals_fails() {
        let passes = |seen: [&str; 2]| {
            let digest = seen.into_iter().fold(0, extend_digest);
            let result = format!(r#"{{"activities":0,"signals":2,"signal_digest":{digest}}}"#);
            let completed = Attributes::WorkflowExecutionCompletedEventAttributes(
                WorkflowExecutionCompletedEventAttributes {
                    result: Some(payloads(result.into())),
                    ..Default::default()
                },
            );
            let events = history(vec![started(), signaled("7"), signaled("100"), completed]);
            judge(&case(events)).expect("a result").passed
        };
        assert!(passes(["7", "100"]));
        assert!(!passes(["100", "100"]));
        assert!(!passes(["100", "7"]));
    }
}
