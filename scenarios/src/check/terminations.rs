//! A termination that names a run ends no unrelated run of the same workflow id. After a forced
//! failover, such a run would be the winning side's acknowledged start.

use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};

use super::{Case, Checker, Judgement, run_name};
use crate::oracle::Op;

/// Returns `None` if no termination named a run.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let runs = &case.surviving()?.runs;
    let (mut terminations, mut against) = (0, Vec::new());
    for call in case.calls.iter().filter(|call| !call.run_id.is_empty()) {
        let Op::Terminate { reason } = &call.op else {
            continue;
        };
        terminations += 1;
        let named = runs.get(&(call.workflow_id.clone(), call.run_id.clone()));
        let chain = named.and_then(|events| first_run(events));
        for (key, events) in runs.iter().filter(|((id, _), _)| *id == call.workflow_id) {
            let is_related =
                key.1 == call.run_id || (chain.is_some() && first_run(events) == chain);
            if !is_related && termination_reason(events) == Some(reason) {
                against.push(format!("{} ended by {}", run_name(key), call.describe()));
            }
        }
    }
    (terminations > 0).then(|| {
        Judgement::of(
            Checker::Terminations,
            "a termination ends only the run that it names",
            against,
            format!("{terminations} terminations"),
            "unrelated runs were terminated",
        )
    })
}

/// Returns the first run id of the chain that a run belongs to.
fn first_run(events: &[HistoryEvent]) -> Option<&str> {
    match events.first()?.attributes.as_ref()? {
        Attributes::WorkflowExecutionStartedEventAttributes(a) => Some(&a.first_execution_run_id),
        _ => None,
    }
}

fn termination_reason(events: &[HistoryEvent]) -> Option<&String> {
    match events.last()?.attributes.as_ref()? {
        Attributes::WorkflowExecutionTerminatedEventAttributes(a) => Some(&a.reason),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::{
        WorkflowExecutionStartedEventAttributes, WorkflowExecutionTerminatedEventAttributes,
    };

    use super::{super::crafted::*, *};

    fn terminated(first_run: &str, reason: &str) -> Vec<HistoryEvent> {
        history(vec![
            Attributes::WorkflowExecutionStartedEventAttributes(Box::new(
                WorkflowExecutionStartedEventAttributes {
                    first_execution_run_id: first_run.to_owned(),
                    ..Default::default()
                },
            )),
            Attributes::WorkflowExecutionTerminatedEventAttributes(
                WorkflowExecutionTerminatedEventAttributes {
                    reason: reason.to_owned(),
                    ..Default::default()
                },
            ),
        ])
    }

    #[test]
    fn a_termination_of_a_run_in_another_chain_fails() {
        let passes = |second: Vec<HistoryEvent>| {
            let mut case = case(terminated("run-1", "old"));
            let reason = "old".to_owned();
            case.calls = vec![acknowledged(Op::Terminate { reason }, 30)];
            let key = ("order-1".to_owned(), "run-2".to_owned());
            case.clusters[1].runs.insert(key, second);
            judge(&case).expect("a termination").passed
        };
        assert!(passes(terminated("run-2", "new")));
        assert!(passes(terminated("run-1", "old")), "a successor");
        assert!(!passes(terminated("run-2", "old")));
    }
}
